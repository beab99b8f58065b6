//! Frees the space of a replaced database file gradually. Closing a large deleted file frees all its blocks in one
//! transaction of the file system, which delays the syncs of other files.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;

/// Number of bytes that one step frees.
const STEP_BYTES: u64 = 4 << 20;

/// A handle that keeps the database file allocated after it has been replaced. Dropping it frees the remaining space,
/// unless the file is open elsewhere.
#[derive(Debug)]
pub(crate) struct ReplacedFileSpace(pub(super) File);

impl ReplacedFileSpace {
    /// Frees the end of the file, which the member must no longer read. Returns whether another step is needed.
    ///
    /// A file that still has a name, such as an operator's hard link, is left unchanged.
    pub(crate) fn free_step(&self) -> io::Result<bool> {
        let metadata = self.0.metadata()?;
        if metadata.nlink() > 0 {
            return Ok(false);
        }
        let remaining = metadata.len().saturating_sub(STEP_BYTES);
        self.0.set_len(remaining)?;
        // Otherwise the file system would collect several steps in one transaction.
        self.0.sync_all()?;
        Ok(remaining > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_freed_in_steps_only_after_its_last_name_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("link");
        let space = ReplacedFileSpace(File::create(&path).unwrap());
        space.0.set_len(STEP_BYTES + 1).unwrap();
        let step = || {
            (
                space.free_step().unwrap(),
                space.0.metadata().unwrap().len(),
            )
        };
        assert_eq!(step(), (false, STEP_BYTES + 1));
        std::fs::remove_file(&path).unwrap();
        assert_eq!([step(), step()], [(true, 1), (false, 0)]);
    }
}
