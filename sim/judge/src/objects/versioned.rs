//! Model of registers that count their changes, like the version of an etcd key.

use super::{Register, RegisterCall, RegisterOperation, RegisterResponse};
use crate::linearizability::Model;
use crate::text::Text;

/// Linearizability model of registers that also have a version. A register's version is the number of times that it has
/// been changed. A response may report this version.
#[derive(Clone, Debug, Default)]
pub struct VersionedRegister {
    /// The plain register model, to which this model adds versions. It tracks the values of the registers.
    pub register: Register,
}

/// A response of a versioned register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionedRegisterResponse {
    /// The part of the response that a register without versions would also give, such as the value that was read.
    pub told: RegisterResponse,
    /// The register's version after this call, which is the number of times that the register has been changed. `None`
    /// if the response did not report a version.
    pub version: Option<u64>,
}

impl Model for VersionedRegister {
    type Call = RegisterCall;
    type Answer = VersionedRegisterResponse;
    type State = (u64, Text);

    fn begin(&self) -> (u64, Text) {
        (0, self.register.begin())
    }

    fn step(
        &self,
        (version, held): &(u64, Text),
        call: &RegisterCall,
        answer: Option<&VersionedRegisterResponse>,
    ) -> Option<(u64, Text)> {
        let told = answer.map(|answer| &answer.told);
        let after = self.register.step(held, call, told)?;
        let changes = match &call.act {
            RegisterOperation::Read => false,
            RegisterOperation::Write(_) => true,
            RegisterOperation::Cas { from, .. } => from == held,
        };
        let version = version + u64::from(changes);
        let reported = answer.and_then(|answer| answer.version);
        let fits = reported.is_none_or(|reported| reported == version);
        fits.then_some((version, after))
    }

    fn is_read(&self, call: &RegisterCall, answer: Option<&VersionedRegisterResponse>) -> bool {
        let told = answer.map(|answer| &answer.told);
        self.register.is_read(call, told)
    }

    fn part<'c>(&self, call: &'c RegisterCall) -> &'c str {
        self.register.part(call)
    }

    fn tell(&self, call: &RegisterCall, answer: Option<&VersionedRegisterResponse>) -> String {
        let what = self.register.tell(call, answer.map(|answer| &answer.told));
        match answer.and_then(|answer| answer.version) {
            Some(version) => format!("{what} at version {version}"),
            None => what,
        }
    }

    fn tell_state(&self, (version, held): &(u64, Text)) -> String {
        format!("{held} at version {version}")
    }
}
