//! Restarts the control group from one controller when its majority is lost for good. `quorum_loss.rs` decides.
//!
//! ```text
//!  any controller ─► surveys all members ─┬─ another one is further ─► the caller asks that one
//!                                         └─ otherwise ─► replaces its state and its voters in one write ─► elects itself
//! ```
//!
//! Nothing changes before that write, and a survey after it finds the nodes abandoned, so the call can be repeated.

use super::client::{ControlClient, Timeouts, ask, decode_map};
use super::own_controller::OwnController;
use crate::controller::Controller;
use crate::limits::{CALL_TIMEOUT_MS, MESSAGE_BYTES_MAX, SURVEY_EVENTS_MAX, SURVEY_MS_MAX};
use crate::quorum_loss::{Answer, RESTORE_ELSEWHERE, Survey, Survivor, unconfirmed};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{
    AcceptDataLossRequest, AcceptDataLossResponse, RecoverQuorumRequest, RecoverQuorumResponse,
};
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{
    ControlAcceptDataLossRequest, ControlRecoverQuorumRequest, InventoryRequest, InventoryResponse, RequestContext,
    SurveyRequest, SurveyResponse,
};
use phoenixmldb_state::Recovered;
use phoenixmldb_types::{ClusterMap, Code, MapNode, NodeName, boxed};
use prost::Message;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const SURVEY_LIMIT: Duration = Duration::from_millis(SURVEY_MS_MAX);

fn internal(what: &str, error: &dyn std::fmt::Display) -> PublicError {
    PublicError::new(Code::Internal, format!("{what}: {error}")).help("see the logs of the controllers")
}

impl ControlClient {
    /// Restarts groups that have lost their majority for good.
    #[boxed]
    pub async fn accept_data_loss(&self, asked: &AcceptDataLossRequest) -> Result<AcceptDataLossResponse, PublicError> {
        let AcceptDataLossRequest { shards, oracle, removed_nodes, rebuilt_nodes } = asked.clone();
        let answer = ask!(
            self,
            accept_data_loss(ControlAcceptDataLossRequest { shards, oracle, removed_nodes, rebuilt_nodes }),
            Timeouts::RECOVERY
        );
        AcceptDataLossResponse::decode(answer?.response).map_err(|error| internal("reading a response", &error))
    }

    /// What the member at an address knows by itself. `None`: it does not respond.
    #[boxed]
    pub async fn survey(&self, address: &str) -> Option<SurveyResponse> {
        let (cluster_id, incarnation) = self.cluster();
        let mut member = self.stub(address).ok()?;
        let answer = self.limited(address, Box::pin(member.survey(SurveyRequest { cluster_id, incarnation })));
        Some(answer.await.ok()?.ok()?.into_inner())
    }

    /// Finds the controller that is to continue alone, and has it carry out the recovery.
    #[boxed]
    pub async fn recover_quorum(&self, asked: &RecoverQuorumRequest) -> Result<RecoverQuorumResponse, PublicError> {
        let RecoverQuorumRequest { lost_nodes, accept_data_loss } = asked.clone();
        let answer = ask!(
            self,
            recover_quorum(ControlRecoverQuorumRequest { lost_nodes, accept_data_loss }),
            Timeouts::RECOVERY
        );
        let answer = answer.map_err(|error| {
            if error.code != Code::ControlUnavailable {
                return error;
            }
            let message = format!("no controller responds ({})", error.message);
            PublicError::new(Code::Refused, message).help(RESTORE_ELSEWHERE)
        })?;
        RecoverQuorumResponse::decode(answer.response).map_err(|error| internal("reading a response", &error))
    }
}

impl OwnController {
    /// This node's answer to a survey. `stored` is the map on its disk.
    pub(crate) async fn describe(&self, stored: Option<&ClusterMap>) -> Result<SurveyResponse, PublicError> {
        let mut answer = SurveyResponse { raft_id: self.disk().0, ..SurveyResponse::default() };
        let mut applied_map = None;
        if let Some(controller) = self.get() {
            let confirmed = timeout(Duration::from_millis(CALL_TIMEOUT_MS), controller.group.quorum_barrier()).await;
            answer.leads_control = matches!(confirmed, Ok(Ok(_)));
            answer.has_lost_log = controller.group.has_lost_log();
            let state = controller.state.borrow().clone();
            let latest = crate::cluster_view::events(&state, 0, SURVEY_EVENTS_MAX);
            answer.events = latest.iter().map(|event| event.encode_to_vec().into()).collect();
            applied_map = state.map();
            answer.control_applied = applied_map.as_ref().map(|_| controller.group.applied());
        }
        if let Some(newest) = applied_map.iter().chain(stored).max_by_key(|map| map.version) {
            answer.map =
                serde_json::to_vec(newest).map_err(|error| internal("writing the cluster map", &error))?.into();
        }
        Ok(answer)
    }

    /// Errors: those of [`Survey::choose_controller`]; another controller is chosen, with its address; the loss has not
    /// been accepted.
    #[boxed]
    pub(crate) async fn recover_quorum(
        &self,
        controller: &Controller,
        lost: &[NodeName],
        is_accepted: bool,
    ) -> Result<RecoverQuorumResponse, PublicError> {
        let known = controller.state.borrow().map();
        let known = known.ok_or_else(|| PublicError::new(Code::NotLeader, "this controller has no state yet"))?;
        let survey = controller.survey(known).await;
        let lost = survey.disks_of(lost)?;
        if lost.is_subset(&survey.map.shards.abandoned) {
            return Ok(RecoverQuorumResponse::default());
        }
        let chosen = survey.choose_controller(&lost)?;
        if chosen.raft_id != self.disk() {
            let error = PublicError::new(Code::NotLeader, format!("{} has a newer state", chosen.name));
            return Err(error.with("leader_address", &chosen.peer_address));
        }
        survey.check_majority_is_lost(&controller.group.status())?;
        let recovery = survey.recovery(lost, chosen.raft_id, controller.now_ms());
        if !is_accepted {
            return Err(unconfirmed(&recovery, &chosen.name));
        }
        let known = controller.state.borrow().clone();
        let Recovered { state, renamed_containers } =
            recovery.applied_to(&known).map_err(|rule| internal("building the recovered state", &rule))?;
        self.restart_from(state).await.map_err(|fault| internal("restarting the control group", &fault))?;
        Ok(RecoverQuorumResponse {
            recovered: true,
            controller: chosen.name.to_string(),
            oracle: recovery.oracle.map(|replica| replica.node.to_string()).unwrap_or_default(),
            renamed_containers: renamed_containers.iter().map(ToString::to_string).collect(),
        })
    }
}

impl Controller {
    /// Asks the members of `map`, and those that newer maps add or move, until none is left.
    async fn survey(&self, mut map: ClusterMap) -> Survey {
        let mut answers = BTreeMap::new();
        let mut addresses = BTreeMap::new();
        loop {
            let is_unasked = |node: &&MapNode| addresses.get(&node.raft_id) != Some(&node.peer_address);
            let unasked: Vec<MapNode> = map.nodes.iter().filter(is_unasked).cloned().collect();
            if unasked.is_empty() {
                return Survey { map, answers };
            }
            let round = futures::future::join_all(unasked.iter().map(|node| self.survey_member(node))).await;
            for (node, (answer, known)) in unasked.into_iter().zip(round) {
                answers.insert(node.raft_id, answer);
                addresses.insert(node.raft_id, node.peer_address);
                if let Some(newer) = known.filter(|known| known.version > map.version) {
                    map = newer;
                }
            }
        }
    }

    pub(crate) async fn survey_member(&self, node: &MapNode) -> (Answer, Option<ClusterMap>) {
        let Ok(channel) = self.dialer.channel(&node.peer_address) else { return (Answer::Silent, None) };
        let cluster_id = self.membership.cluster_id.to_string();
        let incarnation = self.membership.incarnation.clone();
        let request = SurveyRequest { cluster_id: cluster_id.clone(), incarnation: incarnation.clone() };
        let mut control = ControlServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let described = match timeout(SURVEY_LIMIT, control.survey(request)).await {
            Ok(Ok(answer)) if answer.get_ref().raft_id == node.raft_id.0 => answer.into_inner(),
            // A process with an empty or another disk may have the address now.
            Ok(Ok(_) | Err(_)) | Err(_) => return (Answer::Silent, None),
        };
        if described.is_starting {
            return (Answer::Failed("it is still starting".to_owned()), None);
        }
        let map = match (!described.map.is_empty()).then(|| decode_map(&described.map)).transpose() {
            Ok(map) => map,
            Err(error) => return (Answer::Failed(error.message), None),
        };
        let mut inventory = InventoryResponse::default();
        if node.data {
            let context =
                RequestContext { cluster_id, incarnation, from: self.own.to_string(), remaining_ms: SURVEY_MS_MAX };
            let mut shards = ShardServiceClient::new(channel);
            match timeout(SURVEY_LIMIT, shards.get_inventory(InventoryRequest { context: Some(context) })).await {
                Ok(Ok(answer)) => inventory = answer.into_inner(),
                Ok(Err(status)) => return (Answer::Failed(PublicError::from(&status).message), map),
                Err(_) => return (Answer::Failed("it did not list its replicas in time".to_owned()), map),
            }
        }
        let SurveyResponse { control_applied, leads_control, .. } = described;
        (Answer::Given(Survivor { control_applied, leads_control, inventory }), map)
    }
}
