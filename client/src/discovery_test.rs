//! Which addresses a client learns, and which of them get its calls and credentials.

use crate::incarnation::{CLUSTER_HEADER, wrong_cluster};
use crate::multiplex::response_with;
use crate::{Client, ClusterClientOptions, Code, Credentials, LoadBalancing, PublicError, RetryPolicy};
use parking_lot::Mutex;
use phoenixmldb_proto::admin::{GetTopologyResponse, Topology, TopologyNode};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderValue, Request, Response};

#[derive(Default)]
struct State {
    incarnation: &'static str,
    /// The node belongs to no cluster yet, so it neither sends nor checks the cluster header.
    is_starting: bool,
    peers: Vec<String>,
    topology_failures: u32,
    deletes: u32,
    has_seen_credentials: bool,
}

impl State {
    fn respond(&mut self, request: &Request<Body>) -> Response<Body> {
        self.has_seen_credentials |= request.headers().contains_key("authorization");
        let wanted = request.headers().get(CLUSTER_HEADER).filter(|_| !self.is_starting);
        let mut response = match request.uri().path().rsplit('/').next().unwrap() {
            _ if wanted.is_some_and(|wanted| wanted != self.incarnation) => wrong_cluster(self.incarnation).into_http(),
            "GetTopology" => self.topology(),
            method => {
                self.deletes += u32::from(method == "DeleteContainer");
                response_with(&[])
            }
        };
        if !self.is_starting {
            response.headers_mut().insert(CLUSTER_HEADER, HeaderValue::from_static(self.incarnation));
        }
        response
    }

    fn topology(&mut self) -> Response<Body> {
        if self.topology_failures > 0 {
            self.topology_failures -= 1;
            return Status::from(PublicError::new(Code::Overloaded, "busy")).into_http();
        }
        let node =
            |address: &String| TopologyNode { client_address: address.clone(), data: true, name: address.clone() };
        let nodes = self.peers.iter().map(node).collect();
        let topology =
            Topology { incarnation: self.incarnation.to_owned(), nodes, formed: true, ..Topology::default() };
        response_with(
            &GetTopologyResponse { topology: Some(topology), ..GetTopologyResponse::default() }.encode_to_vec(),
        )
    }
}

struct Node {
    address: String,
    state: Arc<Mutex<State>>,
}

impl Node {
    async fn start(incarnation: &'static str, peers: &[&Self]) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let state = Arc::new(Mutex::new(State { incarnation, peers: addresses(peers), ..State::default() }));
        let served = state.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            std::future::ready(Ok::<_, !>(served.lock().respond(&request)))
        });
        tokio::spawn(
            tonic::transport::Server::builder().serve_with_incoming(service, TcpListenerStream::new(listener)),
        );
        Self { address, state }
    }

    fn take_deletes(&self) -> u32 {
        std::mem::take(&mut self.state.lock().deletes)
    }
}

fn addresses(nodes: &[&Node]) -> Vec<String> {
    nodes.iter().map(|node| node.address.clone()).collect()
}

/// A client without retries: another cluster behind an address must not cost one.
fn client(seeds: &[&Node]) -> Client {
    Client::without_multiplexing(ClusterClientOptions {
        nodes: addresses(seeds),
        load_balancing: LoadBalancing::RoundRobin,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        credentials: Some(Credentials::Key("pxk_a_b".into())),
        connect_timeout: Duration::from_secs(30),
        ..ClusterClientOptions::default()
    })
    .unwrap()
}

async fn write_often(client: &Client) {
    for _ in 0..12 {
        client.delete_container("c", true).await.unwrap();
    }
}

#[tokio::test]
async fn a_discovered_address_of_another_cluster_gets_no_call_or_credentials() {
    let other = Node::start("other", &[]).await;
    let member = Node::start("own", &[]).await;
    let seed = Node::start("own", &[&other, &member]).await;
    let client = client(&[&seed]);
    write_often(&client).await;
    assert_eq!(other.take_deletes(), 0);
    assert!(!other.state.lock().has_seen_credentials);
    assert!(member.take_deletes() > 0);
    assert_eq!(client.nodes(), addresses(&[&seed, &member]));
}

#[tokio::test]
async fn a_discovered_address_that_names_no_cluster_is_not_confirmed() {
    let starting = Node::start("own", &[]).await;
    starting.state.lock().is_starting = true;
    let seed = Node::start("own", &[&starting]).await;
    let client = client(&[&seed]);
    client.get_topology().await.unwrap();
    client.inner.pool.connection(&starting.address).unwrap().confirm().await.unwrap_err();
    assert!(!starting.state.lock().has_seen_credentials);
}

#[tokio::test]
async fn an_address_that_another_cluster_takes_over_is_dropped() {
    let member = Node::start("own", &[]).await;
    let seed = Node::start("own", &[&member]).await;
    let client = client(&[&seed]);
    write_often(&client).await;
    assert!(member.take_deletes() > 0);
    member.state.lock().incarnation = "other";
    write_often(&client).await;
    assert_eq!((member.take_deletes(), client.nodes()), (0, addresses(&[&seed])));
}

#[tokio::test]
async fn a_client_follows_its_seed_to_a_new_cluster() {
    let old_member = Node::start("old", &[]).await;
    let new_member = Node::start("new", &[]).await;
    let seed = Node::start("old", &[&old_member]).await;
    let client = client(&[&seed]);
    write_often(&client).await;
    *seed.state.lock() = State { incarnation: "new", peers: addresses(&[&new_member]), ..State::default() };
    write_often(&client).await;
    assert_eq!(client.nodes(), addresses(&[&seed, &new_member]));
    assert!(seed.take_deletes() > 0 && new_member.take_deletes() > 0);
}

#[tokio::test]
async fn a_seed_of_another_cluster_is_not_followed_while_the_first_answers() {
    let first = Node::start("own", &[]).await;
    let second = Node::start("other", &[]).await;
    let client = client(&[&first, &second]);
    client.inner.pool.connection(&first.address).unwrap().confirm().await.unwrap();
    write_often(&client).await;
    assert_eq!(second.take_deletes(), 0);
}

#[tokio::test]
async fn a_failed_discovery_is_repeated_without_further_calls() {
    let member = Node::start("own", &[]).await;
    let seed = Node::start("own", &[&member]).await;
    seed.state.lock().topology_failures = 2;
    let client = client(&[&seed]);
    client.delete_container("c", true).await.unwrap();
    let discovered = async {
        while client.nodes().len() < 2 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), discovered).await.unwrap();
}
