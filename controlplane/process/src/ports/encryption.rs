//! Whether a port encrypts: with which certificate, and whom it serves.
//!
//! | caller | client port | raft port |
//! |---|---|---|
//! | plain, where that is allowed | everything | everything, from private networks and members |
//! | plain, where it is not | the health of the node | the calls of a joining node, if named nodes are admitted |
//! | without a certificate, where one is needed | everything | the calls of a joining node |
//! | a node of the cluster | everything | everything |
//! | a node that was removed | | nothing |

use super::http::is_api_path;
use crate::security::member_hosts::MemberHosts;
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_tls::{Acceptor, Pair, Presented};
use phoenixmldb_types::{Code, Connection, Identity, RaftId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What plain callers get on a client port that wants encryption: probes of load balancers and container platforms come
/// without.
const PLAIN: &[&str] = &["/health", "/live", "/ready", "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch"];

/// How a node without a certificate gets one.
pub(crate) const GET_TOKEN: &str =
    "on a member, run: phoenixmldb-cluster token --for NODE; then start the new node with the token";

/// What a caller without a certificate may ask a Raft port that requires one. Except for greetings, the controller checks
/// that the caller may join.
const STRANGERS: &[&str] = &[
    "/phoenixmldb.internal.v1.ControlService/Hello",
    "/phoenixmldb.internal.v1.ControlService/Certify",
    "/phoenixmldb.internal.v1.ControlService/Announce",
    "/phoenixmldb.internal.v1.ControlService/GetSnapshot",
];

/// Whether the caller has the certificate of a node.
fn is_node(by: &Connection) -> bool {
    by.identity.as_ref().is_some_and(|identity| identity.disk().is_some())
}

/// Who connects to a port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Users {
    Clients,
    Nodes,
}

#[derive(Clone, Default)]
pub struct Encryption {
    /// `None`: the port has no certificate, and speaks no TLS.
    pub acceptor: Option<Acceptor>,
    /// The node's certificate, on the Raft port.
    pub own: Option<Pair>,
    /// Plain callers are refused, and on the raft port also those without a certificate.
    pub is_required: bool,
    /// A node without a join token may ask for a certificate. It knows no CA yet, so it cannot use TLS.
    pub admits_named_nodes: bool,
    /// They may use the Raft port without a certificate, like the hosts of private networks.
    pub members: Arc<MemberHosts>,
    /// Disks of nodes that were removed from the cluster.
    pub removed: Arc<BTreeSet<RaftId>>,
}

impl Encryption {
    fn is_neighbor(&self, by: &Connection) -> bool {
        by.is_near() || self.members.contains(by.remote.ip())
    }

    /// Whether the certificates with which a connection was opened still hold.
    pub(super) fn trusts(&self, presented: &Presented) -> bool {
        self.acceptor.as_ref().is_some_and(|acceptor| acceptor.trusts(presented))
    }

    /// Why a caller gets no answer to anything. `None`: it depends on the request.
    fn refuses(&self, users: Users, by: &Connection) -> Option<PublicError> {
        if users == Users::Nodes && !self.is_required && !is_node(by) && !self.is_neighbor(by) {
            let message = format!("{} is neither on a private network nor a peer of this node", by.remote.ip());
            let help = "list it in --peers on every initial node, or join it with a token once the cluster has formed";
            return Some(PublicError::new(Code::PermissionDenied, message).help(help));
        }
        match &by.identity {
            Some(Identity::Node { name, raft_id }) if self.removed.contains(raft_id) => {
                let message = format!("{name} was removed from the cluster with this disk");
                Some(PublicError::new(Code::IdentityMismatch, message).help("empty its data directory and join again"))
            }
            _ if by.is_tls || !self.is_required => None,
            _ if users == Users::Nodes => {
                let message = "this cluster requires nodes to present a certificate";
                Some(PublicError::new(Code::TlsRequired, message).help(GET_TOKEN))
            }
            _ => {
                let message = "this port requires TLS";
                let help = "pass --tls-ca ca.crt, or set UseTls=true in the connection string";
                Some(PublicError::new(Code::TlsRequired, message).help(help))
            }
        }
    }

    /// Whether a connection may stay open for calls that never end. Clients may keep theirs for the health of the node.
    pub(super) fn keeps(&self, users: Users, by: &Connection) -> bool {
        let lacks_certificate = self.is_required && !is_node(by);
        users == Users::Clients || (!lacks_certificate && self.refuses(users, by).is_none())
    }

    /// Whether a connection that was accepted under the rules `before` should be opened anew. One that was never wanted stays,
    /// and gets refusals that say why.
    pub(super) fn outdates(&self, before: &Self, users: Users, by: &Connection) -> bool {
        let asks = |rules: &Self| rules.acceptor.as_ref().is_some_and(Acceptor::asks_for_certificate);
        // Only a handshake can show a certificate.
        let was_not_asked = by.is_tls && !asks(before) && asks(self);
        // The caller would cut the connection, with its calls, once it no longer trusts the certificate that it has seen.
        let is_renewed =
            by.is_tls && before.own.as_ref().zip(self.own.as_ref()).is_some_and(|(old, new)| !old.same(new));
        was_not_asked || is_renewed || (before.keeps(users, by) && !self.keeps(users, by))
    }

    /// The answer to a request that is not served.
    pub(super) fn refuse<B>(&self, users: Users, by: &Connection, request: &Request<B>) -> Option<Response<Body>> {
        let path = request.uri().path();
        let error = match (self.refuses(users, by), users) {
            (Some(_), Users::Clients) if !by.is_tls && PLAIN.contains(&path) => return None,
            (Some(_), Users::Nodes)
                if !by.is_tls && self.admits_named_nodes && STRANGERS.contains(&path) && self.is_neighbor(by) =>
            {
                return None;
            }
            (Some(error), _) => error,
            (None, Users::Nodes) if self.is_required && !is_node(by) && !STRANGERS.contains(&path) => {
                let message = "this call requires a node certificate";
                PublicError::new(Code::TlsRequired, message).help(GET_TOKEN)
            }
            (None, _) => return None,
        };
        let kind = request.headers().get(header::CONTENT_TYPE);
        if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
            return Some(tonic::Status::from(error).into_http());
        }
        let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
        if is_api_path(path) {
            let error = match error.code {
                Code::TlsRequired => {
                    error.help("use https:// and trust the cluster's CA, for example with curl --cacert")
                }
                _ => error,
            };
            return Some(Problem::from(error).into_response().map(Body::from));
        }
        if error.code == Code::PermissionDenied {
            return Some((StatusCode::FORBIDDEN, format!("{}\n{}\n", error.message, error.help)).into_response());
        }
        let body = format!("{}: https://{}{path}\n", error.message, host.unwrap_or("this address"));
        Some((StatusCode::BAD_REQUEST, body).into_response())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::NodeName;

    #[test]
    fn each_port_serves_whom_it_should() {
        let node = |id: u64| Identity::Node { name: NodeName::parse("node3").unwrap(), raft_id: RaftId(id) };
        let remote = "10.0.0.1:7".parse().unwrap();
        let (plain, stranger) = (Connection::plain(remote), Connection::tls(remote, None));
        let (member, former) = (Connection::tls(remote, Some(node(3))), Connection::tls(remote, Some(node(4))));
        let newcomer = Connection::tls(remote, Some(node(0)));
        let removed = Arc::new([RaftId(4)].into());
        let (hello, raft) = (STRANGERS[0], "/phoenixmldb.internal.v1.RaftService/Exchange");
        let (health, put) = ("/ready", "/phoenixmldb.v1.DocumentService/PutDocument");
        for (users, is_required, by, path, serves) in [
            (Users::Clients, false, &plain, put, true),
            (Users::Clients, true, &plain, put, false),
            (Users::Clients, true, &plain, health, true),
            (Users::Clients, true, &stranger, put, true),
            (Users::Nodes, false, &plain, raft, true),
            (Users::Nodes, false, &former, raft, false),
            (Users::Nodes, true, &plain, hello, false),
            (Users::Nodes, true, &stranger, hello, true),
            (Users::Nodes, true, &stranger, raft, false),
            (Users::Nodes, true, &newcomer, STRANGERS[1], true),
            (Users::Nodes, true, &newcomer, raft, false),
            (Users::Nodes, true, &member, raft, true),
            (Users::Nodes, true, &former, hello, false),
        ] {
            let encryption = Encryption { is_required, removed: Arc::clone(&removed), ..Encryption::default() };
            let request = Request::builder().uri(path).body(()).unwrap();
            let refused = encryption.refuse(users, by, &request);
            assert_eq!(refused.is_none(), serves, "{users:?} {is_required} {by:?} {path}");
        }
    }

    #[test]
    fn a_node_without_a_certificate_must_be_private_or_a_peer() {
        let bootstrapping = Encryption::default();
        bootstrapping.members.add(&["198.51.100.2:5433".to_owned()]);
        let secured = Encryption { is_required: true, admits_named_nodes: true, ..bootstrapping.clone() };
        let raft = "/phoenixmldb.internal.v1.RaftService/Exchange";
        for (from, expected) in
            [("10.0.0.1:7", [true, true, false]), ("198.51.100.2:7", [true, true, false]), ("8.8.8.8:7", [false; 3])]
        {
            let serves = |(rules, path): (&Encryption, &str)| {
                let request = Request::builder().uri(path).body(()).unwrap();
                rules.refuse(Users::Nodes, &Connection::plain(from.parse().unwrap()), &request).is_none()
            };
            assert_eq!(
                [(&bootstrapping, raft), (&secured, STRANGERS[1]), (&secured, raft)].map(serves),
                expected,
                "{from}"
            );
        }
    }

    #[tokio::test]
    async fn a_browser_is_told_the_address_that_works() {
        let encryption = Encryption { is_required: true, ..Encryption::default() };
        let request = Request::builder().uri("/metrics").header(header::HOST, "node1:5432").body(()).unwrap();
        let by = Connection::plain("10.0.0.1:7".parse().unwrap());
        let refused = encryption.refuse(Users::Clients, &by, &request).unwrap();
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
        let body = axum::body::to_bytes(refused.into_body(), 1_000).await.unwrap();
        assert_eq!(body, "this port requires TLS: https://node1:5432/metrics\n");
        let request = Request::builder().uri("/v1/whoami").body(()).unwrap();
        let refused = encryption.refuse(Users::Clients, &by, &request).unwrap();
        assert_eq!(refused.headers()[header::CONTENT_TYPE], "application/problem+json");
    }
}
