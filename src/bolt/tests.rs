//! Tests of the bbolt reader and writer: round trips, corrupt input, and two files written by etcd.

use super::*;
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::Cursor as Source;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn write_file(buckets: &BTreeMap<Vec<u8>, Rows>, page_size: u64) -> Vec<u8> {
    let mut pages = PageWriter::new(page_size);
    let mut names = TreeBuilder::default();
    for (name, rows) in buckets {
        let mut tree = TreeBuilder::default();
        for (key, value) in rows {
            tree.row(key, value, &mut pages);
        }
        let root = tree.finish(&mut pages);
        names.bucket(name, root, &mut pages);
    }
    let root = names.finish(&mut pages);
    let mut file = PageWriter::first_two(page_size, root, pages.count());
    file.extend(pages.take());
    file
}

fn read(file: &[u8]) -> Result<BTreeMap<Vec<u8>, Rows>, BoltError> {
    let mut database = BoltDatabase::open(Source::new(file), file.len() as u64)?;
    let mut buckets = BTreeMap::new();
    for (name, bucket) in database.buckets()? {
        let mut rows = Rows::new();
        let mut cursor = BucketCursor::new(bucket);
        while let Some(BoltRow { key, value }) = cursor.next(&mut database)? {
            let value = match value {
                BoltValue::Bytes(value) => value,
                BoltValue::Bucket(_) => Bytes::from_static(b"a bucket"),
            };
            rows.insert(key.to_vec(), value.to_vec());
        }
        buckets.insert(name.to_vec(), rows);
    }
    Ok(buckets)
}

/// Returns sample buckets for the tests. One bucket has so many keys that its B+tree needs two levels of branch pages.
/// It also has one value that is so large that it needs overflow pages.
fn sample() -> BTreeMap<Vec<u8>, Rows> {
    let row = |at: u32| (at.to_be_bytes().repeat(20), vec![7; at as usize % 50]);
    let mut rows: Rows = (0..400).map(row).collect();
    rows.insert(b"long".to_vec(), vec![9; 5000]);
    BTreeMap::from([
        (b"empty".to_vec(), Rows::new()),
        (b"full".to_vec(), rows),
        (
            b"small".to_vec(),
            BTreeMap::from([(b"k".to_vec(), b"v".to_vec())]),
        ),
    ])
}

/// Encodes `rows` as an inline page, the way bbolt stores a small bucket.
fn inline_page(rows: &[(&[u8], &[u8])]) -> Vec<u8> {
    let mut pages = PageWriter::new(1024);
    let mut tree = TreeBuilder::default();
    for (key, value) in rows {
        tree.row(key, value, &mut pages);
    }
    tree.finish(&mut pages);
    let mut page = pages.take();
    page[..8].fill(0);
    page
}

fn buckets() -> impl Strategy<Value = BTreeMap<Vec<u8>, Rows>> {
    let bytes = |longest| proptest::collection::vec(any::<u8>(), 0..longest);
    let value = prop_oneof![8 => bytes(40), 1 => bytes(3000)];
    let key = prop_oneof![20 => bytes(60), 1 => bytes(3000)];
    let rows = proptest::collection::btree_map(key, value, 0..120);
    proptest::collection::btree_map(bytes(12), rows, 0..6)
}

/// Returns the number of children of each branch page. bbolt panics when it rebalances an only child.
fn children_of_branches(file: &[u8], page_size: usize) -> Vec<u16> {
    let (mut children, mut offset) = (Vec::new(), 2 * page_size);
    while let Some(header) = file[offset..].first_chunk() {
        let header = page::BoltPageHeader::parse(header).unwrap();
        children.extend((header.kind == page::BoltPageType::Branch).then_some(header.count));
        offset += page_size * (1 + header.overflow as usize);
    }
    children
}

proptest! {
    #[test]
    fn written_bbolt_file_reads_back_unchanged(buckets in buckets(), size in 0..4) {
        let file = write_file(&buckets, 1024_u64 << size);
        prop_assert!(children_of_branches(&file, 1024_usize << size).iter().all(|children| *children >= 2));
        prop_assert_eq!(read(&file).unwrap(), buckets);
    }

    /// Reading a randomly corrupted file may return `Ok` or `Err`, but must neither panic nor hang.
    #[test]
    fn reading_a_corrupt_bbolt_file_never_panics_or_hangs(
        changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
        cut in proptest::option::weighted(0.2, any::<prop::sample::Index>()),
    ) {
        let mut file = write_file(&sample(), 1024);
        for (place, byte) in changes {
            // Corrupt the page headers and elements, because they hold the offsets and page numbers.
            let page = place.index(file.len() / 1024) * 1024;
            file[page + usize::from(byte) % 64] ^= byte | 1;
        }
        if let Some(cut) = cut {
            file.truncate(cut.index(file.len()));
        }
        let _ = read(&file);
    }
}

#[test]
fn bbolt_reader_uses_the_newer_meta_page_if_both_are_valid() {
    let sample = sample();
    let whole = write_file(&sample, 1024);
    for torn in [0, 1024] {
        let mut file = whole.clone();
        file[torn + 40] ^= 1;
        assert_eq!(read(&file).unwrap(), sample, "page at {torn} is torn");
    }
    let mut neither = whole.clone();
    neither[40] ^= 1;
    neither[1024 + 40] ^= 1;
    assert!(matches!(read(&neither), Err(BoltError::Foreign)));
    // Make the second meta page the newer one, with a different root.
    let pages = whole.len() as u64 / 1024;
    let empty = write_file(&BTreeMap::new(), 1024);
    let mut both = whole;
    both.extend(&empty[2048..]);
    let number = both.len() - 1024;
    both[number..number + 8].copy_from_slice(&pages.to_le_bytes());
    let newer = PageWriter::first_two(1024, pages, pages + 1);
    assert_eq!(read(&both).unwrap(), sample);
    both[1024..2048].copy_from_slice(&newer[..1024]);
    both[..1024].copy_from_slice(&newer[1024..]);
    assert_eq!(read(&both).unwrap(), BTreeMap::new());
}

#[test]
fn truncated_file_and_non_bbolt_file_give_different_errors() {
    let file = write_file(&sample(), 1024);
    let error_text = |file: &[u8]| read(file).unwrap_err().to_string();
    for other in [&b""[..], b"SQLite format 3\0", &[0; 40000], &file[..70]] {
        assert_eq!(error_text(other), "the file is not a bbolt database");
    }
    let (found, expected) = (file.len() - 1, file.len());
    assert_eq!(
        error_text(&file[..found]),
        format!("the file is truncated: it has {found} bytes of the expected {expected}")
    );
}

/// Reads two snapshot files that `etcdctl snapshot save` wrote for small clusters. Both files still end in the checksum
/// that etcd appends to a snapshot.
#[test]
fn snapshots_written_by_etcd_are_readable() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/it/testdata/etcd");
    for (version, buckets, rows) in [("3.4", 10, 20), ("3.6", 10, 23)] {
        let file = std::fs::read(format!("{directory}/{version}.db")).unwrap();
        let found = read(&file).unwrap();
        assert_eq!(found.len(), buckets, "{version}");
        assert_eq!(found.values().map(Rows::len).sum::<usize>(), rows);
        let users: Vec<_> = found[&b"authUsers"[..]].keys().collect();
        assert_eq!(users, [&b"alice"[..], b"cert", b"root"]);
        assert_eq!(read(&write_file(&found, 4096)).unwrap(), found);
    }
}

#[test]
fn bbolt_page_tree_with_a_cycle_is_rejected() {
    let mut file = write_file(&sample(), 1024);
    let pages = file.len() / 1024;
    let is_branch = |page: &usize| file[page * 1024 + 8] == 1;
    let branch = (2..pages)
        .rfind(is_branch)
        .expect("the sample is large enough to have a branch page");
    let count = usize::from(file[branch * 1024 + 10]);
    for element in 0..count {
        let child = branch * 1024 + 16 + element * 16 + 8;
        file[child..child + 8].copy_from_slice(&(branch as u64).to_le_bytes());
    }
    let error_text = read(&file).unwrap_err().to_string();
    assert_eq!(
        error_text,
        format!("the file is damaged: page {branch} is reached twice")
    );
}

#[test]
fn inline_bbolt_bucket_can_be_read_unless_its_page_is_truncated() {
    let page = inline_page(&[(b"a", b"1"), (b"b", b"2")]);
    let bucket = BucketLocation::Inline(page.clone().into());
    let file = write_file(&BTreeMap::new(), 1024);
    let mut database = BoltDatabase::open(Source::new(&file), file.len() as u64).unwrap();
    let mut cursor = BucketCursor::new(bucket);
    let mut keys = Vec::new();
    while let Some(row) = cursor.next(&mut database).unwrap() {
        keys.push(row.key);
    }
    assert_eq!(keys, ["a", "b"]);
    for length in 0..40 {
        let cut = BucketLocation::Inline(Bytes::copy_from_slice(&page[..length]));
        assert!(
            BucketCursor::new(cut).next(&mut database).is_err(),
            "{length}"
        );
    }
}
