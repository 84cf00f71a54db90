//! Whether a port encrypts: with which certificate, and whom it serves.
//!
//! | caller | client port | raft port |
//! |---|---|---|
//! | plain, where that is allowed | everything | everything |
//! | plain, where it is not | the health of the node | nothing |
//! | without a certificate, where one is needed | everything | greetings |
//! | with a join token, where a certificate is needed | everything | greetings, and a certificate |
//! | a node of the cluster | everything | everything |
//! | a node that was removed | | nothing |

use super::http::is_api_path;
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_tls::Acceptor;
use phoenixmldb_types::{Code, Connection, Identity, RaftId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What plain callers get on a client port that wants encryption: probes of load balancers and container platforms come
/// without.
const PLAIN: &[&str] = &["/health", "/live", "/ready", "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch"];

/// How a node without a certificate gets one.
pub(crate) const GET_TOKEN: &str =
    "on a member, run: phoenixmldb-cluster token --for NODE; then start the new node with the token";

/// What a caller without a certificate may ask a raft port that wants one. `Certify` refuses those without a join token.
const STRANGERS: &[&str] =
    &["/phoenixmldb.internal.v1.ControlService/Hello", "/phoenixmldb.internal.v1.ControlService/Certify"];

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
    /// Plain callers are refused, and on the raft port also those without a certificate.
    pub is_required: bool,
    /// Nothing else protects the port: only private networks are answered.
    pub is_near_only: bool,
    /// Disks of nodes that were removed from the cluster.
    pub removed: Arc<BTreeSet<RaftId>>,
}

impl Encryption {
    /// Why a caller gets no answer to anything. `None`: it depends on the request.
    fn refuses(&self, users: Users, by: &Connection) -> Option<PublicError> {
        if self.is_near_only && !by.is_near() {
            let message = format!(
                "this cluster is unsecured and accepts connections from private networks only, not from {}",
                by.client().ip()
            );
            let help = "secure the cluster: phoenixmldb-cluster secure; or start the node with --open-to any";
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
        was_not_asked || (before.keeps(users, by) && !self.keeps(users, by))
    }

    /// The answer to a request that is not served.
    pub(super) fn refuse<B>(&self, users: Users, by: &Connection, request: &Request<B>) -> Option<Response<Body>> {
        let path = request.uri().path();
        let error = match (self.refuses(users, by), users) {
            (Some(_), Users::Clients) if !by.is_tls && PLAIN.contains(&path) => return None,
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
    fn an_open_port_answers_private_networks_only() {
        let open = Encryption { is_near_only: true, ..Encryption::default() };
        let (near, far) = (Connection::plain("[::ffff:10.0.0.1]:7".parse().unwrap()), "8.8.8.8:7".parse().unwrap());
        let (far, encrypted) = (Connection::plain(far), Connection::tls(far, None));
        let grpc = Request::builder().uri("/x").header(header::CONTENT_TYPE, "application/grpc").body(()).unwrap();
        let page = Request::builder().uri("/metrics").body(()).unwrap();
        let health = Request::builder().uri("/health").body(()).unwrap();
        for users in [Users::Clients, Users::Nodes] {
            assert!(open.refuse(users, &near, &page).is_none());
            assert_eq!(open.refuse(users, &encrypted, &page).unwrap().status(), StatusCode::FORBIDDEN);
            let refused = open.refuse(users, &far, &grpc).unwrap();
            let refused = tonic::Status::from_header_map(refused.headers()).unwrap();
            assert_eq!(PublicError::from(&refused).code, Code::PermissionDenied);
        }
        assert!(open.refuse(Users::Clients, &far, &health).is_none(), "load balancers ask from anywhere");
        assert!(Encryption::default().refuse(Users::Clients, &far, &page).is_none());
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
