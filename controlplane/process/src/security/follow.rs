//! Keeps the certificate of a node up to date: follows the cluster map, asks a controller for a certificate, and for another
//! one long before it ends. On a controller also the authorities.

use super::node_security::NodeSecurity;
use super::signer::{Signer, hosts};
use crate::forming::greeting_state::GreetingState;
use crate::limits::{CERTIFICATE_CLOCK_SLACK_MS, CERTIFICATE_LOOK_MS, CERTIFICATE_RENEW_MS, CERTIFICATE_RETRY_MS};
use crate::readiness::Readiness;
use phoenixmldb_controller::link::{ControlClient, Link};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::CertifyResponse;
use phoenixmldb_raft::ClusterClock;
use phoenixmldb_raft::encryption::{generation, plain_peers, review};
use phoenixmldb_raft::peer_connection::encrypt_the_rest;
use phoenixmldb_tls::{CERTIFICATE_MS, Certificate, Pair, new_key};
use phoenixmldb_types::clock::{Clock, offset_ms};
use phoenixmldb_types::{ClusterMap, Code, NodeName, RaftId, SecurityLevel};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Clone)]
pub(crate) struct Follower {
    pub(crate) own: (NodeName, RaftId),
    /// The additional names for the node's certificate.
    pub(crate) names: Vec<String>,
    pub(crate) security: Arc<NodeSecurity>,
    pub(crate) signer: Signer,
    pub(crate) link: Link,
    /// Calls the controllers without TLS.
    pub(crate) plain_client: Arc<ControlClient>,
    pub(crate) readiness: Readiness,
    pub(crate) greeting: GreetingState,
    pub(crate) clock: Arc<ClusterClock>,
}

/// A new certificate and its key, both in PEM form and parsed.
struct Issued {
    certificate: String,
    key: String,
    pair: Pair,
    /// The CA certificates that came with it.
    authorities: Vec<String>,
}

fn fault(error: &dyn std::fmt::Display) -> PublicError {
    PublicError::new(Code::Internal, format!("the certificate of this node: {error}"))
}

/// Connections open at any time, also just after a step has found all of them encrypted.
async fn until_a_peer_is_plain() {
    loop {
        tokio::time::sleep(Duration::from_millis(CERTIFICATE_RETRY_MS)).await;
        if plain_peers() > 0 {
            return;
        }
    }
}

/// Whether a certificate has to be replaced. An unconfirmed clock may be the one that is wrong, so it only replaces a
/// certificate that has expired: with that one, the node may never reach the others.
fn is_due(certificate: &Certificate, now_ms: u64, is_confirmed: bool) -> bool {
    if !is_confirmed {
        return certificate.ends_ms <= now_ms;
    }
    let regular_ends_ms = now_ms + CERTIFICATE_RENEW_MS..=now_ms + CERTIFICATE_MS + CERTIFICATE_CLOCK_SLACK_MS;
    certificate.begins_ms > now_ms || !regular_ends_ms.contains(&certificate.ends_ms)
}

impl Follower {
    /// Changes when the clock is confirmed or jumps.
    fn confirmed_offset_ms(&self) -> Option<i64> {
        self.clock.confirmed_ms().map(|now_ms| offset_ms(now_ms, self.clock.monotonic()))
    }

    async fn until_the_clock_changes(&self, before: Option<i64>) {
        loop {
            tokio::time::sleep(Duration::from_millis(CERTIFICATE_RETRY_MS)).await;
            let differs = |now: i64| before.is_none_or(|before| before.abs_diff(now) > CERTIFICATE_LOOK_MS);
            if self.confirmed_offset_ms().is_some_and(differs) {
                return;
            }
        }
    }

    /// Goes on for as long as the process runs.
    pub(crate) async fn run(self, mut maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
        let mut logged = String::new();
        let mut needs_admission = self.security.needs_admission.subscribe();
        loop {
            review();
            let is_rejected = *needs_admission.borrow_and_update();
            let map = maps.borrow_and_update().clone();
            let clock_offset_ms = self.confirmed_offset_ms();
            let done = match &map {
                Some(map) if !is_rejected || !map.security.node_authorities.is_empty() => self.step(map).await,
                // Without a certificate of its own, the node gets no current map.
                _ if is_rejected || self.security.is_newcomer() => {
                    self.request(None).await.and_then(|new| self.install(new)).map(|()| true)
                }
                _ => Ok(true),
            };
            let pause_ms = match done {
                Ok(true) => CERTIFICATE_LOOK_MS,
                Ok(false) => CERTIFICATE_RETRY_MS,
                Err(error) if is_rejected && matches!(error.code, Code::TlsRequired | Code::Refused) => {
                    self.readiness.set_refused(format!("{}; {}", error.message, error.help));
                    CERTIFICATE_RETRY_MS
                }
                Err(error) => {
                    if error.message != logged {
                        tracing::warn!("the certificates of this node are incomplete: {}", error.message);
                        logged = error.message;
                    }
                    CERTIFICATE_RETRY_MS
                }
            };
            tokio::select! {
                // The sender lives as long as the process.
                _ = tokio::time::timeout(Duration::from_millis(pause_ms), maps.changed()) => {}
                _ = needs_admission.changed() => {}
                () = until_a_peer_is_plain() => {}
                () = self.until_the_clock_changes(clock_offset_ms) => {}
            }
        }
    }

    /// Brings everything up to date with a map. Returns whether nothing is missing.
    async fn step(&self, map: &ClusterMap) -> Result<bool, PublicError> {
        self.security.follow(map).map_err(|error| fault(&error))?;
        if map.security.node_authorities.is_empty() {
            return Ok(true);
        }
        self.security.folder.write_certificates(&map.security.node_authorities).map_err(|error| fault(&error))?;
        let confirmed_ms = self.clock.confirmed_ms();
        let now_ms = confirmed_ms.unwrap_or_else(|| self.clock.wall_ms());
        let own = map.nodes.iter().find(|node| node.raft_id == self.own.1);
        let wanted = own.map(|own| hosts(own, &self.names, &map.security.chain));
        let is_due = self.security.certificate(map).is_none_or(|own| is_due(&own, now_ms, confirmed_ms.is_some()));
        if is_due || wanted.is_some_and(|wanted| !self.security.has_hosts(&wanted)) {
            let issued = self.request(Some(map)).await?;
            // The control leader may notice a jump of the clocks a moment later than this node.
            let Certificate { begins_ms, ends_ms, .. } = *issued.pair.certificate();
            if confirmed_ms.is_some() && !(begins_ms..ends_ms).contains(&now_ms) {
                return Err(fault(&"the control leader issued one that is not valid now; check its clock"));
            }
            self.install(issued)?;
        }
        let others = map.nodes.iter().map(|node| node.peer_address.clone()).collect();
        encrypt_the_rest(&others).await;
        let is_encrypted = plain_peers() == 0;
        let votes = map.nodes.iter().any(|node| node.raft_id == self.own.1 && node.controller);
        // The authorities exist a moment before the level rises, and only an encrypted connection can carry them.
        if votes && map.security.level >= SecurityLevel::Tls && !self.signer.is_ready(&map.security) {
            let connections = generation();
            match self.link.client().share_authorities().await {
                Ok(shared) => self.signer.take(&shared, &map.security)?,
                // The controllers get their certificates at about the same time, so this call may have been the first to
                // find that the leader has none yet. If it has one by now, the generation has changed.
                Err(error) if is_due || plain_peers() > 0 || matches!(connections.has_changed(), Ok(true)) => {
                    tracing::debug!(%error, "no controller has shared the certificate authorities yet");
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(is_encrypted)
    }

    /// Gets a certificate for a new key. A controller signs its own one: so a cluster whose certificates have all ended while it
    /// was off comes back, although no node would answer another.
    async fn request(&self, map: Option<&ClusterMap>) -> Result<Issued, PublicError> {
        let (key, public) = new_key().map_err(|error| fault(&error))?;
        let (name, raft_id) = &self.own;
        let signing = map.filter(|map| self.signer.is_ready(&map.security));
        let own = signing.and_then(|map| Some((map, map.nodes.iter().find(|node| node.raft_id == *raft_id)?)));
        let CertifyResponse { certificate, authorities } = match own {
            Some((map, own)) => {
                let cluster = (&map.cluster_id, &map.security);
                let certificate = self.signer.sign(cluster, own, &self.names, &public, self.clock.wall_ms())?;
                CertifyResponse { certificate, authorities: Vec::new() }
            }
            None => {
                // The signer asks for it at the address of this node.
                self.greeting.want_certificate(&public);
                let answer = self.link.client().certify(name, *raft_id, &self.names, &public).await;
                let is_locked_out = answer.is_err() && self.security.has_expired(self.clock.wall_ms());
                match map.filter(|map| is_locked_out && map.security.admits_named_nodes) {
                    Some(map) => {
                        self.plain_client.update(map);
                        self.plain_client.certify(name, *raft_id, &self.names, &public).await?
                    }
                    None => answer?,
                }
            }
        };
        let pair = Pair::from_text(&certificate, &key).map_err(|error| fault(&error))?;
        Ok(Issued { certificate, key, pair, authorities })
    }

    fn install(&self, issued: Issued) -> Result<(), PublicError> {
        // Written first, because after a restart the certificate is of no use without them.
        let trusted = Some(self.security.authorities()).filter(|known| !known.is_empty()).unwrap_or(issued.authorities);
        self.security.folder.write_certificates(&trusted).map_err(|error| fault(&error))?;
        self.security.folder.write_own(&issued.certificate, &issued.key).map_err(|error| fault(&error))?;
        self.security.use_own(issued.pair, trusted).map_err(|error| fault(&error))?;
        tracing::info!("this node has a new certificate");
        self.link.report_now();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;
    const NOW_MS: u64 = 20_000 * DAY_MS;

    fn issued(days_from_now: i64, backdating_ms: u64) -> Certificate {
        let at_ms = NOW_MS.saturating_add_signed(days_from_now * 86_400_000);
        Certificate {
            subject: None,
            begins_ms: at_ms - backdating_ms,
            ends_ms: at_ms + CERTIFICATE_MS,
            hosts: Vec::new(),
            user_since_ms: None,
        }
    }

    #[test]
    fn wrong_dates_are_replaced_once_the_clock_is_confirmed() {
        let ahead = Certificate { begins_ms: NOW_MS + 7 * 3_600_000, ..issued(0, 0) };
        let cases = [
            ("new", issued(0, CERTIFICATE_MS), false, false),
            ("older than a month", issued(-31, CERTIFICATE_MS), false, true),
            ("expired", issued(-400, CERTIFICATE_MS), true, true),
            ("not yet valid", issued(730, CERTIFICATE_MS), false, true),
            ("valid for too long", issued(100, CERTIFICATE_MS), false, true),
            ("valid only in a few hours", ahead, false, true),
        ];
        for (what, certificate, unconfirmed, confirmed) in cases {
            assert_eq!(is_due(&certificate, NOW_MS, false), unconfirmed, "{what}");
            assert_eq!(is_due(&certificate, NOW_MS, true), confirmed, "{what}");
        }
    }
}
