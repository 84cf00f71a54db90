//! Calls the other cluster, on the client port of any of its data nodes.

use crate::limits::{MESSAGE_BYTES_MAX, SITE_ADDRESS_REST_MS, SITE_CALL_MS_MAX, SITE_CHANNELS_MAX};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::SiteRequest;
use phoenixmldb_proto::v1::standby_service_client::StandbyServiceClient;
use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_types::site::Remote;
use phoenixmldb_types::{ClusterMap, Code};
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tonic::{Request, Status};
use tonic_types::StatusExt;

/// Makes an encrypted channel to an address. It trusts these CA certificates, or the system's if there are none.
pub(crate) type SiteDialer = Box<dyn Fn(&str, &[String]) -> Result<PeerChannel, String> + Send + Sync>;

#[derive(Default)]
pub(crate) struct Sites {
    pub(crate) dial: OnceLock<SiteDialer>,
    channels: Mutex<BTreeMap<String, Known>>,
}

struct Known {
    authorities: Vec<String>,
    channel: PeerChannel,
    failed_at: Option<Instant>,
}

impl Sites {
    fn channel(&self, address: &str, remote: &Remote) -> Result<PeerChannel, String> {
        let given = Some(&remote.ca).filter(|ca| !ca.is_empty());
        let mut authorities = Vec::from_iter(given.into_iter().chain(&remote.authorities).cloned());
        let mut channels = self.channels.lock();
        // Without a given CA, the certificate is from a public one or from the cluster's own. They are tried in turn, because
        // host names are checked only for the former.
        let trusts_system = |known: &Known| known.authorities.is_empty() == known.failed_at.is_none();
        if given.is_none() && channels.get(address).is_none_or(trusts_system) {
            authorities.clear();
        }
        if let Some(known) = channels.get(address).filter(|known| known.authorities == authorities) {
            return Ok(known.channel.clone());
        }
        let channel = self.dial.get().ok_or("the node is starting")?(address, &authorities)?;
        if channels.len() >= SITE_CHANNELS_MAX {
            channels.clear();
        }
        channels.insert(address.to_owned(), Known { authorities, channel: channel.clone(), failed_at: None });
        Ok(channel)
    }

    /// The given addresses come first, beginning with one that `spread` chooses. Those that have just failed come last.
    fn addresses<'a>(&self, remote: &'a Remote, spread: usize) -> Vec<&'a String> {
        let mut all = Vec::from_iter(&remote.addresses);
        all.rotate_left(spread % remote.addresses.len().max(1));
        all.extend(remote.advertised.iter().filter(|address| !remote.addresses.contains(address)));
        let (channels, rest) = (self.channels.lock(), Duration::from_millis(SITE_ADDRESS_REST_MS));
        all.sort_by_key(|address| channels.get(*address).and_then(|it| it.failed_at).filter(|at| at.elapsed() < rest));
        all
    }

    pub(super) async fn call(
        &self,
        map: &ClusterMap,
        remote: &Remote,
        body: Vec<u8>,
        shard: Option<u32>,
    ) -> Result<Vec<u8>, PublicError> {
        let (incarnation, caller) = (remote.incarnation.clone(), map.incarnation.clone());
        let message = SiteRequest { incarnation, caller, generation: map.generation, body: body.into() };
        let (mut tried, limit) = (Vec::new(), Duration::from_millis(SITE_CALL_MS_MAX));
        for address in self.addresses(remote, shard.unwrap_or(0) as usize) {
            let mut request = Request::new(message.clone());
            request.set_timeout(limit);
            if !remote.key.0.is_empty() {
                let invalid = |_| PublicError::new(Code::InvalidArgument, "the API key contains invalid characters");
                request
                    .metadata_mut()
                    .insert("authorization", format!("Bearer {}", remote.key.0).parse().map_err(invalid)?);
            }
            let channel = self.channel(address, remote).map_err(|why| PublicError::new(Code::InvalidArgument, why))?;
            let mut client = StandbyServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let call = async {
                if shard.is_some() { client.export_versions(request).await } else { client.call_primary(request).await }
            };
            let why = match timeout(limit, call).await {
                Ok(Ok(response)) => return Ok(response.into_inner().body.into()),
                Ok(Err(status)) => why_elsewhere(&status)?,
                Err(_) => format!("no response within {} s", limit.as_secs()),
            };
            self.channels.lock().entry(address.clone()).and_modify(|known| known.failed_at = Some(Instant::now()));
            tried.push(format!("{address}: {why}"));
        }
        let help = "check the addresses, and name the other cluster's ca.crt with --primary-ca";
        let message = format!("the other cluster cannot be reached: {}", tried.join("; "));
        Err(PublicError::new(Code::NoQuorum, message).help(help))
    }
}

/// Why another address may do better. Error: the cluster has answered.
fn why_elsewhere(status: &Status) -> Result<String, PublicError> {
    let error = PublicError::from(status);
    let is_ours = status.get_details_error_info().is_some();
    if status.code() == tonic::Code::Unimplemented && status.source().is_none() {
        let message = "the other cluster runs a release without standbys";
        return Err(PublicError::new(Code::Unsupported, message).help("upgrade it to the release of this cluster"));
    }
    match error.code {
        _ if !is_ours => {
            let causes = std::iter::successors(status.source(), |cause| (*cause).source());
            Ok(causes.last().map_or(error.message, ToString::to_string))
        }
        Code::NotLeader
        | Code::NoQuorum
        | Code::ControlUnavailable
        | Code::Forming
        | Code::NotInitialised
        | Code::ShuttingDown
        | Code::WrongCluster => Ok(error.message),
        _ => Err(error),
    }
}
