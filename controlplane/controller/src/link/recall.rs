//! The control leader calls the addresses of silent members, to find nodes that were started on an empty disk.
//!
//! [`crate::absentees`] decides whom to call, and `forming/recall.rs` in the process is the receiving end.

use crate::absentees::Recall;
use crate::controller::Controller;
use crate::limits::{CALL_TIMEOUT_MS, RECALL_INTERVAL_MS};
use crate::peers::{Dialer, PeerChannel, within};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::RecallResponse;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_types::Code;
use std::time::Duration;

/// Recalls silent members whenever this node leads the control group. Never returns.
pub(super) async fn recall_absentees(controller: &Controller) {
    loop {
        let recalls = controller.recalls();
        let answers = futures::future::join_all(recalls.iter().map(|recall| send(&*controller.dialer, recall))).await;
        for (recall, answer) in recalls.iter().zip(answers) {
            controller.record_recall(&recall.node, answer.unwrap_or_default());
        }
        controller.ticker.tick(RECALL_INTERVAL_MS).await;
    }
}

/// Returns `None` if nothing answers at the address.
async fn send(dialer: &dyn Dialer, recall: &Recall) -> Option<RecallResponse> {
    // A node that has lost its disk has lost its certificate too, so it can be reached only without TLS. Such a call
    // carries nothing that a greeting does not tell any caller, and it admits nobody.
    let call =
        |channel: PeerChannel| async move { ControlServiceClient::new(channel).recall(recall.request.clone()).await };
    let calls = async {
        match call(dialer.plain_channel(&recall.address).ok()?).await {
            // The node still has its certificate, and can say why it is silent.
            Err(status) if PublicError::from(&status).code == Code::TlsRequired => {
                call(dialer.channel(&recall.address).ok()?).await.ok()
            }
            answer => answer.ok(),
        }
    };
    let answer = within(dialer, &recall.address, Duration::from_millis(CALL_TIMEOUT_MS), Box::pin(calls)).await;
    Some(answer.ok()??.into_inner())
}
