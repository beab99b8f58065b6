//! Adds races over the v2 API: a user loses a permission, then uses it on a member or at a time at which the change may
//! not be visible yet. Random calls rarely produce this overlap.

use crate::chance::Rng;
use crate::fuzz::v2::{GUARDED, SWITCHING, id, password, plain, put, step};
use crate::plan::{
    Client, Direction, Fault, FaultKind, FaultTime, MemberName, Members, Span, Step, Window,
};
use gatehouse_judge::record::V2Ask;
use gatehouse_judge::text::Text;

/// The key that all of these races use.
const KEY: &str = "/a";

/// The kind of race between a v2 request and a change of permissions.
#[derive(Clone, Copy)]
enum Kind {
    /// The user sends the request to a partitioned member after the permission was revoked.
    Lagging,
    /// While the user's password is being compared, the user loses a role, and that role then gains the permission.
    Torn,
    /// One permission is revoked from a role while another is concurrently granted to it.
    Lost,
    /// The permission is revoked while the user has a watch open.
    Watched,
}

/// The parts of a v2 plan to which a race is added.
pub(in crate::fuzz) struct Story<'p> {
    pub(in crate::fuzz) setup: &'p mut Vec<Step>,
    pub(in crate::fuzz) clients: &'p mut Vec<Client>,
    pub(in crate::fuzz) faults: &'p mut Vec<Fault>,
    pub(in crate::fuzz) windows: &'p mut Vec<Window>,
    /// Number of members in the cluster.
    pub(in crate::fuzz) members: u64,
    /// Whether auth is enabled from the start.
    pub(in crate::fuzz) is_on: bool,
}

impl Story<'_> {
    /// Adds one random race, with its own users, roles and clients.
    pub(in crate::fuzz) fn meet(mut self, values: &mut u64, rng: &mut Rng) {
        let role = |role: &str, patterns: Vec<Text>| {
            plain(V2Ask::Role {
                role: role.into(),
                read: patterns.clone(),
                write: patterns,
            })
        };
        let user = |name: &str, role: &str| {
            plain(V2Ask::User {
                name: name.into(),
                password: id(name, 1),
                roles: vec![role.into()],
            })
        };
        let people = [
            role("open", vec![KEY.into()]),
            role("shut", Vec::new()),
            user("dave", "open"),
            user("erin", "shut"),
        ];
        self.setup.splice(0..0, people);
        if !self.is_on {
            return self.switched_on(values, rng);
        }
        let kinds = [Kind::Lagging, Kind::Torn, Kind::Lost, Kind::Watched];
        match *rng.pick(&kinds).expect("not empty") {
            Kind::Lagging => self.lagging(values, rng),
            Kind::Torn => self.torn(rng),
            Kind::Lost => self.lost(rng),
            Kind::Watched => self.watched(values, rng),
        }
    }

    fn switched_on(&mut self, values: &mut u64, rng: &mut Rng) {
        self.cut_off(SWITCHING, rng);
        let mut ask = plain(put(KEY, values));
        ask.when.wait_for = Some(GUARDED.to_owned());
        self.client(
            "guest",
            named(MemberName::LastFollower),
            vec![later(ask, rng)],
        );
    }

    fn lagging(&mut self, values: &mut u64, rng: &mut Rng) {
        let (name, role): (Text, Text) = ("dave".into(), "open".into());
        let taken = match rng.between(1, 5) {
            1 => V2Ask::Revoke { name, role },
            2 => V2Ask::RoleDelete { role },
            3 => V2Ask::UserDelete { name },
            4 => V2Ask::Forbid {
                role,
                pattern: KEY.into(),
            },
            _ => password("dave", 2),
        };
        let mut take = step("root", 1, taken);
        take.when.label = Some("taken".to_owned());
        self.client("taker", named(MemberName::Leader), vec![later(take, rng)]);
        self.cut_off("taken", rng);
        let wish = match rng.between(1, 3) {
            1 => put(KEY, values),
            other => get(other == 2),
        };
        let mut ask = step("dave", 1, wish);
        ask.when.wait_for = Some("taken".to_owned());
        self.client(
            "asker",
            named(MemberName::LastFollower),
            vec![later(ask, rng)],
        );
    }

    fn torn(&mut self, rng: &mut Rng) {
        self.hold_open("password-checked-to-proposed");
        let mut ask = step("erin", 1, get(false));
        ask.when.label = Some("asked".to_owned());
        self.client("asker", Members::One(1), vec![later(ask, rng)]);
        let (name, role): (Text, Text) = ("erin".into(), "shut".into());
        let pattern = KEY.into();
        let mut take = step(
            "root",
            1,
            V2Ask::Revoke {
                name,
                role: role.clone(),
            },
        );
        take.when.wait_for_start = Some("asked".to_owned());
        take.when.after_ms = Some(Span { low: 5, high: 60 });
        let give = step("root", 1, V2Ask::Allow { role, pattern });
        self.client("taker", self.other(), vec![take, give]);
    }

    fn lost(&mut self, rng: &mut Rng) {
        self.hold_open("token-resolved-to-proposed");
        let role: Text = "open".into();
        let given = V2Ask::Allow {
            role: role.clone(),
            pattern: "/given".into(),
        };
        let mut give = step("root", 1, given);
        give.when.label = Some("given".to_owned());
        self.client("giver", Members::One(1), vec![later(give, rng)]);
        let pattern = KEY.into();
        let mut take = step("root", 1, V2Ask::Forbid { role, pattern });
        take.when.wait_for_start = Some("given".to_owned());
        take.when.after_ms = Some(Span { low: 0, high: 200 });
        take.when.label = Some("taken".to_owned());
        self.client("taker", self.other(), vec![take]);
        let mut ask = step("dave", 1, get(true));
        ask.when.wait_for = Some("given".to_owned());
        let mut wait = step("root", 1, get(true));
        wait.when.wait_for = Some("taken".to_owned());
        // Use the member that handled the revocation, which must have applied it.
        self.client("asker", self.other(), vec![wait, ask]);
    }

    fn watched(&mut self, values: &mut u64, rng: &mut Rng) {
        let mut watch = step("dave", 1, V2Ask::Watch { key: KEY.into() });
        watch.when.label = Some("watching".to_owned());
        watch.when.timeout_ms = Some(5_000);
        self.client("watcher", Members::default(), vec![watch]);
        let (name, role) = ("dave".into(), "open".into());
        let mut take = step("root", 1, V2Ask::Revoke { name, role });
        take.when.wait_for_start = Some("watching".to_owned());
        let write = step("root", 1, put(KEY, values));
        let steps = vec![later(take, rng), write];
        self.client("taker", Members::default(), steps);
    }

    fn other(&self) -> Members {
        Members::One(self.members.min(2))
    }

    fn client(&mut self, name: &str, member: Members, steps: Vec<Step>) {
        self.clients.push(Client {
            name: name.to_owned(),
            certificate: None,
            member,
            retry: false,
            copies: None,
            steps,
        });
    }

    /// Cuts a follower off from its peers as soon as the step with this label is sent.
    fn cut_off(&mut self, label: &str, rng: &mut Rng) {
        if self.members == 1 {
            return;
        }
        self.faults.push(Fault {
            kind: FaultKind::CutOff {
                member: named(MemberName::LastFollower),
                direction: Direction::default(),
            },
            when: FaultTime {
                wait_for_start: Some(label.to_owned()),
                for_ms: Some(Span {
                    low: 1_000,
                    high: 1_000 + rng.between(0, 2_500),
                }),
                ..FaultTime::default()
            },
        });
    }

    /// Adds a delay in the delay window `name` on member 1, and removes it from the other members.
    fn hold_open(&mut self, name: &str) {
        self.windows.retain(|window| window.name != name);
        self.windows.push(Window {
            name: name.to_owned(),
            member: Some(1),
            ms: Span {
                low: 300,
                high: 900,
            },
            chance: 1.0,
        });
    }
}

fn later(mut step: Step, rng: &mut Rng) -> Step {
    let high = *rng.pick(&[50, 400, 1_500]).expect("not empty");
    step.when.after_ms = Some(Span { low: 0, high });
    step.when.timeout_ms = Some(7_000);
    step
}

fn named(name: MemberName) -> Members {
    Members::Named(name)
}

fn get(quorum: bool) -> V2Ask {
    V2Ask::Get {
        key: KEY.into(),
        quorum,
    }
}
