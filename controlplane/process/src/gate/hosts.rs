//! Admits callers without credentials by their host, and has an empty cluster adopt the hosts that set it up.

use super::standing::{self, Effect, Standing, is_open_to_private_hosts};
use crate::security::member_hosts::MemberHosts;
use crate::security::proposed_hosts::ProposedHosts;
use phoenixmldb_access::Need;
use phoenixmldb_controller::link::Link;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{AccessChange, HostChange};
use phoenixmldb_types::{Access, ClusterMap, Code, Connection};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

pub(super) struct Hosts {
    link: Link,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    members: Arc<MemberHosts>,
    proposed: Arc<ProposedHosts>,
    /// Of many first writes at once, only one asks the control leader.
    adopting: Mutex<Attempts>,
}

/// What the callers that have waited for their turn need not repeat.
#[derive(Default)]
struct Attempts {
    /// When the last successful fetch of the map began.
    fetched: Option<Instant>,
    /// When the control plane was last found unavailable.
    failed: Option<(Instant, PublicError)>,
}

fn is_upgrading(map: &ClusterMap) -> bool {
    map.access.hosts.is_none() && map.shards.is_formed()
}

fn is_adopting(map: &ClusterMap) -> bool {
    map.access.hosts.as_ref().is_some_and(|hosts| hosts.is_adopting)
}

fn bootstrapping() -> PublicError {
    PublicError::new(Code::Forming, "the cluster is bootstrapping, and does not know yet which hosts it trusts")
        .help("retry shortly, or use a node's host; check with: phoenixmldb-cluster ready")
}

impl Hosts {
    pub(super) fn new(link: &Link, members: Arc<MemberHosts>, proposed: Arc<ProposedHosts>) -> Self {
        Self { link: link.clone(), map: link.map(), members, proposed, adopting: Mutex::default() }
    }

    fn map(&self) -> Option<Arc<ClusterMap>> {
        self.map.borrow().clone()
    }

    /// The standing of a caller by what this node knows now.
    pub(super) fn standing(&self, by: &Connection) -> Standing {
        if by.is_local() {
            return Standing::Trusted;
        }
        let Some(map) = self.map() else { return Standing::Stranger };
        let is_known = |address| {
            self.members.contains(address) || map.access.hosts.is_none() && self.proposed.is_configured(address)
        };
        match standing::standing(&map.access, by, is_known) {
            Standing::Trusted => Standing::Trusted,
            _ if is_upgrading(&map) && self.proposed.was_served(by) => Standing::Trusted,
            standing => standing,
        }
    }

    /// Fails for a stranger. The request has no credentials, or the cluster has no users. Visitors of a public endpoint are
    /// served anyway, and do not wait for a name server.
    pub(super) async fn check(
        &self,
        path: &str,
        by: Option<&Connection>,
        is_public: bool,
    ) -> Result<Standing, PublicError> {
        let by = by.ok_or_else(|| PublicError::new(Code::Internal, "the origin of the request is unknown"))?;
        if by.is_local() || is_open_to_private_hosts(path, by) {
            return Ok(Standing::Trusted);
        }
        let map = self.map().ok_or_else(bootstrapping)?;
        match (self.standing(by), by.origin().filter(|_| !is_public)) {
            (Standing::Trusted, _) => Ok(Standing::Trusted),
            (_, Some(origin)) if Box::pin(self.members.contains_after_lookup(origin)).await => Ok(Standing::Trusted),
            (Standing::Stranger, _) => Err(standing::refusal(&map.access, by)),
            (guest, _) => Ok(guest),
        }
    }

    /// During an upgrade, records the host of an anonymous call that has been admitted. A public address may be a scanner,
    /// and counts only if the call needs a permission.
    pub(super) fn note_served(&self, (path, needed): (&str, Need), by: &Connection) {
        let needs_trust =
            (by.is_near() || !matches!(needed, Need::Nobody | Need::Login)) && !is_open_to_private_hosts(path, by);
        if by.is_local() || !needs_trust || !self.map.borrow().as_deref().is_some_and(is_upgrading) {
            return;
        }
        match by.origin() {
            Some(origin) if origin.is_loopback() || self.members.contains(origin) => {}
            Some(origin) => self.proposed.note(origin),
            None => {
                static WARNED: std::sync::Once = std::sync::Once::new();
                let PublicError { message, help, .. } = standing::refusal(&Access::default(), by);
                WARNED.call_once(|| tracing::warn!("{message}, and would be rejected after the upgrade; {help}"));
            }
        }
    }

    /// Does what has to precede a call with this effect while the cluster is empty.
    pub(super) async fn prepare(&self, effect: Effect, standing: Standing) -> Result<(), PublicError> {
        let guest = if let Standing::Guest(host) = standing { Some(host) } else { None };
        if effect == Effect::None || guest.is_none() && effect != Effect::Stores {
            return Ok(());
        }
        let is_settled = |map: &ClusterMap| map.shards.is_formed() && !is_adopting(map);
        if guest.is_none() && self.map.borrow().as_deref().is_some_and(is_settled) {
            return Ok(());
        }
        Box::pin(self.adopt(effect, guest)).await
    }

    async fn adopt(&self, effect: Effect, guest: Option<IpAddr>) -> Result<(), PublicError> {
        let arrived = Instant::now();
        let mut attempts = self.adopting.lock().await;
        if let Some((_, error)) = attempts.failed.as_ref().filter(|(at, _)| *at > arrived) {
            return Err(error.clone());
        }
        let result = self.ask_leader(effect, guest, arrived, &mut attempts.fetched).await;
        if let Err(error) = &result
            && matches!(error.code, Code::NoQuorum | Code::ControlUnavailable)
        {
            attempts.failed = Some((Instant::now(), error.clone()));
        }
        result
    }

    async fn ask_leader(
        &self,
        effect: Effect,
        guest: Option<IpAddr>,
        arrived: Instant,
        fetched: &mut Option<Instant>,
    ) -> Result<(), PublicError> {
        // This node may not have heard that the cluster has formed, or that it has its first document.
        let needs_map = effect == Effect::Reads || !self.map().is_some_and(|map| map.shards.is_formed());
        if needs_map && fetched.is_none_or(|began| began <= arrived) {
            let began = Instant::now();
            match self.link.fetch_map().await {
                Ok(()) => *fetched = Some(began),
                Err(error) if guest.is_some() => return Err(error),
                Err(_) => {}
            }
        }
        let Some((map, hosts)) = self.map().and_then(|map| Some((map.clone(), map.access.hosts.clone()?))) else {
            return if guest.is_some() { Err(bootstrapping()) } else { Ok(()) };
        };
        let host = guest.filter(|host| !hosts.contains(*host));
        if let Some(host) = host.filter(|_| !hosts.is_adopting) {
            return Err(standing::refusal(&map.access, &Connection::plain((host, 0).into())));
        }
        let is_last = effect == Effect::Stores && hosts.is_adopting;
        if effect == Effect::Reads || host.is_none() && !is_last {
            return Ok(());
        }
        let change = AccessChange::Hosts(HostChange::Adopt { host, is_last });
        self.link.client().change_access(&change, "control").await.map_err(|error| match error.code {
            Code::ControlUnavailable => {
                let message = format!("the first write to a cluster needs the controllers, but {}", error.message);
                PublicError::new(Code::NoQuorum, message).help(error.help)
            }
            _ => error,
        })?;
        Ok(())
    }
}
