//! The gRPC interfaces of the cluster, generated from the `.proto` files, and what clients and servers both need around
//! them.
//!
//! | module | package | port | used by |
//! |---|---|---|---|
//! | [`v1`] | `phoenixmldb.v1` | client port | applications: containers, documents, queries, transactions |
//! | [`admin`] | `phoenixmldb.admin.v1` | client port | operators: state of the cluster, events, maintenance |
//! | [`internal`] | `phoenixmldb.internal.v1` | raft port | the nodes of a cluster |
//!
//! | file | what is in it |
//! |---|---|
//! | [`status`] | errors as a gRPC status, and back |
//! | [`states`] | the states in a cluster snapshot as types |
//! | [`problem`] | errors as an HTTP problem document |
//! | [`call_outcome`] | whether a failed call may have been carried out |
//! | [`deadline`] | how long a caller waits |
//! | [`multiplex`] | the calls that can share a stream |
//! | [`transform`] | an XSLT transformation as a query |
//! | [`rules`], [`violations`] | the rules of a container and schema violations, as JSON and in errors |
//! | `providers` | identity providers in messages |
//! | `local` | the services and the gate of a node, as its HTTP API calls them |
//! | `byte_range` | which bytes of a binary document a request means |
//! | `json` | 64-bit timestamps in JSON |
//! | `unary` | the code that all unary calls share |
//! | `structure` | the description of a container as the HTTP API and the CLI write it |

/// `phoenixmldb.v1`: the interface for applications.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    tonic::include_proto!("phoenixmldb.v1");
}

/// `phoenixmldb.admin.v1`: the interface for operators.
#[allow(missing_docs, clippy::all)]
pub mod admin {
    tonic::include_proto!("phoenixmldb.admin.v1");
}

/// `phoenixmldb.internal.v1`: the interface between nodes.
#[allow(missing_docs, clippy::all)]
pub mod internal {
    tonic::include_proto!("phoenixmldb.internal.v1");
}

/// File descriptors of the public interfaces, for the reflection service. The internal interface is not among them.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public.bin"));

/// File descriptors of the `google.rpc` messages in error details, which gRPC tools look up through reflection.
pub const ERROR_DESCRIPTORS: &[u8] = tonic_types::pb::FILE_DESCRIPTOR_SET;

/// The metadata in which a client says who asks for a change of the cluster.
pub const OPERATOR: &str = "phoenixmldb-operator-bin";

/// Metadata with the number of the container that a request means. If its name stands for another one by now, the request fails.
pub const CONTAINER_ID: &str = "phoenixmldb-container-id";

/// The header in which a proxy names the path below which it serves a node.
pub const FORWARDED_PREFIX: &str = "x-forwarded-prefix";

/// An extension of an HTTP request to a host that serves the endpoints without the prefix `/app`.
#[derive(Clone, Copy, Debug)]
pub struct EndpointAtRoot;

/// An extension of a request that a page of another site has sent to an endpoint. The response must be this error,
/// unless the application admits that site.
#[derive(Clone, Debug)]
pub struct CrossSite(pub PublicError);

mod byte_range;
pub mod call_outcome;
pub mod deadline;
mod json;
pub mod local;
pub mod multiplex;
pub mod problem;
mod providers;
pub mod rules;
pub mod states;
pub mod status;
mod structure;
pub mod transform;
mod unary;
pub mod violations;

pub use status::{ErrorClass, PublicError};

impl v1::Obstacle {
    /// The form that the HTTP API and the command line share.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let Self { file, line, column, message, is_warning } = self;
        serde_json::json!({ "file": file, "line": line, "column": column, "message": message, "warning": is_warning })
    }
}
