//! Times that one repeated heartbeat advances for many groups at once. Pure: callers pass the time.
//!
//! ```text
//!  full heartbeat      attaches a renewal to every group that it names
//!  repeated heartbeat  advances the renewal, and touches no group
//!  a group changes     revokes the renewal: its time stands still for all groups, until the next full heartbeat
//! ```

use parking_lot::Mutex;
use phoenixmldb_types::planted::{self, Bug};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Default)]
pub(crate) struct Renewal(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    time: Duration,
    is_revoked: bool,
}

impl Renewal {
    /// Advances the time, unless the renewal was revoked. Returns whether it still holds.
    pub(crate) fn renew(&self, time: Duration) -> bool {
        let mut state = self.0.lock();
        if !state.is_revoked {
            state.time = state.time.max(time);
        }
        !state.is_revoked
    }

    pub(crate) fn time(&self) -> Duration {
        self.0.lock().time
    }
}

/// The renewals that belong to one full heartbeat.
#[derive(Clone, Debug, Default)]
pub(crate) struct Renewals {
    /// Of the last contact, in runtime time.
    pub(crate) contact: Arc<Renewal>,
    /// Of the promise, in lease time.
    pub(crate) lease: Arc<Renewal>,
}

/// A time of one group, which never decreases.
#[derive(Debug, Default)]
pub(crate) struct RenewedTime {
    own: Duration,
    renewal: Option<Arc<Renewal>>,
}

impl RenewedTime {
    pub(crate) fn new(time: Duration) -> Self {
        Self { own: time, renewal: None }
    }

    pub(crate) fn get(&self) -> Duration {
        self.renewal.as_ref().map_or(self.own, |renewal| renewal.time().max(self.own))
    }

    /// Advances the time. If there is a renewal, it replaces the present one.
    pub(crate) fn advance(&mut self, time: Duration, renewal: Option<&Arc<Renewal>>) {
        self.own = self.own.max(time);
        if let Some(renewal) = renewal {
            self.revoke();
            self.renewal = Some(renewal.clone());
        }
    }

    /// After this, only [`Self::advance`] changes the time.
    pub(crate) fn revoke(&mut self) {
        if let Some(renewal) = self.renewal.take() {
            let mut state = renewal.0.lock();
            state.is_revoked = !planted::on(Bug::RenewAfterVote);
            self.own = self.own.max(state.time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn one_group_revokes_the_renewal_of_all() {
        let renewal = Arc::<Renewal>::default();
        let [mut first, mut second] = [RenewedTime::default(), RenewedTime::default()];
        first.advance(at(10), Some(&renewal));
        second.advance(at(10), Some(&renewal));
        assert!(renewal.renew(at(60)));
        first.revoke();
        assert!(!renewal.renew(at(110)));
        assert_eq!([first.get(), second.get()], [at(60); 2]);
    }

    #[test]
    fn a_replaced_renewal_is_revoked_and_its_time_kept() {
        let [old, new] = [Arc::<Renewal>::default(), Arc::default()];
        let mut time = RenewedTime::default();
        time.advance(at(10), Some(&old));
        old.renew(at(60));
        time.advance(at(20), Some(&new));
        assert_eq!((time.get(), old.renew(at(110))), (at(60), false));
        time.advance(at(70), None);
        assert!(new.renew(at(120)));
        assert_eq!(time.get(), at(120));
    }
}
