//! Formats the output of `gatehouse snapshot status`.

use gatehouse::internal::storage::BackupStatus;
use gatehouse_args::commands::backup::SnapshotStatusFormat;

/// Column headings of etcd's status table.
const TITLES: [&str; 4] = ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"];

/// Formats a backup's status, without a trailing newline.
pub(super) fn format_status(status: BackupStatus, format: SnapshotStatusFormat) -> String {
    let BackupStatus {
        hash,
        revision,
        total_keys,
        total_size,
    } = status;
    match format {
        SnapshotStatusFormat::Simple => {
            format!("{hash:08x}, revision {revision}, {total_keys} keys, {total_size} bytes")
        }
        SnapshotStatusFormat::Json => format!(
            r#"{{"hash":{hash},"revision":{revision},"totalKey":{total_keys},"totalSize":{total_size}}}"#
        ),
        SnapshotStatusFormat::Table => table([
            format!("{hash:x}"),
            revision.to_string(),
            total_keys.to_string(),
            format_size(total_size),
        ]),
    }
}

/// Renders a table with one data row. Each column is as wide as the wider of its heading and its value.
fn table(row: [String; 4]) -> String {
    let columns = || TITLES.into_iter().zip(&row);
    let width = |title: &str, cell: &str| title.len().max(cell.len());
    let rule: Vec<String> = columns()
        .map(|(title, cell)| "-".repeat(width(title, cell) + 2))
        .collect();
    let rule = format!("+{}+", rule.join("+"));
    let titles: Vec<String> = columns()
        .map(|(title, cell)| format!("{title:^width$}", width = width(title, cell)))
        .collect();
    let cells: Vec<String> = columns()
        .map(|(title, cell)| format!("{cell:>width$}", width = width(title, cell)))
        .collect();
    let (titles, cells) = (titles.join(" | "), cells.join(" | "));
    format!("{rule}\n| {titles} |\n{rule}\n| {cells} |\n{rule}")
}

/// Formats a size in bytes the way etcd does, such as `25 kB` or `2.1 MB`.
fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let unit = bytes.ilog(1000) as usize;
    let size = 1000_u128.pow(bytes.ilog(1000));
    let tenths = (u128::from(bytes) * 10 + size / 2) / size;
    let unit = UNITS[unit];
    if tenths < 100 {
        return format!("{}.{} {unit}", tenths / 10, tenths % 10);
    }
    let (whole, rest) = (tenths / 10, tenths % 10);
    // Round half to even.
    let up = rest > 5 || (rest == 5 && whole % 2 == 1);
    format!("{} {unit}", whole + u128::from(up))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_formatted_like_etcdctl() {
        for (bytes, expected) in [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (9950, "10 kB"),
            (24576, "25 kB"),
            (90112, "90 kB"),
            (2_147_483_648, "2.1 GB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(format_size(bytes), expected);
        }
    }
}
