//! The control leader calls the addresses of silent members, to find nodes that were started on an empty disk.
//!
//! `phoenixmldb_controller::absentees` decides whom to call, and `forming/recall.rs` is the receiving end.

use crate::limits::RECALL_INTERVAL_MS;
use phoenixmldb_controller::Controller;
use phoenixmldb_controller::absentees::Recall;
use phoenixmldb_controller::limits::CALL_TIMEOUT_MS;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::{RecallRequest, RecallResponse};
use phoenixmldb_raft::peer_connection::connect_lazily;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Recalls silent members whenever this node leads the control group. Never returns.
pub(super) async fn recall_absentees(controller: Arc<Controller>) {
    loop {
        let recalls = controller.recalls();
        let answers = futures::future::join_all(recalls.iter().map(send)).await;
        for (recall, answer) in recalls.iter().zip(answers) {
            controller.record_recall(&recall.node, answer.unwrap_or_default());
        }
        tokio::time::sleep(Duration::from_millis(RECALL_INTERVAL_MS)).await;
    }
}

/// Returns `None` if nothing answers at the address, or a release that does not know the call.
async fn send(recall: &Recall) -> Option<RecallResponse> {
    let endpoint = Endpoint::from_shared(format!("http://{}", recall.address)).ok()?;
    // A node that has lost its disk has lost its certificate too, so a cluster that requires TLS can reach it only
    // without. Such a call carries nothing that a greeting does not tell any caller, and it admits nobody.
    let channel = if recall.request.needs_token { endpoint.connect_lazy() } else { connect_lazily(&endpoint) };
    call(channel, recall.request.clone()).await
}

async fn call(channel: Channel, request: RecallRequest) -> Option<RecallResponse> {
    let mut client = ControlServiceClient::new(channel);
    let answer = tokio::time::timeout(Duration::from_millis(CALL_TIMEOUT_MS), client.recall(request)).await;
    Some(answer.ok()?.ok()?.into_inner())
}
