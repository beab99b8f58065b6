//! The members of the cluster: where they are, who leads, and how they are asked.

use crate::failure::Failure;
use crate::names::ROOT;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions, ClientTls, with_deadline};
use pb::auth_client::AuthClient;
use pb::maintenance_client::MaintenanceClient;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Response, Status};

/// How long a member may take to be connected to.
const CONNECT: Duration = Duration::from_secs(1);

/// How long one call of the administrator's may take.
const CALL: Duration = Duration::from_secs(5);

/// How long the cluster may take to answer the administrator at all: an election, or a member that comes back.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// How often members are asked who leads.
const LOOK: Duration = Duration::from_millis(200);

/// Pause between two tries.
const PAUSE: Duration = Duration::from_millis(100);

/// A member's address, and how it was typed.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) url: String,
    pub(crate) address: String,
}

/// What is known of who leads.
#[derive(Default)]
struct Standing {
    ids: Vec<Option<u64>>,
    leader: Option<u64>,
    /// Whether somebody leads, whom nobody may have named here.
    has_leader: bool,
}

/// The cluster, and its administrator.
pub(crate) struct Members {
    endpoints: Vec<Endpoint>,
    pub(crate) channels: Vec<Channel>,
    tls: Option<ClientTls>,
    password: String,
    token: Mutex<Option<AsciiMetadataValue>>,
    standing: Mutex<Standing>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while it holds one.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Members {
    /// Nothing is asked yet.
    pub(crate) fn new(
        endpoints: Vec<Endpoint>,
        tls: Option<ClientTls>,
        password: String,
    ) -> Members {
        let channels = endpoints.iter().map(|it| connected(it, tls.clone()));
        Members {
            channels: channels.collect(),
            standing: Mutex::new(Standing {
                ids: vec![None; endpoints.len()],
                ..Standing::default()
            }),
            endpoints,
            tls,
            password,
            token: Mutex::default(),
        }
    }

    /// How many there are; they are numbered from 1.
    pub(crate) fn count(&self) -> u64 {
        self.endpoints.len() as u64
    }

    /// The member that a plan for any number of them calls `member`.
    pub(crate) fn fit(&self, member: u64) -> u64 {
        member.saturating_sub(1) % self.count() + 1
    }

    /// How a member was typed.
    pub(crate) fn url(&self, member: u64) -> &str {
        &self.endpoints[self.place(member)].url
    }

    fn place(&self, member: u64) -> usize {
        usize::try_from(self.fit(member) - 1).unwrap_or_default()
    }

    /// A connection of somebody's own.
    pub(crate) fn connect(&self, member: u64) -> Channel {
        connected(&self.endpoints[self.place(member)], self.tls.clone())
    }

    /// The administrator's password.
    pub(crate) fn password(&self) -> &str {
        &self.password
    }

    /// The administrator's token, while authentication is on.
    pub(crate) fn token(&self) -> Option<AsciiMetadataValue> {
        locked(&self.token).clone()
    }

    /// Whoever leads, as far as it is known.
    pub(crate) fn leader(&self) -> Option<u64> {
        locked(&self.standing).leader
    }

    /// Whether the cluster has a leader, as far as it is known.
    pub(crate) fn has_leader(&self) -> bool {
        locked(&self.standing).has_leader
    }

    /// The id that a member has told.
    pub(crate) fn id_of(&self, member: u64) -> Option<u64> {
        locked(&self.standing).ids[self.place(member)]
    }

    /// Keeps asking who leads.
    pub(crate) async fn look(&self) {
        loop {
            for member in 1..=self.count() {
                // Whoever cannot say has said nothing.
                let _ = self.status(member).await;
            }
            sleep(LOOK).await;
        }
    }

    /// Asks a member for its state.
    async fn status(&self, member: u64) -> Result<(), Status> {
        let place = self.place(member);
        let channel = self.channels[place].clone();
        let answer = with_deadline(CONNECT, pb::StatusRequest {}, |request| async {
            let request = signed(request, self.token());
            MaintenanceClient::new(channel).status(request).await
        });
        let answer = answer.await?.into_inner();
        let mut standing = locked(&self.standing);
        standing.ids[place] = answer.header.map(|header| header.member_id);
        let leader = standing
            .ids
            .iter()
            .position(|id| *id == Some(answer.leader));
        standing.leader = leader.map(|place| place as u64 + 1);
        standing.has_leader = answer.leader != 0;
        Ok(())
    }

    /// Waits until every member answers; gives one that does not.
    pub(crate) async fn all_serve(&self, patience: Duration) -> Result<(), u64> {
        let start = Instant::now();
        for member in 1..=self.count() {
            while let Err(status) = self.status(member).await {
                // It is there, and wants to know who asks.
                if matches!(status.code(), Code::InvalidArgument | Code::Unauthenticated) {
                    break;
                }
                if start.elapsed() >= patience {
                    return Err(member);
                }
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Logs the administrator in; gives whether authentication is on.
    pub(crate) async fn log_in(&self) -> Result<bool, Failure> {
        let request = pb::AuthenticateRequest {
            name: ROOT.to_owned(),
            password: self.password.clone(),
        };
        *locked(&self.token) = None;
        let start = Instant::now();
        let mut members = (0..self.channels.len()).cycle();
        loop {
            let channel = self.channels[members.next().unwrap_or_default()].clone();
            let answer = with_deadline(CALL, request.clone(), |request| async {
                AuthClient::new(channel).authenticate(request).await
            });
            match answer.await {
                Ok(answer) => {
                    let token = answer.into_inner().token.parse();
                    let unusable =
                        |_| Failure::Cluster("its token is no header's value".to_owned());
                    *locked(&self.token) = Some(token.map_err(unusable)?);
                    return Ok(true);
                }
                Err(status) if status.message().contains("authentication is not enabled") => {
                    return Ok(false);
                }
                Err(status) if is_passing(&status) && start.elapsed() < PATIENCE => {
                    sleep(PAUSE).await;
                }
                Err(status) => return Err(Failure::refused("logging in as root", &status)),
            }
        }
    }

    /// Asks whichever member answers, as the administrator. A call may be made twice.
    pub(crate) async fn ask<M, R, F>(
        &self,
        what: &str,
        message: M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, Failure>
    where
        M: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.ask_one_of(&self.channels, what, message, call).await
    }

    /// The same, of some members.
    pub(crate) async fn ask_one_of<M, R, F>(
        &self,
        channels: &[Channel],
        what: &str,
        message: M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, Failure>
    where
        M: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let start = Instant::now();
        let mut members = channels.iter().cycle();
        loop {
            let channel = members.next().expect("there is a member").clone();
            let answer = with_deadline(CALL, message.clone(), |request| {
                call(channel, signed(request, self.token()))
            });
            let status = match answer.await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) => status,
            };
            if start.elapsed() > PATIENCE {
                return Err(Failure::refused(what, &status));
            }
            if wants_login(&status) {
                self.log_in().await?;
            } else if !is_passing(&status) {
                return Err(Failure::refused(what, &status));
            }
            sleep(PAUSE).await;
        }
    }
}

fn connected(endpoint: &Endpoint, tls: Option<ClientTls>) -> Channel {
    let options = ChannelOptions {
        connect_timeout: CONNECT,
        // Etcd takes frequent pings for an attack. Whoever waits in vain connects anew.
        keepalive: None,
    };
    Channel::secured(endpoint.address.as_str(), options, tls)
}

fn signed<M>(mut request: Request<M>, token: Option<AsciiMetadataValue>) -> Request<M> {
    if let Some(token) = token {
        request.metadata_mut().insert("token", token);
    }
    request
}

/// Whether another try, or another member, may do better.
fn is_passing(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::ResourceExhausted
    )
}

/// Whether the administrator's token is not good, or not there and needed.
fn wants_login(status: &Status) -> bool {
    let texts = [
        "invalid auth token",
        "revision of auth store is old",
        "user name is empty",
    ];
    texts.iter().any(|text| status.message().contains(text))
}
