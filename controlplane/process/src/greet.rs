//! Sends one greeting to another node.

use phoenixmldb_controller::limits::CALL_TIMEOUT_MS;
use phoenixmldb_controller::link::unavailable;
use phoenixmldb_controller::peers::{Dialer, TcpDialer, within};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::Greeting;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_raft::dialer::DialError;
use phoenixmldb_types::Code;
use std::time::Duration;

/// A greeting without an answer.
#[derive(Clone, Debug)]
pub(crate) struct Unanswered {
    /// Something accepts connections at the address, and refuses the greeting or does not answer.
    pub is_reachable: bool,
    pub error: PublicError,
}

/// Greets an address once.
pub(crate) async fn hello(address: &str, greeting: Greeting) -> Result<Greeting, Unanswered> {
    hello_with(&TcpDialer::default(), address, greeting).await
}

/// Greets an address once, over a connection from `dialer`.
pub(crate) async fn hello_with(dialer: &dyn Dialer, address: &str, greeting: Greeting) -> Result<Greeting, Unanswered> {
    hello_within(dialer, address, greeting, CALL_TIMEOUT_MS).await
}

/// The same with another time limit. The distance to the address is added to it.
pub(crate) async fn hello_within(
    dialer: &dyn Dialer,
    address: &str,
    greeting: Greeting,
    limit_ms: u64,
) -> Result<Greeting, Unanswered> {
    let channel = dialer.channel(address).map_err(|error| Unanswered { is_reachable: false, error })?;
    let mut client = ControlServiceClient::new(channel);
    match within(dialer, address, Duration::from_millis(limit_ms), Box::pin(client.hello(greeting))).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => {
            let error = distrusted(address, &status).unwrap_or_else(|| PublicError::from(&status));
            Err(Unanswered { is_reachable: !never_sent(&status), error })
        }
        Err(limit) => {
            let error = unavailable(format!("no response within {} ms", limit.as_millis()));
            Err(Unanswered { is_reachable: true, error })
        }
    }
}

/// Greets the addresses concurrently, and returns the answers in the same order.
pub(crate) async fn hello_each(
    addresses: impl IntoIterator<Item = &String>,
    greeting: &Greeting,
) -> Vec<Result<Greeting, Unanswered>> {
    futures::future::join_all(addresses.into_iter().map(|address| hello(address, greeting.clone()))).await
}

/// The error of a call that was never sent, because the certificate at this address is not one of this cluster.
fn distrusted(address: &str, status: &tonic::Status) -> Option<PublicError> {
    let mut causes = std::iter::successors(std::error::Error::source(status), |error| (*error).source());
    let why = &causes.find_map(|cause| cause.downcast_ref::<DialError>()).filter(|error| error.is_distrusted)?.reason;
    let help = "check the address, and that any join token was issued by that cluster";
    Some(PublicError::new(Code::TlsRequired, format!("{address}: {why}")).help(help))
}
