//! Parser for transcripts, the text files of test commands and expected results. It panics on any unrecognised input,
//! because a skipped row would be a test that cannot fail.

use crate::state::*;
use bytes::Bytes;

/// One row of a test transcript file: caller, command and expected result.
pub(super) struct TranscriptRow {
    pub(super) line: usize,
    pub(super) caller: String,
    pub(super) command: String,
    pub(super) result: String,
}

/// A parsed command from a test transcript file.
pub(super) enum TranscriptCommand {
    Apply(Op),
    Login(LoginCommand),
    /// Refreshes the tokens with these names.
    Refresh(Vec<String>),
    /// Expires the named tokens. Each pair holds a token's name and a refresh count. A token expires only if it has
    /// been refreshed exactly that many times.
    Expire(Vec<(String, u64)>),
    Tokens,
    Get {
        range: Range,
        detailed: bool,
    },
    ReadTxn(Txn),
    /// Reads the lease with this id. If the `bool` is true, the keys attached to the lease are read too.
    Lease(i64, bool),
    Leases,
    Members,
    Alarms,
    UserGet(UserName),
    UserList,
    RoleGet(RoleName),
    RoleList,
    LoginRecord(UserName),
    CheckAdmin,
    /// Checks whether the caller meets this auth requirement. The transcript selects the requirement by naming an RPC:
    /// `check-call NAME`.
    CheckCall(RpcAuthorisationRequirement),
    CheckIdentity,
    Show,
}

/// A parsed `login USER [epoch=E] [jwt] [as TOKEN] [per-user=N] [total=N]` command.
pub(super) struct LoginCommand {
    pub(super) name: UserName,
    pub(super) epoch: Option<u64>,
    pub(super) kind: TokenKind,
    pub(super) token: String,
    pub(super) limits: TokenLimits,
}

/// Splits the text of a test transcript into rows, skipping empty lines and `#` comments.
pub(super) fn rows(transcript: &str) -> Vec<TranscriptRow> {
    let lines = transcript
        .lines()
        .enumerate()
        .map(|(at, line)| (at + 1, line.trim()));
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(row)
        .collect()
}

fn row((line, text): (usize, &str)) -> TranscriptRow {
    let (left, result) = text
        .split_once('→')
        .unwrap_or_else(|| panic!("line {line}: no arrow"));
    let (caller, command) = left.trim().split_once(' ').expect("caller, then command");
    let own = |text: &str| text.trim().to_owned();
    TranscriptRow {
        line,
        caller: own(caller),
        command: own(command),
        result: own(result),
    }
}

/// Parses the command in one row of a test transcript. A row consists of a caller, a command and the expected result.
pub(super) fn request(command: &str) -> TranscriptCommand {
    let mut words = TranscriptWordReader {
        words: command.split_whitespace().collect(),
        at: 0,
    };
    let request = verb(&mut words);
    assert!(
        words.peek().is_none(),
        "unexpected trailing words in {command:?}"
    );
    request
}

fn verb(words: &mut TranscriptWordReader<'_>) -> TranscriptCommand {
    match words.next() {
        "get" => {
            let range = range(words);
            TranscriptCommand::Get {
                range,
                detailed: words.skip("detailed"),
            }
        }
        "put" => TranscriptCommand::Apply(Op::Put(put(words))),
        "del" => TranscriptCommand::Apply(Op::DeleteRange(delete_range(words))),
        "txn" => TranscriptCommand::Apply(Op::Txn(txn(words))),
        "read-txn" => TranscriptCommand::ReadTxn(txn(words)),
        "compact" => TranscriptCommand::Apply(Op::Compact(words.integer())),
        "lease-grant" => {
            let (id, ttl) = (words.integer(), words.integer());
            TranscriptCommand::Apply(Op::LeaseGrant(LeaseGrant { id, ttl }))
        }
        "lease-revoke" => TranscriptCommand::Apply(Op::LeaseRevoke(words.integer())),
        "lease-renew" => TranscriptCommand::Apply(Op::LeaseRenew(words.integer())),
        "lease-expire" => {
            let (id, renewed) = (words.integer(), words.integer());
            let renewed = u64::try_from(renewed).expect("an index is not negative");
            TranscriptCommand::Apply(Op::LeaseExpire(id, renewed))
        }
        "lease-checkpoint" => TranscriptCommand::Apply(Op::LeaseCheckpoint(vec![(
            words.integer(),
            words.integer(),
        )])),
        "lease" => TranscriptCommand::Lease(words.integer(), words.skip("keys")),
        "leases" => TranscriptCommand::Leases,
        word if word.starts_with("member") => member_command(word, words),
        word if word.starts_with("alarm") => alarm_command(word, words),
        "version" => TranscriptCommand::Apply(Op::ClusterVersion(words.next().parse().unwrap())),
        "enable" => TranscriptCommand::Apply(Op::AuthEnable),
        "disable" => TranscriptCommand::Apply(Op::AuthDisable),
        "login" => TranscriptCommand::Login(login(words)),
        "refresh" => TranscriptCommand::Refresh(words.rest()),
        "expire" => TranscriptCommand::Expire(
            words
                .rest()
                .iter()
                .map(|word| expiry_argument(word))
                .collect(),
        ),
        "tokens" => TranscriptCommand::Tokens,
        "user-add" => TranscriptCommand::Apply(Op::UserAdd(user_add(words))),
        "user-delete" => TranscriptCommand::Apply(Op::UserDelete(words.text().into())),
        "passwd" => TranscriptCommand::Apply(Op::UserChangePassword(
            words.text().into(),
            PasswordHash(words.bytes()),
        )),
        "user-grant" => {
            TranscriptCommand::Apply(Op::UserGrantRole(words.text().into(), words.text().into()))
        }
        "user-revoke" => {
            TranscriptCommand::Apply(Op::UserRevokeRole(words.text().into(), words.text().into()))
        }
        "role-add" => TranscriptCommand::Apply(Op::RoleAdd(words.text().into())),
        "role-delete" => TranscriptCommand::Apply(Op::RoleDelete(words.text().into())),
        "role-grant" => {
            let role = words.text().into();
            TranscriptCommand::Apply(Op::RoleGrantPermission(role, permission(words)))
        }
        "role-revoke" => TranscriptCommand::Apply(Op::RoleRevokePermission(
            words.text().into(),
            raw_range(words),
        )),
        "user-get" => TranscriptCommand::UserGet(words.text().into()),
        "user-list" => TranscriptCommand::UserList,
        "role-get" => TranscriptCommand::RoleGet(words.text().into()),
        "role-list" => TranscriptCommand::RoleList,
        "login-record" => TranscriptCommand::LoginRecord(words.text().into()),
        "check-admin" => TranscriptCommand::CheckAdmin,
        "check-call" => TranscriptCommand::CheckCall(RpcAuthorisationRequirement::of(words.next())),
        "check-identity" => TranscriptCommand::CheckIdentity,
        "show" => TranscriptCommand::Show,
        verb => panic!("unknown command {verb:?}"),
    }
}

/// Parses one of the three alarm commands: `alarms`, `alarm-raise ID TYPE` or `alarm-end ID TYPE`. `TYPE` is `nospace`
/// or `corrupt`.
fn alarm_command(word: &str, words: &mut TranscriptWordReader<'_>) -> TranscriptCommand {
    let active = match word {
        "alarms" => return TranscriptCommand::Alarms,
        "alarm-raise" => true,
        "alarm-end" => false,
        other => panic!("no such request: {other}"),
    };
    let id = words.id();
    let alarm = match words.next() {
        "nospace" => Alarm::NoSpace,
        "corrupt" => Alarm::Corrupt,
        other => panic!("no such alarm: {other}"),
    };
    let change = AlarmChange { id, alarm, active };
    TranscriptCommand::Apply(Op::Member(MemberOp::Alarm(change)))
}

fn member_command(word: &str, words: &mut TranscriptWordReader<'_>) -> TranscriptCommand {
    TranscriptCommand::Apply(Op::Member(match word {
        "members" => return TranscriptCommand::Members,
        "member-publish" => MemberOp::Publish(MemberPublish {
            id: words.id(),
            name: words.text(),
            client_urls: vec![words.text()],
        }),
        "member-add" | "member-learn" => MemberOp::Add(MemberAdd {
            id: words.id(),
            peer_urls: vec![words.text()],
            learner: word == "member-learn",
        }),
        "member-remove" => MemberOp::Remove(words.id()),
        "member-remove-unchecked" => MemberOp::Unchecked(Box::new(MemberOp::Remove(words.id()))),
        "member-update" => MemberOp::Update(words.id(), vec![words.text()]),
        "member-promote" => MemberOp::Promote(words.id()),
        other => panic!("no such request: {other}"),
    }))
}

/// A cursor over the words of a command.
struct TranscriptWordReader<'a> {
    words: Vec<&'a str>,
    at: usize,
}

impl<'a> TranscriptWordReader<'a> {
    fn peek(&self) -> Option<&'a str> {
        self.words.get(self.at).copied()
    }

    fn next(&mut self) -> &'a str {
        let word = self.peek().expect("a word is missing");
        self.at += 1;
        word
    }

    /// Consumes `word` if it comes next, and returns whether it did.
    fn skip(&mut self, word: &str) -> bool {
        let skipped = self.peek() == Some(word);
        self.at += usize::from(skipped);
        skipped
    }

    /// Consumes the next word if it has the form `name=value`, and returns the value.
    fn option(&mut self, name: &str) -> Option<&'a str> {
        let value = self.peek()?.strip_prefix(name)?.strip_prefix('=')?;
        self.at += 1;
        Some(value)
    }

    fn number(&mut self, name: &str) -> Option<i64> {
        self.option(name)
            .map(|value| value.parse().expect("an option is a number"))
    }

    /// Consumes and returns all remaining words.
    fn rest(&mut self) -> Vec<String> {
        let rest = self.words[self.at..].iter().map(|word| (*word).to_owned());
        let rest = rest.collect();
        self.at = self.words.len();
        rest
    }

    fn integer(&mut self) -> i64 {
        self.next().parse().expect("a number")
    }

    /// Parses the next word as a member id.
    fn id(&mut self) -> u64 {
        self.next().parse().expect("an id")
    }

    fn bytes(&mut self) -> Bytes {
        bytes(self.next())
    }

    fn text(&mut self) -> String {
        String::from_utf8(self.bytes().to_vec()).expect("names are text")
    }
}

fn bytes(word: &str) -> Bytes {
    if word == "''" {
        return Bytes::new();
    }
    let mut bytes = Vec::new();
    let mut rest = word;
    while let Some(first) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix("\\0") {
            bytes.push(0);
            rest = after;
        } else if let Some(after) = rest.strip_prefix("\\xff") {
            bytes.push(0xff);
            rest = after;
        } else {
            bytes.extend(first.to_string().bytes());
            rest = &rest[first.len_utf8()..];
        }
    }
    Bytes::from(bytes)
}

/// Parses a key range, which is a key followed by an optional range end. The word after the key is taken as the range
/// end unless it is a keyword or an option.
fn raw_range(words: &mut TranscriptWordReader<'_>) -> KeyAndRangeEnd {
    let key = words.bytes();
    let is_range_end = |word: &str| {
        let keywords = ["prev", "detailed", "keys-only", "count-only", ";", "}", "]"];
        !keywords.contains(&word) && !word.contains('=') && !["<", ">"].contains(&word)
    };
    let range_end = match words.peek() {
        Some(word) if is_range_end(word) => words.bytes(),
        _ => Bytes::new(),
    };
    KeyAndRangeEnd { key, range_end }
}

fn range(words: &mut TranscriptWordReader<'_>) -> Range {
    let mut range = Range {
        range: raw_range(words),
        ..Range::default()
    };
    loop {
        if let Some(limit) = words.number("limit") {
            range.limit = limit;
        } else if let Some(revision) = words.number("rev") {
            range.revision = revision;
        } else if let Some(sort) = words.option("sort") {
            range.sort = Some(sort_by(sort));
        } else if let Some(lowest) = words.number("min-mod") {
            range.mod_revision.0 = lowest;
        } else if let Some(highest) = words.number("max-mod") {
            range.mod_revision.1 = highest;
        } else if let Some(lowest) = words.number("min-create") {
            range.create_revision.0 = lowest;
        } else if let Some(highest) = words.number("max-create") {
            range.create_revision.1 = highest;
        } else if words.skip("keys-only") {
            range.keys_only = true;
        } else if words.skip("count-only") {
            range.count_only = true;
        } else {
            return range;
        }
    }
}

fn sort_by(text: &str) -> (SortTarget, SortOrder) {
    let (target, order) = text.split_once(':').expect("sort=target:order");
    let target = match target {
        "key" => SortTarget::Key,
        "version" => SortTarget::Version,
        "create" => SortTarget::Create,
        "mod" => SortTarget::Mod,
        "value" => SortTarget::Value,
        target => panic!("unknown sort target {target:?}"),
    };
    let order = match order {
        "up" => SortOrder::Ascend,
        "down" => SortOrder::Descend,
        order => panic!("unknown order {order:?}"),
    };
    (target, order)
}

fn put(words: &mut TranscriptWordReader<'_>) -> Put {
    let mut put = Put {
        key: words.bytes(),
        value: words.bytes(),
        ..Put::default()
    };
    loop {
        if let Some(lease) = words.number("lease") {
            put.lease = lease;
        } else if words.skip("prev") {
            put.prev_kv = true;
        } else if words.skip("ignore-value") {
            put.ignore_value = true;
        } else if words.skip("ignore-lease") {
            put.ignore_lease = true;
        } else {
            return put;
        }
    }
}

fn delete_range(words: &mut TranscriptWordReader<'_>) -> DeleteRange {
    DeleteRange {
        range: raw_range(words),
        prev_kv: words.skip("prev"),
    }
}

/// Parses a transaction of the form `[ compare ; … ] { op ; … } { op ; … }`. The three lists are the comparisons, the
/// success branch and the failure branch.
fn txn(words: &mut TranscriptWordReader<'_>) -> Txn {
    Txn {
        compares: list(words, "[", "]", compare),
        success: list(words, "{", "}", txn_op),
        failure: list(words, "{", "}", txn_op),
    }
}

fn list<T>(
    words: &mut TranscriptWordReader<'_>,
    open: &str,
    close: &str,
    item: impl Fn(&mut TranscriptWordReader<'_>) -> T,
) -> Vec<T> {
    assert!(words.skip(open), "{open} is missing");
    let mut items = Vec::new();
    while !words.skip(close) {
        items.push(item(words));
        words.skip(";");
    }
    items
}

fn txn_op(words: &mut TranscriptWordReader<'_>) -> TxnOp {
    match words.next() {
        "get" => TxnOp::Range(range(words)),
        "put" => TxnOp::Put(put(words)),
        "del" => TxnOp::DeleteRange(delete_range(words)),
        "txn" => TxnOp::Txn(txn(words)),
        verb => panic!("unknown operation {verb:?}"),
    }
}

/// Parses a comparison: `field key [end] relation operand`.
fn compare(words: &mut TranscriptWordReader<'_>) -> Compare {
    let field = words.next();
    let range = raw_range(words);
    let relation = match words.next() {
        "=" => CompareOperator::Equal,
        "!=" => CompareOperator::NotEqual,
        ">" => CompareOperator::Greater,
        "<" => CompareOperator::Less,
        relation => panic!("unknown relation {relation:?}"),
    };
    let mut number = || words.next().parse().expect("the operand is a number");
    let operand = match field {
        "version" => CompareOperand::Version(number()),
        "create" => CompareOperand::Create(number()),
        "mod" => CompareOperand::Mod(number()),
        "lease" => CompareOperand::Lease(number()),
        "value" => CompareOperand::Value(words.bytes()),
        field => panic!("unknown field {field:?}"),
    };
    Compare {
        range,
        relation,
        operand,
    }
}

/// Parses one argument of the `expire` command, which has the form `TOKEN_NAME=REFRESH_COUNT`.
fn expiry_argument(word: &str) -> (String, u64) {
    let (token, count) = word
        .split_once('=')
        .expect("an argument of expire has the form token=count");
    (
        token.to_owned(),
        count.parse().expect("the count is a number"),
    )
}

fn login(words: &mut TranscriptWordReader<'_>) -> LoginCommand {
    let name = words.text().into();
    let epoch = words
        .option("epoch")
        .map(|epoch| epoch.parse().expect("the epoch is a number"));
    let kind = if words.skip("jwt") {
        TokenKind::Jwt
    } else {
        TokenKind::Simple
    };
    let token = if words.skip("as") {
        words.text()
    } else {
        "unnamed".to_owned()
    };
    let mut limit = |option| {
        let limit = words.number(option).unwrap_or(0);
        u64::try_from(limit).expect("a limit is not negative")
    };
    let (per_user, total) = (limit("per-user"), limit("total"));
    LoginCommand {
        name,
        epoch,
        kind,
        token,
        limits: TokenLimits { per_user, total },
    }
}

fn user_add(words: &mut TranscriptWordReader<'_>) -> UserAdd {
    let name = words.text().into();
    let no_password = words.skip("no-password");
    let password = if words.peek().is_some() {
        words.bytes()
    } else {
        Bytes::new()
    };
    UserAdd {
        name,
        password: PasswordHash(password),
        no_password,
    }
}

fn permission(words: &mut TranscriptWordReader<'_>) -> Option<Permission> {
    let kind = match words.peek()? {
        "read" => PermissionKind::Read,
        "write" => PermissionKind::Write,
        "both" => PermissionKind::ReadWrite,
        number => PermissionKind::Unknown(number.parse().expect("read, write, both or a number")),
    };
    words.next();
    Some(Permission {
        kind,
        range: raw_range(words),
    })
}
