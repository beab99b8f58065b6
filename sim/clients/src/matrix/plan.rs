//! Writes the plan of a cell. Root's client `admin` makes the change, and `alice` the call. Labels tie them together:
//!
//! | label | step |
//! |---|---|
//! | `warm` | alice's last step before the change: if possible, the same call |
//! | `begin` | the faults begin. A call that comes first has been checked, or is open |
//! | `change` | the last step of the change |
//! | `changed` | the faults may end |
//! | `done` | the member is in its state, and the call begins or continues |
//! | `call` | the call |

use super::axes::ROOT_LOGIN;
use super::calls::Kind;
use super::{Cell, Credential, Phase, Staleness, State, Transport, v2};
use crate::plan::Plan;

/// A step that any caller can make, and that changes nothing.
const MARKER: &str = "do='auth-status',anonymous=true";

/// Like [`MARKER`], but does not reach the member's check of credentials.
const PROBE: &str = "do='health',probe='grpc'";

/// Longer than the members' request timeout, so that a member without a quorum answers.
const TIMEOUT_MS: u64 = 9_000;

/// Longer than the check of a password, after which a login is held.
const HASH_MS: u64 = 300;

/// Lifetime of a token in a cell in which it expires, in seconds. An unused simple token can last two lifetimes.
const JWT_TTL_S: u64 = 3;
const SIMPLE_TTL_MS: u64 = 1_200;

/// The way in which the caller's member gets into its state.
#[derive(Default)]
struct Situation {
    member: &'static str,
    /// The faults that wait for the step `begin`, and the others.
    first_faults: &'static [&'static str],
    later_faults: &'static [&'static str],
    /// Time from the first faults to the change.
    before_ms: u64,
    /// Root's steps after the change.
    steps: &'static str,
    /// Time from the step `changed` until the member is in the state.
    after_ms: u64,
}

const HIT: &str = "{fault=1}";
const CUT_OFF: &str = "kind='cut-off',member='follower'";

#[rustfmt::skip]
fn situation(&Cell { state, phase, .. }: &Cell) -> Situation {
    let plain = Situation { before_ms: 10, ..Situation::default() };
    match state {
        State::Leader => Situation { member: "'leader'", ..plain },
        State::Follower => Situation { member: "'last-follower'", ..plain },
        State::Lagging => Situation { member: HIT, first_faults: &[CUT_OFF], later_faults: &["kind='heal',wait_for='done',at_ms=200"], before_ms: 150, ..plain },
        // A new call begins when the change is older than the default bound on staleness.
        State::CutOff => Situation { member: HIT, first_faults: &[CUT_OFF], before_ms: 1_500, after_ms: if phase == Phase::After { 1_200 } else { 0 }, ..plain },
        // A pause would end the client's connection, and with it the call or the stream.
        State::Deposed if phase != Phase::After => Situation {
            member: HIT,
            first_faults: &["kind='cut-off',member='leader'"],
            later_faults: &["kind='heal',wait_for='done',at_ms=300"],
            before_ms: 2_600, ..plain
        },
        State::Deposed => Situation {
            member: HIT,
            first_faults: &["kind='pause',member='leader'", "kind='cut-off',member={fault=1}"],
            later_faults: &["kind='resume',member={fault=1},wait_for='changed'", "kind='heal',wait_for='done',at_ms=300"],
            before_ms: 2_600, ..plain
        },
        State::Restarted => Situation {
            member: HIT,
            first_faults: &["kind='crash',member='follower'"],
            later_faults: &["kind='restart',member={fault=1},wait_for='changed'"],
            after_ms: 60, ..plain
        },
        State::CaughtUp => Situation {
            member: HIT,
            first_faults: &[CUT_OFF],
            later_faults: &["kind='heal',wait_for='changed'"],
            steps: "do='put',key='z',value='0',repeat=7",
            after_ms: 500, ..plain
        },
        State::Joined => Situation { member: "4", later_faults: &["kind='join',member=4,wait_for='changed'"], steps: "do='member-add',new=4", after_ms: 300, ..plain },
    }
}

fn split(steps: &str) -> impl Iterator<Item = String> {
    steps
        .split(';')
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
}

fn list(tables: &[String]) -> String {
    format!(
        "[{}]",
        String::from_iter(tables.iter().map(|it| format!("{{{it}}},")))
    )
}

/// Adds `fields` to the last of `steps`.
fn amend(steps: &mut [String], fields: &str) {
    if let Some(last) = steps.last_mut() {
        *last = format!("{last},{fields}");
    }
}

impl Cell {
    /// Returns the cell's plan, which is valid unless the cell is [impossible](Cell::why_impossible).
    pub fn plan(&self) -> Plan {
        self.plan_with(self.call.role())
    }

    /// Returns the cell's plan without Gatehouse's tuning, audit log and maintenance roles. It may still need something that
    /// etcd lacks.
    pub fn plan_for_etcd(&self) -> Plan {
        let role = self.call.role();
        let needs_root = role.contains(':') && self.change.name != "role-deleted";
        let mut plan = self.plan_with(if needs_root { "root" } else { role });
        plan.tuning.clear();
        plan.cluster.audit = None;
        plan
    }

    /// Returns the plan in which `role` gives the caller access.
    fn plan_with(&self, role: &str) -> Plan {
        let [call, change, state, phase, ..] = self.values();
        let text = format!(
            "version=1\nname='{}'\nwhy='The call {call} meets the change {change} at a member that is {state}, in the phase {phase}.'\n\
             liveness={{user='root',password='root-1'}}\n{}setup={}\nfault={}\nrace={{holds={}}}\n\
             [[client]]\nname='admin'\nmember='leader'\nsteps={}\n[[client]]\nname='alice'\nmember={}\n{}steps={}",
            self.name(),
            self.settings(),
            list(&self.setup(role)),
            list(&self.faults()),
            list(&self.holds()),
            list(&self.admin_steps()),
            situation(self).member,
            if self.credential == Credential::Certificate {
                "certificate='alice'\n"
            } else {
                ""
            },
            list(&self.caller_steps()),
        );
        let kind = self.call.insufficient_permission();
        let text = text.replace("ROLE", role).replace("KIND", kind);
        let mut plan = toml::from_str(&text).expect("the tables hold valid fields");
        if self.call.is_v2() {
            v2::translate(&mut plan);
        }
        plan
    }

    /// Whether the call begins before the change. With a kept stream, only the stream does.
    pub fn has_call_first(&self) -> bool {
        self.phase != Phase::After && !self.keeps_stream()
    }

    /// Whether the call uses the stream of the warm-up.
    pub fn keeps_stream(&self) -> bool {
        self.phase == Phase::Open && matches!(self.call.kind, Kind::Renewal | Kind::Reuse)
    }

    /// Whether the member restarts or joins before the call, because no call lasts through that.
    pub(crate) fn has_state_first(&self) -> bool {
        self.phase != Phase::After && matches!(self.state, State::Restarted | State::Joined)
    }

    /// Whether the caller makes the same call before a loss, so that any cache is warm.
    pub fn has_warm_up(&self) -> bool {
        !self.change.is_gain && self.call.kind != Kind::Once
    }

    /// Whether the caller makes the same call before it gains access, so that a member could remember the denial.
    pub fn has_early_attempt(&self) -> bool {
        self.change.is_gain && self.change.name != "new-token" && self.call.kind != Kind::Once
    }

    fn calls_twice(&self) -> bool {
        self.has_warm_up() || self.has_early_attempt()
    }

    fn starts_without_auth(&self) -> bool {
        self.change.name == "auth-enabled"
    }

    fn has_jwts(&self) -> bool {
        matches!(self.credential, Credential::Jwt | Credential::ProviderToken)
    }

    /// Whether the change ends with a login of the caller at the leader. A grant makes earlier JWTs too old for keys.
    fn gets_new_token(&self) -> bool {
        match self.credential {
            Credential::SimpleToken => ["new-token", "new-user"].contains(&self.change.name),
            Credential::Jwt => self.change.is_gain && self.phase == Phase::After,
            _ => false,
        }
    }

    fn jwt_ttl_s(&self) -> u64 {
        if self.change.name == "token-expired" {
            JWT_TTL_S
        } else {
            300
        }
    }

    fn settings(&self) -> String {
        let (ttl_s, rotations) = (
            self.jwt_ttl_s(),
            u8::from(self.change.name == "key-removed"),
        );
        let has_key_files = rotations > 0 || self.credential == Credential::ProviderToken;
        let has_jwts = self.has_jwts();
        let needs_learner = self.call.step.contains("=5");
        #[rustfmt::skip]
        let settings = [
            (true, "cluster.audit='reads'".to_owned()),
            (self.call.rpc == "RangeStream" && self.phase == Phase::Open, "tuning.range_chunk_bytes=1".to_owned()),
            (has_jwts, format!("cluster.signed_tokens.ttl_s={ttl_s}")),
            (has_key_files, format!("cluster.signed_tokens.key_files={{rotations={rotations},after_ms=300}}")),
            (!has_jwts && self.change.name == "token-expired", format!("tokens.ttl_ms={SIMPLE_TTL_MS}")),
            (self.credential == Credential::Certificate, "cluster.tls=true".to_owned()),
            (self.staleness == Staleness::Bounded, "cluster.max_staleness_ms=100".to_owned()),
            (self.staleness == Staleness::Unbounded, "cluster.max_staleness_ms='off'".to_owned()),
            (needs_learner || self.state == State::Joined, format!("cluster.spares={}", 1 + u8::from(needs_learner))),
            (self.state == State::CaughtUp, "cluster.snapshot_count=4".to_owned()),
            // Otherwise the entries would wait on the connection, and make the snapshot unnecessary.
            (self.state == State::CaughtUp, "tuning.inflight_appends=1".to_owned()),
            // The member then starts from its store, and not from its log.
            (self.state == State::Restarted, "tuning.journal_records=1".to_owned()),
        ];
        String::from_iter(
            settings
                .into_iter()
                .filter(|it| it.0)
                .map(|(_, line)| line + "\n"),
        )
    }

    fn setup(&self, role: &str) -> Vec<String> {
        let change = self.change.name;
        #[rustfmt::skip]
        let steps = [
            (true, "do='user-add',user='root',password='root-1';do='put',key='a/k',value='0'"),
            (!self.call.is_v2(), "do='grant-role',user='root',role='root'"),
            // Otherwise the v2 API would create this role, and give it all keys.
            (self.call.is_v2(), "do='role-add',role='guest'"),
            (true, "do='role-add',role='app';do='grant-permission',role='app',grant={kind='readwrite',key='a/',range_end='a0'}"),
            (role.contains(':'), "do='role-add',role='ROLE'"),
            (change != "new-user", "do='user-add',user='alice',password='alice-1'"),
            (!["new-user", "role-granted", "auth-enabled"].contains(&change), "do='grant-role',user='alice',role='ROLE'"),
            (!self.starts_without_auth(), "do='auth-enable'"),
        ];
        steps
            .into_iter()
            .filter(|it| it.0)
            .flat_map(|(_, steps)| split(steps))
            .collect()
    }

    fn faults(&self) -> Vec<String> {
        let situation = situation(self);
        if self.has_state_first() {
            return vec![match self.state {
                State::Joined => "kind='join',member=4,wait_for='prepared'".to_owned(),
                _ => "kind='crash',member='follower',wait_for='prepared',for_ms=50".to_owned(),
            }];
        }
        // An expiry ends an open call, so its member must be in its state by then.
        let is_open = self.phase == Phase::Open && self.has_call_first();
        let at_ms = if self.state == State::CutOff || is_open && self.state != State::CaughtUp {
            0
        } else {
            self.change.wait_ms
        };
        let first = situation
            .first_faults
            .iter()
            .map(|it| format!("{it},wait_for='begin',at_ms={at_ms}"));
        let mut faults =
            Vec::from_iter(first.chain(situation.later_faults.iter().map(|it| (*it).to_owned())));
        match (self.state, self.phase) {
            (State::CutOff, Phase::Open) if self.has_call_first() => {
                faults.push("kind='heal',wait_for='done',at_ms=300".to_owned())
            }
            // The call is repeated when the member has stored the change, and has restarted once more.
            (State::Restarted, _) => faults.push(
                "kind='crash',member={fault=1},wait_for='call',at_ms=400,for_ms=50".to_owned(),
            ),
            _ => {}
        }
        faults
    }

    fn holds(&self) -> Vec<String> {
        let begin = |stage| format!("step='begin',at='arrival',until='call',is='{stage}'");
        match (self.phase, self.call.kind) {
            _ if !self.has_call_first() => Vec::new(),
            (Phase::Held, _) => vec![
                begin("checked"),
                format!("step='call',at='{}',until='done'", self.call.hold_point()),
            ],
            (_, Kind::Chunks(at)) => vec![
                begin("streaming"),
                format!("step='call',at='{at}',until='last'"),
            ],
            _ if self.call.is_v2() => vec![begin("checked")],
            (_, Kind::Waiter(_)) => vec![begin("committed")],
            _ => vec![begin("answered")],
        }
    }

    /// Returns the time from the step `begin` to the change.
    fn pause_ms(&self) -> u64 {
        let has_password = self.call.kind == Kind::Login || self.call.is_v2();
        let is_hashing = has_password && self.has_call_first();
        let state_ms = (situation(self).before_ms).max(if is_hashing { HASH_MS } else { 0 });
        let change_ms = self.change.wait_ms;
        if self.state == State::CutOff {
            state_ms.max(change_ms)
        } else {
            state_ms + change_ms
        }
    }

    fn admin_steps(&self) -> Vec<String> {
        let (situation, is_first) = (situation(self), self.has_state_first());
        let mut steps = vec![format!(
            "{},label='root'",
            if self.starts_without_auth() {
                MARKER
            } else {
                ROOT_LOGIN
            }
        )];
        steps.push(match self.has_call_first() {
            true => format!("{MARKER},wait_for_start='call',label='begin'"),
            false => format!("{MARKER},wait_for='warm',label='begin'"),
        });
        // The one entry that waits on the connection must not be the change.
        let filler = if self.starts_without_auth() {
            "do='put',key='z',value='0'"
        } else {
            ROOT_LOGIN
        };
        let mut change = Vec::from_iter((self.state == State::CaughtUp).then(|| filler.to_owned()));
        change.extend(split(self.change.steps));
        change.extend(
            self.gets_new_token()
                .then(|| "do='login',user='alice',password='alice-1',session='alice'".to_owned()),
        );
        amend(&mut change[..1], &format!("after_ms={}", self.pause_ms()));
        amend(&mut change, "label='change'");
        steps.extend(change);
        let later = Vec::from_iter(split(if is_first { "" } else { situation.steps }));
        let release = match self.call.kind {
            Kind::Stream(step) | Kind::Waiter(step) if self.phase == Phase::Open => {
                Some(step.to_owned())
            }
            _ => None,
        };
        // The change may have ended root's token too.
        let is_ended = self.has_jwts() || self.change.name.starts_with("auth-");
        let needs_login = is_ended && (release.is_some() || !later.is_empty());
        steps.extend(needs_login.then(|| ROOT_LOGIN.to_owned()));
        steps.extend(later);
        steps.push(format!("{MARKER},label='changed'"));
        steps.push(format!(
            "{MARKER},after_ms={},label='done'",
            if is_first { 0 } else { situation.after_ms }
        ));
        steps.extend(release);
        if self.phase == Phase::Open && matches!(self.call.kind, Kind::Chunks(_)) {
            // The member catches up. A later entry then shows that it has made the change visible.
            steps.push(format!("{ROOT_LOGIN},after_ms=500,repeat=2"));
            steps.push(format!("{MARKER},after_ms=200,label='last'"));
        }
        steps
    }

    /// Returns the steps that alice's client makes as root, because a resignation needs the response to its campaign.
    fn preparation(&self) -> Vec<String> {
        let waits = self.phase == Phase::Open && matches!(self.call.kind, Kind::Waiter(_));
        let numbers: &[&str] = match self.calls_twice() {
            // A v2 watch waits as long as its key has no history.
            true if waits && self.call.is_v2() => &["1"],
            true => &["1", "2"],
            false => &["2"],
        };
        let texts = numbers
            .iter()
            .map(|number| self.call.preparation.replace('#', number));
        let mut steps = Vec::from_iter(texts.flat_map(|text| Vec::from_iter(split(&text))));
        if waits && !self.call.is_v2() {
            steps.extend(split(
                "do='lease-grant',lease=3,ttl=600;do='lock',name='a/2',lease=3",
            ));
        }
        if self.has_state_first() {
            steps.extend(split(situation(self).steps));
        }
        let token = if self.starts_without_auth() {
            "wait_for='root'"
        } else {
            "use_token_of='root'"
        };
        steps
            .iter()
            .map(|it| format!("{it},{token},member='leader'"))
            .collect()
    }

    fn caller_steps(&self) -> Vec<String> {
        let mut steps = self.preparation();
        steps.push(match self.credential {
            Credential::ProviderToken => format!(
                "{MARKER},issue={{user='alice',provider=true,ttl_s={}}}",
                self.jwt_ttl_s()
            ),
            Credential::Certificate | Credential::Password => PROBE.to_owned(),
            _ if ["auth-enabled", "new-token", "new-user"].contains(&self.change.name) => {
                MARKER.to_owned()
            }
            _ => "do='login',user='alice',password='alice-1'".to_owned(),
        });
        amend(
            &mut steps,
            "member='leader',wait_for='root',label='prepared'",
        );
        steps.push(if self.calls_twice() {
            self.call_step('1', 10)
        } else {
            PROBE.to_owned()
        });
        amend(
            &mut steps,
            match (self.has_state_first(), self.state) {
                (true, _) => "label='warm',after_ms=400",
                (false, State::Joined) => "label='warm',member='leader'",
                _ => "label='warm'",
            },
        );
        let listening_ms = match self.phase {
            Phase::Open => self.pause_ms() + situation(self).after_ms + 1_500,
            _ => 300,
        };
        let mut call = self.call_step('2', listening_ms);
        call += if self.gets_new_token() && self.call.kind != Kind::Login {
            ",use_token_of='change'"
        } else {
            ""
        };
        steps.push(format!(
            "{call},label='call'{}",
            if self.has_call_first() {
                ""
            } else {
                ",wait_for='done'"
            }
        ));
        if (self.state, self.phase) == (State::Restarted, Phase::After) {
            steps.push(format!("{call},after_ms=550"));
        }
        // A login that overlaps the change may succeed, so only a use of its token shows a race.
        if (self.call.kind, self.phase) == (Kind::Login, Phase::Held) {
            steps.push("do='get',key='a/k',member='leader'".to_owned());
        }
        steps
    }

    fn call_step(&self, number: char, listening_ms: u64) -> String {
        let listening = format!(",for_ms={listening_ms}");
        #[rustfmt::skip]
        let options = [
            (matches!(self.call.kind, Kind::Stream(_)), listening.as_str()),
            (self.keeps_stream(), ",keep_stream=true"),
            (self.transport == Transport::Json && !self.call.is_v2(), ",json=true"),
            (self.credential == Credential::Password, ",user='alice',password='alice-1'"),
        ];
        let options = String::from_iter(options.iter().filter(|it| it.0).map(|it| it.1));
        let step = self.call.step.replace('#', &number.to_string());
        format!("{step},timeout_ms={TIMEOUT_MS}{options}")
    }
}
