//! Keeps the certificate of a node up to date: follows the cluster map, asks a controller for a certificate, and for another
//! one long before it ends. On a controller also the authorities.

use super::node_security::NodeSecurity;
use super::signer::{Signer, hosts};
use crate::control_plane::client::ControlClient;
use crate::forming::greeting_state::GreetingState;
use crate::limits::{CERTIFICATE_LOOK_MS, CERTIFICATE_RENEW_MS, CERTIFICATE_RETRY_MS};
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::encryption::plain_peers;
use phoenixmldb_raft::peer_connection::encrypt_the_rest;
use phoenixmldb_tls::{Pair, new_key};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{ClusterMap, Code, NodeName, RaftId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

pub(crate) struct Follower {
    pub(crate) own: (NodeName, RaftId),
    /// The additional names for the node's certificate.
    pub(crate) names: Vec<String>,
    pub(crate) security: Arc<NodeSecurity>,
    pub(crate) signer: Signer,
    pub(crate) client: Arc<ControlClient>,
    pub(crate) greeting: GreetingState,
    pub(crate) clock: Arc<dyn Clock>,
}

/// A new certificate and its key, both in PEM form and parsed.
struct Issued {
    certificate: String,
    key: String,
    pair: Pair,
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

impl Follower {
    /// Goes on for as long as the process runs.
    pub(crate) async fn run(self, mut maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
        let mut logged = String::new();
        loop {
            let map = maps.borrow_and_update().clone();
            let done = match &map {
                Some(map) => self.step(map).await,
                // Without a certificate of its own, the node gets no map.
                None if self.security.is_newcomer() => {
                    self.request(None).await.and_then(|new| self.install(new)).map(|()| true)
                }
                None => Ok(true),
            };
            let pause_ms = match done {
                Ok(true) => CERTIFICATE_LOOK_MS,
                Ok(false) => CERTIFICATE_RETRY_MS,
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
                () = until_a_peer_is_plain() => {}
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
        let soon_ms = self.clock.wall_ms() + CERTIFICATE_RENEW_MS;
        let own = map.nodes.iter().find(|node| node.raft_id == self.own.1);
        let wanted = own.map(|own| hosts(own, &self.names, &map.security.chain));
        let is_due = self.security.certificate_ends_ms(map).is_none_or(|ends_ms| ends_ms < soon_ms);
        if is_due || wanted.is_some_and(|wanted| !self.security.has_hosts(&wanted)) {
            let issued = self.request(Some(map)).await?;
            // A control leader of an earlier release omits the additional names. Installing its certificate at every
            // attempt would reopen all connections to other nodes each time.
            if is_due || !self.security.has_hosts(&issued.pair.certificate().hosts) {
                self.install(issued)?;
            } else {
                tracing::warn!(
                    "the control leader issued a certificate without the names in --tls-name; upgrade the controllers"
                );
            }
        }
        let others = map.nodes.iter().map(|node| node.peer_address.clone()).collect();
        encrypt_the_rest(&others).await;
        let is_encrypted = plain_peers() == 0;
        let votes = map.nodes.iter().any(|node| node.raft_id == self.own.1 && node.controller);
        if votes && !self.signer.is_ready(&map.security) {
            match self.client.share_authorities().await {
                Ok(shared) => self.signer.take(&shared, &map.security)?,
                // The other controllers get their certificates at this moment.
                Err(error) if !is_encrypted => {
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
        let certificate = match own {
            Some((map, own)) => {
                self.signer.sign((&map.cluster_id, &map.security), own, &self.names, &public, self.clock.wall_ms())?
            }
            None => {
                // The signer asks for it at the address of this node.
                self.greeting.want_certificate(&public);
                self.client.certify(name, *raft_id, &self.names, &public).await?
            }
        };
        let pair = Pair::from_text(&certificate, &key).map_err(|error| fault(&error))?;
        Ok(Issued { certificate, key, pair })
    }

    fn install(&self, issued: Issued) -> Result<(), PublicError> {
        self.security.folder.write_own(&issued.certificate, &issued.key).map_err(|error| fault(&error))?;
        self.security.use_own(issued.pair).map_err(|error| fault(&error))?;
        tracing::info!("this node has a new certificate");
        Ok(())
    }
}
