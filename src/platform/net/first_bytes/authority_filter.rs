//! Lets h2 serve a request with any `:authority`, as etcd does.
//!
//! h2 rejects a value that is not a host and port before the server sees the request, and has no setting to allow it.
//! etcd's Go clients send a URL (3.4) or their list of endpoints (3.5.0), and clients of a Unix socket send its path.
//! This filter finds the header blocks in the frames of a connection, and [`super::hpack`] removes such values. Frames
//! that need no change are inspected in h2's own buffer, and are not copied.
//!
//! The same pass joins the small DATA frames of each stream that arrive together. h2 closes a connection on which about
//! 8,000 of them are unread, and etcd's Go client sends one for each lease that it renews.

use super::super::protocol_errors;
use super::hpack::AuthorityEntries;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Size of a frame header: length (3 bytes), type, flags and stream id (4 bytes).
const FRAME_HEADER_BYTES: usize = 9;

/// Maximum payload of the frames that the filter writes, in bytes. Every HTTP/2 server accepts this size.
const PAYLOAD_BYTES_MAX: usize = 16_384;

/// Maximum total size of the frames of one header block, in bytes. It is above the server's limit for the headers of a
/// request, so that h2 answers most requests that exceed that limit without closing the connection.
const BLOCK_BYTES_MAX: usize = 256 << 10;

/// Payload below which h2 counts a DATA frame as small, in bytes.
const SMALL_PAYLOAD_BYTES: usize = 256;

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;

// Frame flags.
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// Size of the field that the flag `PRIORITY` announces. h2 ignores priorities.
const PRIORITY_BYTES: usize = 5;

/// Filter for the bytes that an HTTP/2 client sends after its preface.
#[derive(Default)]
pub(super) struct AuthorityFilter {
    entries: AuthorityEntries,
    /// Number of bytes that remain of a frame which passes unchanged.
    to_pass: usize,
    /// The start of a frame that cannot be handled until more of it has arrived.
    incomplete: Vec<u8>,
    /// A header block whose last frame has not arrived yet.
    block: Option<HeaderBlock>,
    /// Whether the input was malformed. All further input is then discarded.
    has_failed: bool,
}

struct HeaderBlock {
    first_frame: FrameHeader,
    fields: Vec<u8>,
    received_bytes: usize,
}

#[derive(Clone, Copy, Default)]
struct FrameHeader {
    length: usize,
    kind: u8,
    flags: u8,
    stream: u32,
}

impl AuthorityFilter {
    /// Takes the next bytes from the client. h2 must read the returned number of bytes from the start of `input`, and
    /// then those that this method has added to `output`.
    pub(super) fn feed(&mut self, input: &[u8], output: &mut VecDeque<u8>) -> usize {
        if self.has_failed {
            return 0;
        }
        let unchanged = match self.incomplete.is_empty() {
            true => self.pass_unchanged(input),
            false => 0,
        };
        if unchanged < input.len()
            && let Err(cause) = self.rewrite(&input[unchanged..], output)
        {
            protocol_errors::record(cause);
            self.has_failed = true;
            // h2 answers a CONTINUATION frame without a header block with GOAWAY, and closes the connection.
            let stray = FrameHeader {
                kind: CONTINUATION,
                ..FrameHeader::default()
            };
            stray.write(output);
        }
        unchanged
    }

    /// Returns the number of bytes at the start of `input` that are known to need no change, and moves past them.
    fn pass_unchanged(&mut self, input: &[u8]) -> usize {
        let mut rest = input;
        while self.block.is_none() {
            let passed = self.to_pass.min(rest.len());
            self.to_pass -= passed;
            rest = &rest[passed..];
            let Some((frame, payload)) = FrameHeader::read(rest) else {
                break;
            };
            if frame.kind == HEADERS {
                let is_plain = frame.flags & (END_HEADERS | PADDED | PRIORITY) == END_HEADERS;
                let fields = payload.get(..frame.length).filter(|_| is_plain);
                let mut entries = self.entries;
                match fields.and_then(|fields| entries.filter(fields)) {
                    Some(Cow::Borrowed(_)) => self.entries = entries,
                    _ => break,
                }
            } else if small_payloads(rest).nth(1).is_some() {
                let Some(size) = size_unless_joinable(rest) else {
                    break;
                };
                // All of these frames pass at once, so that none is inspected again.
                self.to_pass = size;
                continue;
            }
            self.to_pass = FRAME_HEADER_BYTES + frame.length;
        }
        input.len() - rest.len()
    }

    /// Adds `input` to the incomplete frame, and writes all that can be handled to `output`.
    fn rewrite(&mut self, input: &[u8], output: &mut VecDeque<u8>) -> Result<(), &'static str> {
        let mut bytes = std::mem::take(&mut self.incomplete);
        bytes.extend_from_slice(input);
        let mut handled = 0;
        loop {
            let unchanged = self.pass_unchanged(&bytes[handled..]);
            output.extend(&bytes[handled..handled + unchanged]);
            handled += unchanged;
            let Some((frame, payload)) = FrameHeader::read(&bytes[handled..]) else {
                break;
            };
            self.check_next_frame(frame)?;
            if frame.kind == DATA {
                handled += write_joined(&bytes[handled..], output);
                continue;
            }
            let Some(payload) = payload.get(..frame.length) else {
                break;
            };
            self.add_to_block(frame, payload, output)?;
            handled += FRAME_HEADER_BYTES + frame.length;
        }
        if handled < bytes.len() {
            bytes.drain(..handled);
            self.incomplete = bytes;
        }
        Ok(())
    }

    fn check_next_frame(&self, frame: FrameHeader) -> Result<(), &'static str> {
        let mut size = FRAME_HEADER_BYTES + frame.length;
        if let Some(block) = &self.block {
            if frame.kind != CONTINUATION || frame.stream != block.first_frame.stream {
                return Err("another frame interrupts a header block");
            }
            size += block.received_bytes;
        }
        match size <= BLOCK_BYTES_MAX {
            true => Ok(()),
            false => Err("a header block is larger than 256 KiB"),
        }
    }

    /// Adds a HEADERS or CONTINUATION frame to the header block, and writes the block if the frame is its last.
    fn add_to_block(
        &mut self,
        frame: FrameHeader,
        payload: &[u8],
        output: &mut VecDeque<u8>,
    ) -> Result<(), &'static str> {
        let mut block = self.block.take().unwrap_or(HeaderBlock {
            first_frame: frame,
            fields: Vec::new(),
            received_bytes: 0,
        });
        let fields = frame.fields(payload);
        let fields = fields.ok_or("a HEADERS frame is shorter than its padding and priority")?;
        block.fields.extend_from_slice(fields);
        block.received_bytes += FRAME_HEADER_BYTES + frame.length;
        if frame.flags & END_HEADERS == 0 {
            self.block = Some(block);
            return Ok(());
        }
        let fields = self.entries.filter(&block.fields);
        let fields = fields.ok_or("a header block is not valid HPACK")?;
        write_block(block.first_frame, &fields, output);
        Ok(())
    }
}

/// Returns the streams and payloads of the complete, small DATA frames at the start of `bytes`, as far as they have no
/// flags and fit into one frame.
fn small_payloads(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    let mut room = PAYLOAD_BYTES_MAX;
    std::iter::from_fn(move || {
        let (frame, rest) = FrameHeader::read(bytes).filter(|(frame, _)| {
            (frame.kind, frame.flags) == (DATA, 0)
                && (1..SMALL_PAYLOAD_BYTES).contains(&frame.length)
        })?;
        room = room.checked_sub(frame.length)?;
        bytes = rest.get(frame.length..)?;
        Some((frame.stream, &rest[..frame.length]))
    })
}

/// Returns the size of the small DATA frames at the start of `bytes`, or `None` if two of them are of the same stream.
fn size_unless_joinable(bytes: &[u8]) -> Option<usize> {
    let mut streams = BTreeSet::new();
    small_payloads(bytes)
        .map(|(stream, payload)| {
            streams
                .insert(stream)
                .then_some(FRAME_HEADER_BYTES + payload.len())
        })
        .sum()
}

/// Writes the small DATA frames at the start of `bytes` as one frame for each stream. Returns their size in `bytes`.
fn write_joined(bytes: &[u8], output: &mut VecDeque<u8>) -> usize {
    let (mut streams, mut size) = (BTreeMap::<u32, Vec<u8>>::new(), 0);
    for (stream, payload) in small_payloads(bytes) {
        streams.entry(stream).or_default().extend(payload);
        size += FRAME_HEADER_BYTES + payload.len();
    }
    for (stream, joined) in streams {
        let frame = FrameHeader {
            length: joined.len(),
            kind: DATA,
            flags: 0,
            stream,
        };
        frame.write(output);
        output.extend(joined);
    }
    size
}

/// Writes `fields` in as few frames as possible, for the stream of the client's HEADERS `frame`.
fn write_block(mut frame: FrameHeader, mut fields: &[u8], output: &mut VecDeque<u8>) {
    frame.flags &= END_STREAM;
    loop {
        frame.length = fields.len().min(PAYLOAD_BYTES_MAX);
        let (payload, rest) = fields.split_at(frame.length);
        if rest.is_empty() {
            frame.flags |= END_HEADERS;
        }
        frame.write(output);
        output.extend(payload);
        if rest.is_empty() {
            return;
        }
        (frame.kind, frame.flags, fields) = (CONTINUATION, 0, rest);
    }
}

impl FrameHeader {
    /// Splits a frame header from the start of `bytes`, if it is complete.
    fn read(bytes: &[u8]) -> Option<(FrameHeader, &[u8])> {
        let (header, rest) = bytes.split_first_chunk::<FRAME_HEADER_BYTES>()?;
        let [high, middle, low, kind, flags, stream @ ..] = *header;
        let header = FrameHeader {
            length: usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low),
            kind,
            flags,
            // The highest bit is reserved.
            stream: u32::from_be_bytes(stream) & (u32::MAX >> 1),
        };
        Some((header, rest))
    }

    fn write(self, output: &mut VecDeque<u8>) {
        let [.., high, middle, low] = self.length.to_be_bytes();
        output.extend([high, middle, low, self.kind, self.flags]);
        output.extend(self.stream.to_be_bytes());
    }

    /// Returns the part of the frame's `payload` that belongs to the header block.
    fn fields(self, mut payload: &[u8]) -> Option<&[u8]> {
        let has = |flag| self.kind == HEADERS && self.flags & flag != 0;
        let padding = match has(PADDED) {
            true => usize::from(*payload.split_off_first()?),
            false => 0,
        };
        let start = usize::from(has(PRIORITY)) * PRIORITY_BYTES;
        payload.get(start..payload.len().checked_sub(padding)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = u8::try_from(payload.len()).unwrap();
        [&[0, 0, length, kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// Returns what h2 reads if `sent` arrives in parts of the given size.
    fn filtered(sent: &[u8], part: usize) -> Vec<u8> {
        let (mut filter, mut read) = (AuthorityFilter::default(), Vec::new());
        for part in sent.chunks(part) {
            let mut output = VecDeque::new();
            let unchanged = filter.feed(part, &mut output);
            read.extend(part[..unchanged].iter().chain(&output));
        }
        read
    }

    #[test]
    fn ordinary_requests_are_not_copied() {
        let headers = frame(HEADERS, END_HEADERS, b"\x83\x41\x03h:1\x40\x01a\x01b");
        let again = frame(HEADERS, END_HEADERS, b"\x83\xbf\xbe");
        let sent = [headers, frame(0, END_STREAM, &[1; 200]), again].concat();
        let unchanged = AuthorityFilter::default().feed(&sent, &mut VecDeque::new());
        assert_eq!(unchanged, sent.len());
    }

    #[test]
    fn small_data_frames_of_different_streams_are_not_copied() {
        let frames = [5, 1, 3].map(|stream| {
            let mut small = frame(DATA, 0, b"ab");
            small[FRAME_HEADER_BYTES - 1] = stream;
            small
        });
        let sent = frames.concat();
        let unchanged = AuthorityFilter::default().feed(&sent, &mut VecDeque::new());
        assert_eq!(unchanged, sent.len());
    }

    #[test]
    fn only_complete_small_data_frames_of_one_stream_without_flags_are_joined() {
        let small = frame(DATA, 0, b"ab");
        let mut other_stream = small.clone();
        other_stream[FRAME_HEADER_BYTES - 1] = 3;
        for next in [
            other_stream,
            frame(DATA, END_STREAM, b"c"),
            frame(DATA, 0, b""),
            small[..10].to_vec(),
        ] {
            let sent = [small.repeat(3), next.clone()].concat();
            assert_eq!(
                filtered(&sent, sent.len()),
                [frame(DATA, 0, b"ababab"), next].concat()
            );
        }
        let sent = small.repeat(PAYLOAD_BYTES_MAX);
        assert_eq!(
            filtered(&sent, sent.len()).len(),
            2 * (FRAME_HEADER_BYTES + PAYLOAD_BYTES_MAX)
        );
    }

    #[test]
    fn alternating_frames_are_joined_for_each_stream() {
        let pair = |first: &[u8], second: &[u8]| {
            let mut second = frame(DATA, 0, second);
            second[FRAME_HEADER_BYTES - 1] = 3;
            [frame(DATA, 0, first), second].concat()
        };
        let sent = [pair(b"a", b"1"), pair(b"b", b"2"), pair(b"c", b"3")].concat();
        assert_eq!(filtered(&sent, sent.len()), pair(b"abc", b"123"));
    }

    #[test]
    fn endless_header_block_is_rejected() {
        let empty = frame(CONTINUATION, 0, &[]).repeat(BLOCK_BYTES_MAX);
        let read = filtered(&[frame(HEADERS, 0, &[]), empty].concat(), 4_096);
        assert_eq!(read, [0, 0, 0, CONTINUATION, 0, 0, 0, 0, 0]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5_000))]

        #[test]
        fn output_for_corrupt_input_does_not_depend_on_the_size_of_reads(
            corruptions in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 0..4),
            part in 1_usize..40,
        ) {
            let mut sent = [
                frame(HEADERS, PADDED | PRIORITY, b"\x01\0\0\0\0\0\x83\x40\x01a\x01b\x41\x03a\0"),
                frame(CONTINUATION, END_HEADERS, b"/b"),
                frame(0, END_STREAM, b"body"),
                frame(HEADERS, END_HEADERS, b"\x83\xbe\xbf\x41\x82\x1f\x1f"),
            ].concat();
            for (at, byte) in corruptions {
                let at = at.index(sent.len());
                sent[at] = byte;
            }
            prop_assert_eq!(filtered(&sent, part), filtered(&sent, sent.len()));
        }
    }
}
