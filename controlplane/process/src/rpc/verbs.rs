//! What operators ask for becomes an event: who, what, and what came of it.

use phoenixmldb_access::Call;
use phoenixmldb_controller::link::ControlClient;
use phoenixmldb_proto::{OPERATOR, PublicError};
use phoenixmldb_types::Code;
use std::future::Future;
use tonic::Request;

/// A call that changes the cluster.
pub(super) struct Verb {
    who: String,
    /// `who` has signed in.
    verified: bool,
    subject: String,
    text: String,
}

impl Verb {
    /// `subject` is what it is about, and `text` what an operator would type.
    pub(super) fn new<T>(request: &Request<T>, subject: &str, text: String) -> Self {
        let call = request.extensions().get::<Call>();
        if let Some(call) = call {
            call.note(&text);
        }
        let user = call.and_then(|call| call.caller.user.clone());
        let verified = user.is_some();
        let who = user.unwrap_or_else(|| {
            let who = request.metadata().get_bin(OPERATOR).and_then(|who| who.to_bytes().ok());
            who.map(|who| String::from_utf8_lossy(&who).into_owned()).unwrap_or_default()
        });
        Self { who, verified, subject: subject.to_owned(), text }
    }

    /// Carries it out, and records what came of it. While nobody leads the control group, nothing can be recorded.
    pub(super) async fn carry_out<T>(
        self,
        client: &ControlClient,
        call: impl Future<Output = Result<T, PublicError>>,
    ) -> Result<T, PublicError> {
        let done = call.await;
        let refusal = match &done {
            Ok(_) => "",
            Err(error) if matches!(error.code, Code::ControlUnavailable | Code::NotLeader) => return done,
            Err(error) => &error.message,
        };
        if let Err(error) = client.record_verb(&self.subject, &self.text, &self.who, self.verified, refusal).await {
            tracing::warn!(%error, "cannot record {} as an event", self.text);
        }
        done
    }
}
