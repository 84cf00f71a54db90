//! Ties a client to one cluster. The client learns the incarnation from a seed and names it in every request, and nodes
//! of another cluster refuse such requests.

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::transport::Channel;
use tower::{BoxError, Service};

/// The header of requests and responses.
pub(crate) const CLUSTER_HEADER: &str = "phoenixml-cluster";

/// The incarnation of the seeds' cluster, shared by the connections to it. It is set once: a client that follows its
/// seeds to a new cluster replaces it together with the connections.
#[derive(Clone, Default)]
pub(crate) struct Incarnation(Arc<OnceLock<HeaderValue>>);

impl Incarnation {
    pub(crate) fn is_known(&self) -> bool {
        self.0.get().is_some()
    }

    pub(crate) fn name(&self) -> Option<&str> {
        self.0.get()?.to_str().ok()
    }

    /// Whether both belong to the same set of connections.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Sets the incarnation, unless it is known.
    pub(crate) fn learn(&self, name: &str) {
        if let Some(name) = HeaderValue::from_str(name).ok().filter(|name| !name.is_empty()) {
            self.0.get_or_init(|| name);
        }
    }

    /// Whether a node that reports the incarnation `name` belongs to another cluster.
    pub(crate) fn differs_from(&self, name: &str) -> bool {
        !name.is_empty() && self.0.get().is_some_and(|own| own != name)
    }
}

/// The status for a node that has reported another incarnation, in the form in which the node itself would refuse a call.
pub(crate) fn wrong_cluster(incarnation: &str) -> Status {
    let message = format!("the node belongs to another cluster, with incarnation {incarnation}");
    PublicError::new(Code::WrongCluster, message).with("incarnation", incarnation).into()
}

/// Whether the node that was called belongs to another cluster. Without the incarnation, the same code is about a call
/// between two nodes.
pub(crate) fn is_wrong_cluster(status: &Status) -> bool {
    let error = PublicError::from(status);
    error.code == Code::WrongCluster && error.get("incarnation").is_some()
}

/// Answers the gRPC requests of a client that runs within a node.
pub type LocalCalls = Arc<dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

#[derive(Clone)]
pub(crate) enum Transport {
    Network(Channel),
    Local(LocalCalls),
}

/// A channel whose requests name the incarnation.
#[derive(Clone)]
pub(crate) struct ClusterChannel {
    pub(crate) transport: Transport,
    pub(crate) incarnation: Incarnation,
    /// Only a seed can tell the client which cluster is meant.
    pub(crate) is_seed: bool,
}

impl Service<Request<Body>> for ClusterChannel {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        match &mut self.transport {
            Transport::Network(channel) => channel.poll_ready(context).map_err(BoxError::from),
            Transport::Local(_) => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let known = self.incarnation.0.get();
        if let Some(name) = known {
            request.headers_mut().insert(CLUSTER_HEADER, name.clone());
        }
        let to_learn = (self.is_seed && known.is_none()).then(|| self.incarnation.clone());
        let learn = move |response: &Response<Body>| {
            if let Some((incarnation, name)) = to_learn.zip(response.headers().get(CLUSTER_HEADER)) {
                incarnation.learn(name.to_str().unwrap_or_default());
            }
        };
        match &mut self.transport {
            Transport::Network(channel) => channel.call(request).inspect_ok(learn).err_into().boxed(),
            Transport::Local(calls) => calls(request).map(Ok).boxed(),
        }
    }
}
