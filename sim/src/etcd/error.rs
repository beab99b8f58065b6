//! Errors of building etcd for the simulator.

use std::io;
use std::path::{Path, PathBuf};

/// The reason why etcd cannot be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EtcdBuildError {
    /// The version, the path or the installed Go is unusable.
    #[error("{0}")]
    Input(String),
    /// This commit of a checkout cannot be tested, for example because it does not compile.
    #[error("{0}")]
    Checkout(String),
    /// A file cannot be read or written.
    #[error("{}: {cause}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
}

impl EtcdBuildError {
    pub(super) fn at(path: &Path) -> impl FnOnce(io::Error) -> EtcdBuildError {
        let path = path.to_owned();
        move |cause| EtcdBuildError::Io { path, cause }
    }
}
