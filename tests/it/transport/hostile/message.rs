//! Generates random protobuf messages. They use the protocol's field numbers, but fields may be missing, empty, huge,
//! truncated or of the wrong type. Strings come from a small pool, so that many messages refer to existing users, roles
//! and keys.

use prost::encoding::{WireType, encode_key, encode_varint};

/// Generator of random, malformed protobuf messages.
pub(super) struct MessageFuzzer(fastrand::Rng);

/// Strings from which the fuzzer picks field values. They include user names, role names, keys, a password and some
/// edge cases.
const TEXTS: [&str; 16] = [
    "",
    "",
    "root",
    "alice",
    "app",
    "a",
    "b",
    "c",
    "\0",
    "\0\0",
    "a/",
    "a0",
    "é\u{10ffff}",
    "alicepw",
    "http://",
    " ",
];

/// Numbers from which the fuzzer picks field values. They are small numbers and the limits of the integer types.
const NUMBERS: [u64; 12] = [
    0,
    1,
    2,
    3,
    7,
    100,
    255,
    1 << 31,
    (1 << 31) - 1,
    (1 << 63) - 1,
    1 << 63,
    u64::MAX,
];

/// Maximum nesting depth of the transactions that the fuzzer generates. It deliberately exceeds the protobuf decoder's
/// limit of 100.
const DEPTH_MAX: u64 = 110;

/// Size in bytes of the large values that the fuzzer puts into some messages.
const LARGE: usize = 60_000;

/// Size of a value that exceeds the request size limit, in bytes.
const TOO_LARGE: usize = 2_200_000;

impl MessageFuzzer {
    pub(super) fn new(seed: u64) -> MessageFuzzer {
        MessageFuzzer(fastrand::Rng::with_seed(seed))
    }

    pub(super) fn number(&mut self) -> u64 {
        self.0.u64(..)
    }

    /// Returns a random number in `0..bound`.
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.number() % bound
    }

    /// Returns `true` with a probability of 1 in `count`.
    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        let at = usize::try_from(self.below(all.len() as u64)).unwrap();
        &all[at]
    }

    /// Generates a message for the RPC named `call`. The message never changes the password of `root`, because that
    /// would lock out the only administrator.
    pub(super) fn message(&mut self, call: &str) -> Vec<u8> {
        let avoid_root = call == "UserChangePassword";
        let mut message = Vec::new();
        if self.one_in(300) {
            self.nested_txns(&mut message);
            return message;
        }
        if self.one_in(8) {
            self.arbitrary_fields(&mut message, 0, avoid_root);
        } else {
            self.typed_fields(&mut message, shape(call), 0, avoid_root);
        }
        if self.one_in(20) {
            let kept = self.below(message.len() as u64 + 1);
            message.truncate(usize::try_from(kept).unwrap());
        }
        message
    }

    /// Appends fields with random values to `message`. Each field has the type that the `.proto` definition requires.
    /// `shape` lists these types with one character for each field, for example `t` for text and `n` for a number.
    fn typed_fields(&mut self, message: &mut Vec<u8>, shape: &str, depth: u64, avoid_root: bool) {
        for (number, kind) in (1..).zip(shape.chars()) {
            if self.one_in(4) {
                continue; // Omit the field.
            }
            // Sometimes send the field twice. For a non-repeated field, the last value wins.
            for _ in 0..=u64::from(self.one_in(6)) {
                self.typed_field(message, number, kind, depth, avoid_root);
            }
        }
    }

    fn typed_field(
        &mut self,
        message: &mut Vec<u8>,
        number: u32,
        kind: char,
        depth: u64,
        avoid_root: bool,
    ) {
        let inner = match kind {
            TEXT => return bytes(message, number, &self.text(avoid_root)),
            NUMBER => {
                encode_key(number, WireType::Varint, message);
                let value = *self.pick(&NUMBERS);
                return encode_varint(value, message);
            }
            OPERATION => {
                let mut operation = Vec::new();
                let most = if depth < 6 { 4 } else { 3 };
                let at = self.below(most);
                let call = ["Range", "Put", "DeleteRange", "Txn"][usize::try_from(at).unwrap()];
                let mut request = Vec::new();
                self.typed_fields(&mut request, shape(call), depth + 1, avoid_root);
                bytes(&mut operation, u32::try_from(at).unwrap() + 1, &request);
                return bytes(message, number, &operation);
            }
            COMPARISON => "nntnnntn",
            PERMISSION => "ntt",
            WATCH => "ttnnnnnn",
            LEADER_KEY => "ttnn",
            _ => "n",
        };
        let mut content = Vec::new();
        self.typed_fields(&mut content, inner, depth + 1, avoid_root);
        bytes(message, number, &content);
    }

    /// Appends fields with random protobuf wire types to `message`, regardless of the types that the `.proto`
    /// definition requires.
    fn arbitrary_fields(&mut self, message: &mut Vec<u8>, depth: u64, avoid_root: bool) {
        for number in 1..=12 {
            // Include the first three fields more often, because they hold the main arguments of most calls.
            if self.one_in(if number <= 3 { 4 } else { 2 }) || self.one_in(3) {
                continue;
            }
            self.arbitrary_field(message, number, depth, avoid_root);
        }
        if self.one_in(30) {
            let unknown_field = u32::try_from(self.below(1 << 29)).unwrap().max(1);
            self.arbitrary_field(message, unknown_field, depth, avoid_root);
        }
    }

    fn arbitrary_field(
        &mut self,
        message: &mut Vec<u8>,
        number: u32,
        depth: u64,
        avoid_root: bool,
    ) {
        match self.below(20) {
            0..=6 => {
                encode_key(number, WireType::Varint, message);
                let value = *self.pick(&NUMBERS);
                encode_varint(value, message);
            }
            7 => {
                encode_key(number, WireType::SixtyFourBit, message);
                message.extend(self.number().to_le_bytes());
            }
            8 if self.one_in(5) => encode_key(number, WireType::StartGroup, message),
            8..=10 if depth < 4 => {
                let mut inner = Vec::new();
                self.arbitrary_fields(&mut inner, depth + 1, avoid_root);
                bytes(message, number, &inner);
            }
            _ => {
                let text = self.text(avoid_root);
                bytes(message, number, &text);
            }
        }
    }

    fn text(&mut self, avoid_root: bool) -> Vec<u8> {
        match self.below(400) {
            0 => vec![b'x'; TOO_LARGE],
            1..=4 => vec![b'y'; LARGE],
            5..=20 => vec![0xff, 0xfe, 0x80],
            _ => {
                let text = *self.pick(&TEXTS);
                let text = if avoid_root && text == "root" {
                    "bob"
                } else {
                    text
                };
                text.as_bytes().to_vec()
            }
        }
    }

    /// Wraps `message` in a random number of nested transactions. The nesting may be deeper than the protobuf decoder
    /// allows.
    fn nested_txns(&mut self, message: &mut Vec<u8>) {
        for _ in 0..self.below(DEPTH_MAX) {
            // Field 4 of `RequestOp` is `request_txn`, and field 2 of `TxnRequest` is `success`.
            let mut outer = Vec::new();
            bytes(&mut outer, 4, message);
            message.clear();
            bytes(message, 2, &outer);
        }
    }
}

const TEXT: char = 't';
const NUMBER: char = 'n';
const OPERATION: char = 'o';
const COMPARISON: char = 'c';
const PERMISSION: char = 'p';
const WATCH: char = 'w';
const LEADER_KEY: char = 'l';

/// Returns the field types of the request message of the RPC named `call`. The result has one character for each
/// protobuf field, starting at field number 1:
///
/// - `t`: text
/// - `n`: number
/// - `o`: transaction operation
/// - `c`: transaction compare
/// - `p`: permission
/// - `w`: watch request
/// - `m`: nested message that holds a single number
fn shape(call: &str) -> &'static str {
    match call {
        "Range" | "RangeStream" => "ttnnnnnnnnnnn",
        "Put" => "ttnnnn",
        "Txn" => "coo",
        "Watch" => "wmm",
        "UserAdd" => "ttmt",
        "RoleGrantPermission" => "tp",
        "DeleteRange" => "ttn",
        "UserChangePassword" | "RoleRevokePermission" => "ttt",
        "Authenticate" | "UserGrantRole" | "UserRevokeRole" => "tt",
        "UserGet" | "UserDelete" | "RoleAdd" | "RoleGet" | "RoleDelete" | "Unlock" | "Leader"
        | "Observe" => "t",
        "MemberAdd" | "Lock" => "tn",
        "Campaign" => "tnt",
        "Proclaim" => "lt",
        "Resign" => "l",
        "MemberUpdate" | "Downgrade" => "nt",
        "Compact" | "LeaseGrant" | "LeaseTimeToLive" => "nn",
        "LeaseRevoke" | "LeaseKeepAlive" | "MemberList" | "MemberRemove" | "MemberPromote"
        | "HashKV" | "MoveLeader" => "n",
        _ => "",
    }
}

fn bytes(message: &mut Vec<u8>, number: u32, content: &[u8]) {
    encode_key(number, WireType::LengthDelimited, message);
    encode_varint(content.len() as u64, message);
    message.extend(content);
}
