//! The calls of the control service that are about who a node is. They involve its process: greetings, the addresses at
//! which nodes answer, and the keys of the certificate authorities.

use crate::controller::Controller;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::SecurityView;
use phoenixmldb_proto::internal::{
    CertifyRequest, Greeting, NodeDescription, RecallRequest, RecallResponse, SecureRequest,
};
use phoenixmldb_types::Connection;
use tonic::Status;

#[tonic::async_trait]
pub trait Identities: Send + Sync {
    /// Fails unless this node belongs to the cluster that the caller means. Callers that do not know the incarnation
    /// leave it empty.
    fn check_cluster(&self, cluster_id: &str, incarnation: &str) -> Result<(), Status>;

    /// The Raft ID of this node's data directory, if the node can be asked before it has started.
    fn starting_disk(&self) -> Option<u64> {
        None
    }

    fn hello(&self, greeting: Greeting) -> Result<Greeting, Status>;

    fn recall(&self, request: RecallRequest) -> RecallResponse;

    /// Fails if other nodes cannot reach a node that registers, or if another process has its identity.
    async fn check_registration(&self, controller: &Controller, node: &NodeDescription) -> Result<(), Status>;

    fn authority(&self) -> Result<&dyn CertificateAuthority, PublicError>;
}

/// `by` is the connection of the caller.
#[tonic::async_trait]
pub trait CertificateAuthority: Send + Sync {
    /// Fails unless a caller without a certificate may join as this node.
    async fn check_named(&self, controller: &Controller, by: &Connection, node: &str) -> Result<(), PublicError>;

    /// Signs a certificate for a member, or for a node that may join.
    async fn certify_member(
        &self,
        controller: &Controller,
        by: Option<&Connection>,
        request: &CertifyRequest,
    ) -> Result<String, PublicError>;

    /// Signs a certificate for a user, for a node that proves to be a member.
    fn sign_user(
        &self,
        controller: &Controller,
        by: Option<&Connection>,
        user: &str,
        key: &[u8],
    ) -> Result<String, PublicError>;

    /// Makes a join token. It holds a key, so it may travel only encrypted, or on this machine.
    fn invite_node(&self, controller: &Controller, by: Option<&Connection>, node: &str) -> Result<String, PublicError>;

    /// Gives the authorities to another controller.
    fn share(&self, controller: &Controller, by: Option<&Connection>) -> Result<Vec<u8>, PublicError>;

    /// Changes the security level, the authorities or their chain, and returns the resulting state.
    async fn secure(&self, controller: &Controller, request: &SecureRequest) -> Result<SecurityView, PublicError>;
}
