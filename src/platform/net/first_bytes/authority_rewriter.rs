//! Accepts clients that send a URL instead of a host as the HTTP/2 `:authority`.
//!
//! etcd's Go clients of release 3.4, including `etcdctl`, send `http://127.0.0.1:2379` as `:authority` when they call a
//! single member by its URL. h2 rejects this before the server sees the request, and has no setting to allow it. This
//! module therefore inspects the first request of a connection before h2 reads it, and turns `http://` into a valid
//! userinfo prefix: `http-@127.0.0.1:2379`.
//!
//! The two prefixes have Huffman codes of the same length, so the rest of the frame is unchanged. The rewritten header
//! is one byte shorter in h2's HPACK dynamic table than the original is in the client's, so h2 never evicts it earlier
//! than the client does.
//!
//! On a Unix socket, clients send the socket's path as `:authority`, plain or percent-encoded, which h2 also rejects.
//! There the whole value is overwritten with letters. Clients use the Huffman code only where it saves space, so the
//! new value is not longer than the original in the dynamic table either.

use std::ops::Range;
use tokio::io::ReadBuf;

/// The connection preface that every HTTP/2 client sends first.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Size of an HTTP/2 frame header: length (3 bytes), type, flags and stream id (4 bytes).
const FRAME_HEADER_BYTES: usize = 9;

/// Maximum size of a frame that is buffered for inspection. Every HTTP/2 server accepts frames up to this size.
const FRAME_BYTES_MAX: usize = 16_384;

/// Frame type of HEADERS, which opens a request.
const HEADERS: u8 = 1;
/// Bit mask of the flags PADDED and PRIORITY of an HTTP/2 HEADERS frame. If either flag is set, the frame has extra
/// fields before its header block.
const PADDED_OR_PRIORITY: u8 = 0x28;

/// Index of `:authority` in the HPACK static table.
const AUTHORITY_HEADER_INDEX: usize = 1;

/// Bit in the first byte of an HPACK string that says that the string is Huffman-coded.
const HUFFMAN_FLAG: u8 = 0x80;

/// The Huffman-coded replacements of URL schemes: `http://` becomes `http-@`, and `https://` becomes `https-@`. Each
/// element is `(length in bits, code of the scheme, code of the replacement)`. Both codes have that length.
#[expect(
    clippy::unusual_byte_groupings,
    reason = "each group is the Huffman code of one character"
)]
const SCHEMES: [(u32, u64, u64); 2] = [
    (
        41,
        0b100111_01001_01001_101011_1011100_011000_011000,
        0b100111_01001_01001_101011_010110_1111111111010,
    ),
    (
        46,
        0b100111_01001_01001_101011_01000_1011100_011000_011000,
        0b100111_01001_01001_101011_01000_010110_1111111111010,
    ),
];

/// The HTTP version that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::platform::net) enum HttpVersion {
    Http1,
    Http2,
}

/// Filter that sits between the socket and h2 at the start of a connection. Some clients put a URL such as
/// `http://host:2379` in the `:authority` header, and h2 would reject that. The filter rewrites the URL scheme so that
/// h2 accepts the header. All other bytes pass through unchanged and in order.
pub(super) struct Http2AuthorityRewriter {
    /// The part of the HTTP/2 connection preface that has not been received yet.
    preface: &'static [u8],
    /// Bytes that have been received from the client but have not been passed on to the HTTP server yet.
    bytes: Vec<u8>,
    /// Number of bytes at the start of the buffer `bytes` that have already been inspected.
    inspected: usize,
    /// Number of bytes that remain of the current HTTP/2 frame. These bytes are passed through without inspection.
    to_skip: usize,
    /// Whether the client has sent a URL scheme such as `http://` in an `:authority` header. If it has, the rewriter
    /// also inspects the client's later requests, and not only the first one.
    found_scheme: bool,
    /// Whether the connection is on a Unix socket. Clients then send the socket's path in the `:authority` header,
    /// which h2 would reject, so the rewriter overwrites every value of that header.
    is_unix_socket: bool,
    /// Whether the rewriter has stopped inspecting the stream, so that all further bytes pass through unchanged.
    done: bool,
}

impl Http2AuthorityRewriter {
    pub(super) fn new(is_unix_socket: bool) -> Http2AuthorityRewriter {
        Http2AuthorityRewriter {
            preface: PREFACE,
            bytes: Vec::new(),
            inspected: 0,
            to_skip: 0,
            found_scheme: false,
            is_unix_socket,
            done: false,
        }
    }

    /// Returns the client's protocol once it is known. Any input that does not start with the HTTP/2 preface is treated
    /// as HTTP/1.1.
    pub(super) fn protocol(&self) -> Option<HttpVersion> {
        match (self.preface, self.done) {
            ([], _) => Some(HttpVersion::Http2),
            (_, true) => Some(HttpVersion::Http1),
            (_, false) => None,
        }
    }

    /// Passes the next bytes read from the client to the rewriter. An empty slice means that the client's stream has
    /// ended.
    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.done |= bytes.is_empty();
        self.bytes.extend_from_slice(bytes);
        while !self.done && self.inspect_next() {}
    }

    /// Moves bytes that have already been inspected into `buffer`. Returns whether there were any such bytes.
    pub(super) fn drain_into(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        let ready = if self.done {
            self.bytes.len()
        } else {
            self.inspected
        };
        let count = ready.min(buffer.remaining());
        buffer.put_slice(&self.bytes[..count]);
        self.bytes.drain(..count);
        self.inspected = self.inspected.saturating_sub(count);
        ready > 0
    }

    /// Returns whether the rewriter has stopped inspecting the stream. If so, the caller first takes the bytes that the
    /// rewriter still buffers, and can then read from the stream directly.
    pub(super) fn is_done(&self) -> bool {
        self.done
    }

    /// Inspects the next piece of input: one byte of the HTTP/2 preface or, after the preface, one frame. Returns
    /// `false` if more input is needed first, or if the input does not match the preface.
    fn inspect_next(&mut self) -> bool {
        let unseen = &mut self.bytes[self.inspected..];
        let Some(next) = unseen.first() else {
            return false;
        };
        if let [expected, rest @ ..] = self.preface {
            self.done = next != expected;
            if !self.done {
                self.preface = rest;
                self.inspected += 1;
            }
            return !self.done;
        }
        if self.to_skip > 0 {
            let available = self.to_skip.min(unseen.len());
            self.to_skip -= available;
            self.inspected += available;
            return true;
        }
        let Some((header, payload)) = unseen.split_first_chunk_mut::<FRAME_HEADER_BYTES>() else {
            return false;
        };
        let [high, middle, low, kind, flags, ..] = *header;
        let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        if kind != HEADERS {
            self.to_skip = FRAME_HEADER_BYTES + length;
            return true;
        }
        if length <= FRAME_BYTES_MAX {
            let Some(block) = payload.get_mut(..length) else {
                return false;
            };
            match (flags & PADDED_OR_PRIORITY == 0, self.is_unix_socket) {
                (true, true) => overwrite_authority(block),
                (true, false) => self.found_scheme |= replace_scheme(block),
                (false, _) => {}
            }
        }
        self.done = !self.found_scheme && !self.is_unix_socket;
        self.to_skip = FRAME_HEADER_BYTES + length;
        true
    }
}

/// Rewrites the `:authority` value in an HTTP/2 header block if the value starts with `http://` or `https://`. The
/// scheme is replaced in place by `http-@` or `https-@`, which h2 accepts. Returns whether a scheme was replaced.
fn replace_scheme(block: &mut [u8]) -> bool {
    let Some((prefix, value)) = find_authority(block) else {
        return false;
    };
    if block[prefix] & HUFFMAN_FLAG == 0 {
        return false;
    }
    // A scheme followed by a host and port takes at least 8 bytes.
    let Some(start) = block[value].first_chunk_mut::<8>() else {
        return false;
    };
    let bits = u64::from_be_bytes(*start);
    for (length, url, host) in SCHEMES {
        let shift = u64::BITS - length;
        if bits >> shift == url {
            *start = (bits ^ (url ^ host) << shift).to_be_bytes();
            return true;
        }
    }
    false
}

/// Overwrites the `:authority` value in an HTTP/2 header block with a valid host name of the same encoded length.
fn overwrite_authority(block: &mut [u8]) {
    if let Some((prefix, value)) = find_authority(block) {
        block[prefix] &= !HUFFMAN_FLAG;
        block[value].fill(b'x');
    }
}

/// Finds the `:authority` value in an HPACK header block (RFC 7541, section 6). Returns the position of its length
/// prefix and its byte range, or `None` if the block has no such value. The search does not need HPACK's dynamic table,
/// because each header field encodes its own length.
fn find_authority(block: &[u8]) -> Option<(usize, Range<usize>)> {
    let mut rest = block;
    loop {
        let name = match *rest.first()? {
            // An indexed field, or a dynamic table size update.
            0x80.. => read_integer(&mut rest, 0x7f).map(|_| None),
            0x20..0x40 => read_integer(&mut rest, 0x1f).map(|_| None),
            0x40..0x80 => read_integer(&mut rest, 0x3f).map(Some),
            ..0x20 => read_integer(&mut rest, 0x0f).map(Some),
        }?;
        let Some(name) = name else { continue };
        // gRPC's C library spells the name out.
        let is_authority =
            name == AUTHORITY_HEADER_INDEX || (name == 0 && rest.starts_with(b"\x0a:authority"));
        if name == 0 {
            skip_string(&mut rest)?;
        }
        let prefix = block.len() - rest.len();
        let length = skip_string(&mut rest)?;
        if is_authority {
            let end = block.len() - rest.len();
            return Some((prefix, end - length..end));
        }
    }
}

/// Reads one HPACK integer (RFC 7541, section 5.1) from the start of `rest`, and advances `rest` past it. `prefix_mask`
/// selects the bits of the first byte that belong to the integer. Returns `None` if the input ends too early, or if the
/// integer is larger than any frame.
fn read_integer(rest: &mut &[u8], prefix_mask: u8) -> Option<usize> {
    let mut next = || {
        let (first, others) = rest.split_first()?;
        *rest = others;
        Some(*first)
    };
    let mut number = usize::from(next()? & prefix_mask);
    if number < usize::from(prefix_mask) {
        return Some(number);
    }
    for shift in [0, 7, 14] {
        let byte = next()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Advances `rest` past one HPACK string literal (RFC 7541, section 5.2), and returns the length of that string.
fn skip_string(rest: &mut &[u8]) -> Option<usize> {
    let length = read_integer(rest, 0x7f)?;
    *rest = rest.get(length..)?;
    Some(length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Huffman-encodes `text` (RFC 7541, appendix B). Supports only the characters that these tests use.
    fn huffman_encode(text: &str) -> Vec<u8> {
        let code = |character| match character {
            '0' => "00000",
            '1' => "00001",
            '2' => "00010",
            '3' => "011001",
            '7' => "011101",
            '9' => "011111",
            '.' => "010111",
            '-' => "010110",
            '/' => "011000",
            ':' => "1011100",
            '@' => "1111111111010",
            'h' => "100111",
            'p' => "101011",
            's' => "01000",
            't' => "01001",
            other => panic!("no Huffman code for {other} in this test"),
        };
        let mut bits: String = text.chars().map(code).collect();
        while !bits.len().is_multiple_of(8) {
            bits.push('1');
        }
        let byte = |at| u8::from_str_radix(&bits[at..at + 8], 2).unwrap();
        (0..bits.len()).step_by(8).map(byte).collect()
    }

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        let header = [length[1], length[2], length[3], kind, 4, 0, 0, 0, 1];
        [&header, payload].concat()
    }

    /// Returns the bytes that an HTTP/2 client sends on a new connection: the preface, a SETTINGS frame and two
    /// requests. Each request has a body, and its `:authority` header is `host`.
    fn client_bytes(host: &str) -> Vec<u8> {
        let host = huffman_encode(host);
        let length = 0x80 | u8::try_from(host.len()).unwrap();
        // POST, http, a path, a field with a literal name, and then the authority.
        let block = [
            b"\x83\x86\x44\x02/a\x00\x01b\x01c\x41",
            &[length][..],
            &host,
        ]
        .concat();
        let request = [frame(HEADERS, &block), frame(0, &[1; 300])].concat();
        [PREFACE, &frame(4, &[]), &request, &request].concat()
    }

    /// Feeds the bytes `sent` to the rewriter, `part` bytes at a time, and returns the rewriter's output.
    fn rewrite_in_chunks(sent: &[u8], part: usize) -> Vec<u8> {
        let (mut rewriter, mut output) = (Http2AuthorityRewriter::new(false), Vec::new());
        for part in sent.chunks(part).chain([&[][..]]) {
            rewriter.feed(part);
            let mut bytes = [0; 16];
            loop {
                let mut buffer = ReadBuf::new(&mut bytes);
                if !rewriter.drain_into(&mut buffer) {
                    break;
                }
                output.extend_from_slice(buffer.filled());
            }
        }
        output
    }

    #[test]
    fn url_scheme_in_authority_header_is_rewritten_for_any_input_chunk_size() {
        for (url, host) in [
            ("http://127.0.0.1:2379", "http-@127.0.0.1:2379"),
            ("https://127.0.0.1:2379", "https-@127.0.0.1:2379"),
            ("http://h:1", "http-@h:1"),
            ("127.0.0.1:2379", "127.0.0.1:2379"),
            ("http:2379", "http:2379"),
        ] {
            let (sent, expected) = (client_bytes(url), client_bytes(host));
            for part in 1..=sent.len() {
                assert_eq!(
                    rewrite_in_chunks(&sent, part),
                    expected,
                    "{url} in parts of {part}"
                );
            }
        }
    }

    #[test]
    fn authority_header_with_a_literal_hpack_name_gets_a_placeholder_value() {
        let mut block = *b"\x83\x40\x0a:authority\x05a%2Fb\x86";
        overwrite_authority(&mut block);
        assert_eq!(&block, b"\x83\x40\x0a:authority\x05xxxxx\x86");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]

        #[test]
        fn authority_header_rewriter_changes_at_most_a_few_bytes_of_corrupt_input(
            corruptions in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 0..8),
            part in 1_usize..400,
        ) {
            for (host, changes_max) in [("127.0.0.1:2379", 0), ("http://127.0.0.1:2379", 2 * 4)] {
                let mut sent = client_bytes(host);
                for (at, byte) in &corruptions {
                    let at = at.index(sent.len());
                    sent[at] = *byte;
                }
                let passed = rewrite_in_chunks(&sent, part);
                prop_assert_eq!(passed.len(), sent.len());
                let changes = passed.iter().zip(&sent).filter(|(one, other)| one != other).count();
                prop_assert!(changes <= changes_max, "{} changes", changes);
            }
        }
    }
}
