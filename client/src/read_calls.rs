//! Runs a read at the consistency that its caller has asked for.

use crate::fallback::Fallback;
use crate::history::Effect;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::v1::Consistency;

impl Client {
    /// Like [`Client::run_preferring`], for a read. `call` gets the consistency to send, which is never unspecified:
    /// a node of 0.6.0 would then fall back by itself.
    pub(crate) async fn run_read<T, F, Fut>(
        &self,
        preferred: Option<&str>,
        consistency: Consistency,
        call: F,
    ) -> Result<(T, String), ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel, Consistency) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, tonic::Status>> + Send,
    {
        let fallback = Fallback::default();
        let send = |channel| {
            let is_stale = consistency == Consistency::Stale || fallback.has_begun();
            call(channel, if is_stale { Consistency::Stale } else { Consistency::Strong })
        };
        let allowed = (consistency == Consistency::Unspecified).then_some(&fallback);
        let ended = self.attempt_erased(preferred, Effect::None, allowed, send).await;
        ended.map_err(|failure| fallback.reported(failure))
    }
}
