//! Opens a history, which may be standard input and may be compressed with gzip.

use flate2::bufread::MultiGzDecoder;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::input_file;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

/// Number of leading bytes that are read to detect a history's format.
const FORMAT_PREFIX_BYTES: u64 = 1 << 10;

pub(super) struct Input {
    /// The first bytes that `reader` will return.
    pub(super) prefix: Vec<u8>,
    pub(super) reader: Box<dyn BufRead>,
}

pub(crate) fn is_stdin(file: &Path) -> bool {
    file == "-" && !file.exists()
}

impl Input {
    pub(super) fn open(file: &Path) -> Result<Input, HistoryError> {
        Input::decompressed(file).map_err(|cause| HistoryError::Io {
            file: file.to_owned(),
            cause,
        })
    }

    fn decompressed(file: &Path) -> io::Result<Input> {
        let mut input = match is_stdin(file) {
            true => Input::new(io::stdin())?,
            false => Input::new(input_file::open(file)?)?,
        };
        if input.prefix.starts_with(b"\x1f\x8b") {
            input = Input::new(Gzip(MultiGzDecoder::new(input.reader)))?;
        }
        Ok(input)
    }

    /// The input may be a pipe, which can be read only once, so the prefix is chained back in front of the rest.
    fn new(mut reader: impl Read + 'static) -> io::Result<Input> {
        let mut prefix = Vec::new();
        reader
            .by_ref()
            .take(FORMAT_PREFIX_BYTES)
            .read_to_end(&mut prefix)?;
        let reader = Box::new(Cursor::new(prefix.clone()).chain(BufReader::new(reader)));
        Ok(Input { prefix, reader })
    }
}

/// A decoder whose errors name the compression.
struct Gzip(MultiGzDecoder<Box<dyn BufRead>>);

impl Read for Gzip {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("the gzip data is truncated or corrupt: {error}"),
            )
        })
    }
}
