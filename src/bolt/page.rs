//! Page headers, and the elements of branch and leaf pages.

/// Size in bytes of the header that every page starts with.
pub(super) const HEADER_BYTES: usize = 16;

/// Size in bytes of the fixed-size header of one element in a bbolt branch or leaf page. The element's key and value
/// are stored separately and are not included.
pub(super) const ELEMENT_BYTES: usize = 16;

/// The type of a bbolt page, as stored in the flags of its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BoltPageType {
    Branch = 0x01,
    Leaf = 0x02,
    Meta = 0x04,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoltPageHeader {
    /// Page number of the page that this header belongs to.
    pub(super) number: u64,
    pub(super) kind: BoltPageType,
    pub(super) count: u16,
    /// Number of overflow pages that follow this page.
    pub(super) overflow: u32,
}

impl BoltPageHeader {
    /// Parses the header of a bbolt page. Returns `None` if the page is not a branch page, a leaf page or a meta page.
    pub(super) fn parse(bytes: &[u8; HEADER_BYTES]) -> Option<BoltPageHeader> {
        let flags = u16::from_le_bytes([bytes[8], bytes[9]]);
        let mut kinds = [BoltPageType::Branch, BoltPageType::Leaf, BoltPageType::Meta].into_iter();
        Some(BoltPageHeader {
            number: read_u64(bytes, 0),
            kind: kinds.find(|kind| *kind as u16 == flags)?,
            count: u16::from_le_bytes([bytes[10], bytes[11]]),
            overflow: read_u32(bytes, 12),
        })
    }

    pub(super) fn bytes(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(&self.number.to_le_bytes());
        bytes[8..10].copy_from_slice(&(self.kind as u16).to_le_bytes());
        bytes[10..12].copy_from_slice(&self.count.to_le_bytes());
        bytes[12..].copy_from_slice(&self.overflow.to_le_bytes());
        bytes
    }
}

/// One element of a bbolt leaf page: a key and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BoltLeafElement<'a> {
    /// Whether the value of this element is a nested bucket rather than plain bytes.
    pub(super) bucket: bool,
    pub(super) key: &'a [u8],
    pub(super) value: &'a [u8],
}

impl BoltLeafElement<'_> {
    /// Parses the element with index `at` in the leaf page `page`. Returns `None` if the element lies outside the page
    /// or has unknown flags.
    pub(super) fn parse(page: &[u8], at: usize) -> Option<BoltLeafElement<'_>> {
        let from = page.get(HEADER_BYTES + at * ELEMENT_BYTES..)?;
        let element = from.first_chunk::<ELEMENT_BYTES>()?;
        let [flags, offset, key, value] = [0, 4, 8, 12].map(|at| read_u32(element, at) as usize);
        // The offset is relative to the element itself.
        let (key, rest) = from.get(offset..)?.split_at_checked(key)?;
        Some(BoltLeafElement {
            bucket: match flags {
                0 => false,
                1 => true,
                _ => return None,
            },
            key,
            value: rest.get(..value)?,
        })
    }
}

/// Returns the page number of a child of the branch page `page`. `at` is the index of the element that points to the
/// child. Returns `None` if that element lies outside the page.
pub(super) fn child(page: &[u8], at: usize) -> Option<u64> {
    let from = page.get(HEADER_BYTES + at * ELEMENT_BYTES..)?;
    Some(read_u64(from.first_chunk::<ELEMENT_BYTES>()?, 8))
}

/// Reads the little-endian `u32` at offset `at`, which must be within `bytes`.
pub(super) fn read_u32(bytes: &[u8], at: usize) -> u32 {
    let bytes = bytes[at..].first_chunk();
    u32::from_le_bytes(
        *bytes.expect("the caller has checked that 4 bytes are available at this offset"),
    )
}

/// Reads the little-endian `u64` at offset `at`, which must be within `bytes`.
pub(super) fn read_u64(bytes: &[u8], at: usize) -> u64 {
    let bytes = bytes[at..].first_chunk();
    u64::from_le_bytes(
        *bytes.expect("the caller has checked that 8 bytes are available at this offset"),
    )
}
