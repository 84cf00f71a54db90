//! What a node knows about a request, apart from its message.
//!
//! The port, the gate and the HTTP API hand it over in the extensions of a request, because they share no crate that knows all of
//! its types.

use super::wire::invalid;
use phoenixmldb_access::{Call, EndpointCall};
use phoenixmldb_coordinator::{Coordinator, Replay};
use phoenixmldb_proto::{CONTAINER_ID, PublicError, deadline};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use phoenixmldb_types::{Code, Connection, ContainerId};
use phoenixmldb_xquery::web::Invocation;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Extensions, Request, Status};

#[derive(Clone)]
pub(super) struct RequestContext {
    /// Does only what the caller may do.
    pub(super) coordinator: Coordinator,
    /// How long the caller waits, if it has said so.
    pub(super) timeout: Option<Duration>,
    pub(super) client: Option<SocketAddr>,
    /// The rights of the endpoint that makes the call.
    pub(super) endpoint: Option<Arc<EndpointCall>>,
    /// The code of that endpoint, and its HTTP request.
    pub(super) invocation: Option<Arc<Invocation>>,
}

impl RequestContext {
    /// The context of a call that the gate has admitted.
    pub(super) fn new(
        coordinator: &Coordinator,
        extensions: &Extensions,
        timeout: Option<Duration>,
    ) -> Result<Self, Status> {
        let call = extensions.get().ok_or_else(|| {
            PublicError::new(Code::Internal, "the request was not authenticated")
                .help("please report this bug and include the node's log")
        })?;
        Ok(Self {
            coordinator: coordinator.for_call(call).with_idempotency_key(extensions.get().copied()),
            timeout,
            client: extensions.get().map(Connection::client),
            endpoint: extensions.get().cloned(),
            invocation: extensions.get().cloned(),
        })
    }

    pub(super) fn of<T>(coordinator: &Coordinator, request: &Request<T>) -> Result<Self, Status> {
        let meant =
            request.metadata().get(CONTAINER_ID).map(|id| id.to_str().unwrap_or_default().parse().map(ContainerId));
        let meant = meant.transpose().map_err(|_| invalid(CONTAINER_ID, "must be the ID of a container"))?;
        let timeout = request.metadata().contains_key("grpc-timeout").then(|| deadline::limit(request));
        let context = Self::new(coordinator, request.extensions(), timeout)?;
        Ok(Self { coordinator: context.coordinator.meaning_container(meant), ..context })
    }

    pub(super) fn in_replay(&self, replay: &Replay) -> Self {
        Self { coordinator: self.coordinator.clone().in_replay(replay), ..self.clone() }
    }

    pub(super) fn limit(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT))
    }

    /// The address of the client, as `host:port`; empty if it is not known.
    pub(super) fn client_address(&self) -> String {
        // A proxy that takes IPv6 and IPv4 reports addresses of the latter as ::ffff:10.0.0.9.
        self.client.map(|it| SocketAddr::new(it.ip().to_canonical(), it.port()).to_string()).unwrap_or_default()
    }
}

/// For a service that needs only the coordinator of the context.
pub(super) fn for_caller<T>(coordinator: &Coordinator, request: &Request<T>) -> Result<Coordinator, Status> {
    Ok(RequestContext::of(coordinator, request)?.coordinator)
}

/// Tells the audit log which document a request is about, even if the request turns out to be malformed.
pub(super) fn note_document<T>(request: &Request<T>, name: impl FnOnce(&T) -> (&str, &str)) {
    if let Some(call) = request.extensions().get::<Call>() {
        let (container, name) = name(request.get_ref());
        call.note_document(container, name);
    }
}
