//! `StandbyService`: the commands of operators, and the calls of the other cluster.

use super::wire::invalid;
use crate::error::status;
use crate::replicas::Replicas;
use crate::standby::follow::{Consent, Plan, plan};
use phoenixmldb_coordinator::Coordinator;
use phoenixmldb_proto::v1::standby_service_server::StandbyService;
use phoenixmldb_proto::v1::{
    FollowPrimaryRequest, FollowPrimaryResponse, PromoteStandbyRequest, PromoteStandbyResponse, RemoveStandbyRequest,
    RemoveStandbyResponse, SiteRequest, SiteResponse, SwitchOverRequest, SwitchOverResponse,
};
use phoenixmldb_proto::{PublicError, deadline};
use phoenixmldb_shard::standby::ExportRequest;
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::site::{
    REMOTE_ADDRESSES_MAX, REMOTE_BYTES_MAX, RETAIN_MS, RETAIN_MS_DEFAULT, Remote, Successor,
};
use phoenixmldb_types::site_calls::{Follow, PeerCall, PeerRequest, SiteChange};
use phoenixmldb_types::{ClusterMap, Code, ControlRequest, ControlResponse, Feature};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct StandbyRpc {
    pub(crate) coordinator: Coordinator,
    pub(crate) replicas: Arc<Replicas>,
}

fn refused(why: impl Into<String>, help: &str) -> Status {
    PublicError::new(Code::Refused, why).help(help).into()
}

/// An error of the other cluster must not look like one of this cluster, or the client would log in again or go elsewhere.
fn of_other_cluster(error: PublicError) -> Status {
    match error.code {
        Code::Unauthenticated | Code::PermissionDenied => refused(
            format!("the primary does not accept the standby: {}", error.message),
            "pass --key-file with an API key whose role grants replicate; if the primary has no users, \
             add the hosts of the standby there with: phoenixmldb-cluster allow",
        ),
        _ => refused(error.message, &error.help),
    }
}

fn check_addresses(field: &str, addresses: &[String]) -> Result<(), Status> {
    let is_valid = |address: &&String| {
        let parsed = address.parse::<axum::http::uri::Authority>();
        parsed.is_ok_and(|parsed| parsed.port().is_some() && !parsed.host().is_empty() && !address.contains('@'))
    };
    match addresses.iter().find(|address| !is_valid(address)) {
        _ if addresses.len() > REMOTE_ADDRESSES_MAX => {
            Err(invalid(field, format!("exceeds the limit of {REMOTE_ADDRESSES_MAX}")))
        }
        Some(address) => Err(invalid(field, format!("{address:?} is not host:port"))),
        None => Ok(()),
    }
}

impl StandbyRpc {
    async fn newest_map(&self) -> Result<Arc<ClusterMap>, Status> {
        self.coordinator.control().refresh().await.map_err(status)?;
        self.coordinator.require(Feature::Standby).map_err(status)?;
        self.coordinator.router().map().map_err(status)
    }

    async fn change(&self, map: &ClusterMap, change: SiteChange) -> Result<(), Status> {
        self.coordinator
            .control()
            .call(ControlRequest::ChangeSite(map.site.era, change))
            .await
            .map(drop)
            .map_err(status)
    }

    /// Error: the call is meant for another cluster, or comes from an earlier release.
    fn map_for(&self, request: &SiteRequest) -> Result<Arc<ClusterMap>, Status> {
        let map = self.coordinator.router().map().map_err(status)?;
        if !request.incarnation.is_empty() && request.incarnation != map.incarnation {
            return Err(PublicError::new(Code::WrongCluster, "another cluster answers at this address").into());
        }
        if request.generation < map.generation {
            let error = PublicError::new(Code::Unsupported, "the other cluster runs a newer release");
            return Err(error.help("upgrade the standby before its primary, and finalize the upgrade").into());
        }
        Ok(map)
    }
}

#[phoenixmldb_types::boxed]
impl StandbyService for StandbyRpc {
    async fn follow_primary(
        &self,
        request: Request<FollowPrimaryRequest>,
    ) -> Result<Response<FollowPrimaryResponse>, Status> {
        let FollowPrimaryRequest { addresses, ca, key, retain_ms, own_addresses, start_again, saved } =
            request.into_inner();
        check_addresses("addresses", &addresses)?;
        check_addresses("own_addresses", &own_addresses)?;
        let map = self.newest_map().await?;
        let known = map.site.standby.as_ref();
        let retain_ms = retain_ms.or(known.map(|standby| standby.retain_ms)).unwrap_or(RETAIN_MS_DEFAULT);
        if !RETAIN_MS.contains(&retain_ms) {
            return Err(invalid("retain_ms", "must be from 10 seconds to 7 days"));
        }
        let mut given = Remote { addresses, ca, key: Hidden(key), ..Remote::default() };
        // The stored key goes only to a cluster that the stored CA vouches for.
        if let Some(known) = known.map(|it| &it.primary).filter(|known| given.ca.is_empty() || given.ca == known.ca) {
            (given.ca, given.authorities) = (known.ca.clone(), known.authorities.clone());
            given.key = if given.key.0.is_empty() { known.key.clone() } else { given.key };
        }
        let own_addresses =
            known.filter(|_| own_addresses.is_empty()).map_or(own_addresses, |it| it.own_addresses.clone());
        if given.addresses.is_empty() || !given.is_bounded() {
            return Err(invalid(
                "addresses",
                format!("name at least one, in at most {REMOTE_BYTES_MAX} bytes with the CA"),
            ));
        }
        let inspected =
            self.replicas.call_site(&map, &given, &own_addresses, PeerCall::Inspect).await.map_err(of_other_cluster)?;
        let other =
            inspected.definitions.clone().ok_or_else(|| Status::internal("the primary has sent no definitions"))?;
        let primary = Remote { addresses: given.addresses, ca: given.ca, key: given.key, ..other.primary.clone() };
        let mut response = FollowPrimaryResponse { primary_cluster: primary.cluster_id.clone(), ..Default::default() };
        let change = match plan(&map, &inspected, &other, Consent { starts_again: start_again, has_saved: saved })? {
            Plan::Reconnect => {
                if known.is_some_and(|standby| standby.retain_ms != retain_ms) {
                    let attach = PeerCall::Attach { retain_ms, is_failback: true };
                    self.replicas.call_site(&map, &primary, &own_addresses, attach).await.map_err(of_other_cluster)?;
                }
                SiteChange::Reconnect(Box::new(primary), own_addresses, retain_ms)
            }
            Plan::Save(common) => {
                response.must_save = true;
                SiteChange::Depose(Box::new(Successor { remote: primary, takeovers: inspected.takeovers, common }))
            }
            Plan::Follow(origin) => {
                response.kept_containers = u32::try_from(origin.kept.len()).unwrap_or(u32::MAX);
                let attach = PeerCall::Attach { retain_ms, is_failback: !origin.kept.is_empty() };
                self.replicas.call_site(&map, &primary, &own_addresses, attach).await.map_err(of_other_cluster)?;
                let takeovers = inspected.takeovers;
                SiteChange::Follow(Box::new(Follow {
                    primary,
                    own_addresses,
                    retain_ms,
                    origin,
                    takeovers,
                    definitions: other,
                }))
            }
        };
        self.change(&map, change).await.map(|()| Response::new(response))
    }

    async fn switch_over(&self, _: Request<SwitchOverRequest>) -> Result<Response<SwitchOverResponse>, Status> {
        let map = self.newest_map().await?;
        match &map.site.standby {
            None => self.change(&map, SiteChange::Switch).await?,
            Some(standby) if standby.safe_time.is_none() => {
                return Err(refused(
                    "the standby has not finished its first copy",
                    "phoenixmldb-cluster standby status",
                ));
            }
            Some(standby) => {
                let asked =
                    self.replicas.call_site(&map, &standby.primary, &standby.own_addresses, PeerCall::Switch).await;
                asked.map_err(|error| match error.code {
                    Code::NoQuorum => {
                        refused(error.message, "if the primary is lost, run: phoenixmldb-cluster standby promote")
                    }
                    _ => of_other_cluster(error),
                })?;
            }
        }
        Ok(Response::new(SwitchOverResponse {}))
    }

    async fn promote_standby(
        &self,
        request: Request<PromoteStandbyRequest>,
    ) -> Result<Response<PromoteStandbyResponse>, Status> {
        if !request.get_ref().accept_data_loss {
            let why = "a promotion loses the commits that the standby has not received";
            return Err(refused(why, "set accept_data_loss; while the primary runs, a switchover loses nothing"));
        }
        self.change(&*self.newest_map().await?, SiteChange::Promote).await?;
        let map = self.newest_map().await?;
        let at = map.site.standby.as_ref().and_then(|it| it.safe_time).or(map.site.hold.as_ref().map(|hold| hold.from));
        Ok(Response::new(PromoteStandbyResponse { timestamp: at.unwrap_or_default().0 }))
    }

    async fn remove_standby(
        &self,
        _: Request<RemoveStandbyRequest>,
    ) -> Result<Response<RemoveStandbyResponse>, Status> {
        self.change(&*self.newest_map().await?, SiteChange::Remove)
            .await
            .map(|()| Response::new(RemoveStandbyResponse {}))
    }

    async fn call_primary(&self, request: Request<SiteRequest>) -> Result<Response<SiteResponse>, Status> {
        self.map_for(request.get_ref())?;
        let call: PeerRequest =
            serde_json::from_slice(&request.get_ref().body).map_err(|error| invalid("body", error))?;
        if !call.is_bounded() {
            return Err(invalid("body", "is larger than any standby sends"));
        }
        let answer = self.coordinator.control().call(ControlRequest::Peer(Box::new(call))).await.map_err(status)?;
        let ControlResponse::Checkpoint(checkpoint) = answer else {
            return Err(Status::internal("no checkpoint was taken"));
        };
        let body = serde_json::to_vec(&checkpoint).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(SiteResponse { body: body.into() }))
    }

    async fn export_versions(&self, request: Request<SiteRequest>) -> Result<Response<SiteResponse>, Status> {
        let map = self.map_for(request.get_ref())?;
        if map.site.hold.as_ref().is_none_or(|hold| hold.standby.incarnation != request.get_ref().caller) {
            return Err(PublicError::new(Code::NotLeader, "this node does not know the caller as its standby").into());
        }
        let wanted = ExportRequest::from_bytes(&request.get_ref().body).map_err(|error| invalid("body", error))?;
        let body = self.coordinator.export_to_standby(wanted, deadline::limit(&request)).await.map_err(status)?;
        Ok(Response::new(SiteResponse { body: body.into() }))
    }
}
