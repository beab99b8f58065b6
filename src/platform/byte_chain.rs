//! A buffer for an encoded response that refers to its large values instead of copying them.

use bytes::buf::UninitSlice;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io;

/// Size from which a value is shared. A smaller one takes less memory than the two pieces that sharing it would add.
const SHARED_BYTES_MIN: usize = 256;

/// Bounds on the size of one allocation for copied bytes. Between them, it doubles the size of the chain.
const PIECE_BYTES_MIN: usize = 256;
const PIECE_BYTES_MAX: usize = 32 << 10;

/// A queue of bytes in separate pieces. It never moves them as it grows, and frees each piece once that has been read.
#[derive(Default)]
pub(crate) struct ByteChain {
    pieces: VecDeque<Bytes>,
    piece_bytes: usize,
    /// The bytes that follow `pieces`.
    tail: BytesMut,
}

impl ByteChain {
    fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.piece_bytes += piece.len();
            self.pieces.push_back(piece);
        }
    }

    fn end_tail(&mut self) {
        let tail = self.tail.split().freeze();
        self.push(tail);
    }
}

impl Buf for ByteChain {
    fn remaining(&self) -> usize {
        self.piece_bytes + self.tail.len()
    }

    fn chunk(&self) -> &[u8] {
        self.pieces.front().map_or(&self.tail[..], |first| first)
    }

    fn advance(&mut self, mut count: usize) {
        while let Some(first) = self.pieces.pop_front_if(|first| first.len() <= count) {
            count -= first.len();
            self.piece_bytes -= first.len();
        }
        if let Some(first) = self.pieces.front_mut() {
            first.advance(count);
            self.piece_bytes -= count;
        } else {
            self.tail.advance(count);
        }
    }

    fn copy_to_bytes(&mut self, len: usize) -> Bytes {
        if let Some(first) = self.pieces.pop_front_if(|first| first.len() == len) {
            self.piece_bytes -= len;
            return first;
        }
        let mut copy = BytesMut::with_capacity(len);
        copy.put(self.take(len));
        copy.freeze()
    }
}

#[expect(unsafe_code, reason = "prost encodes only into this trait")]
// SAFETY: the uninitialised memory is that of `tail`, which upholds the contract.
unsafe impl BufMut for ByteChain {
    fn remaining_mut(&self) -> usize {
        usize::MAX - self.remaining()
    }

    unsafe fn advance_mut(&mut self, count: usize) {
        // SAFETY: the caller has initialised `count` bytes of the slice that `chunk_mut` returned.
        unsafe { self.tail.advance_mut(count) }
    }

    fn chunk_mut(&mut self) -> &mut UninitSlice {
        if self.tail.len() == self.tail.capacity() {
            self.end_tail();
            let capacity = self.piece_bytes.clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX);
            self.tail = BytesMut::with_capacity(capacity);
        }
        self.tail.chunk_mut()
    }

    fn put<T: Buf>(&mut self, mut value: T) {
        if value.remaining() >= SHARED_BYTES_MIN {
            self.end_tail();
            self.push(value.copy_to_bytes(value.remaining()));
        }
        while value.has_remaining() {
            self.put_slice(value.chunk());
            value.advance(value.chunk().len());
        }
    }
}

impl io::Write for ByteChain {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.put_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use prost::Message;

    #[derive(Clone, PartialEq, Message)]
    struct Values {
        #[prost(bytes = "bytes", repeated, tag = "1")]
        values: Vec<Bytes>,
    }

    proptest! {
        #[test]
        fn message_is_encoded_as_in_one_buffer_and_keeps_its_large_values(
            sizes in proptest::collection::vec(0..600_usize, 0..200),
            step in 1..700_usize,
        ) {
            let values = Vec::from_iter((0..=u8::MAX).zip(sizes).map(|(byte, size)| vec![byte; size].into()));
            let message = Values { values };
            let [mut read, decoded] = [(); 2].map(|()| {
                let mut chain = ByteChain::default();
                message.encode(&mut chain).unwrap();
                chain
            });
            for expected in message.encode_to_vec().chunks(step) {
                prop_assert_eq!(read.copy_to_bytes(expected.len()), expected);
            }
            prop_assert!(!read.has_remaining());
            let decoded = Values::decode(decoded).unwrap();
            prop_assert_eq!(&decoded, &message);
            for (value, original) in decoded.values.iter().zip(&message.values) {
                prop_assert!(value.len() < SHARED_BYTES_MIN || value.as_ptr() == original.as_ptr());
            }
        }
    }
}
