//! Whom the raft port of a closed cluster answers. The test calls its own nodes with the certificates from their folders.

use hyper_util::rt::TokioIo;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Code, Credentials, PublicError};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user, write_private};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, formed, ok, refused, turn, until};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::raft_service_client::RaftServiceClient;
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{
    CertifyRequest, ChangeMembersRequest, Frame, FrameBatch, GetSnapshotRequest, HeartbeatRequest, NodeDescription,
    RegisterRequest, WatchMapRequest,
};
use phoenixmldb_tls::{Authority, Connector, Pair, Signs, Subject, Trust, new_key};
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{ClusterId, RaftId};
use std::path::Path;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// A connection that shows this certificate, or none.
fn connect(address: &str, shown: Option<&Pair>) -> Channel {
    let (connector, to) = (Connector::new(Trust::Anybody, shown).unwrap(), address.to_owned());
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
        let (connector, to) = (connector.clone(), to.clone());
        async move {
            let stream = tokio::net::TcpStream::connect(to).await?;
            Ok::<_, tower::BoxError>(TokioIo::new(connector.connect("localhost", stream).await?.0))
        }
    }))
}

fn disk(pair: &Pair) -> RaftId {
    pair.certificate().subject.as_ref().unwrap().identity.disk().unwrap()
}

fn told<T: std::fmt::Debug>(answer: Result<T, tonic::Status>) -> (Code, String) {
    let error = PublicError::from(&answer.unwrap_err());
    (error.code, error.message)
}

/// A member that has lost its certificate needs no token while the cluster has no users.
async fn no_certificate_is_signed_in_the_name_of_a_running_member(cluster: &LocalCluster, folder: &Path, id: &str) {
    let file = folder.join("control1/tls/node.pem");
    let (raft_id, key) = (disk(&Pair::read(&file, &file).unwrap()).0, new_key().unwrap().1.into());
    let request = CertifyRequest { cluster_id: id.into(), node: "control1".into(), raft_id, key, ..Default::default() };
    let answer = ControlServiceClient::new(connect(&cluster.nodes[0].peer, None)).certify(request).await;
    assert!(told(answer).1.ends_with("did not request this certificate"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_raft_port_answers_members_and_each_only_for_itself() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster =
        LocalCluster::split(folder.path(), 1, 4, &[SMALL_CLUSTER, &["--replicas", "1"]].concat()).unwrap();
    let open = formed(&mut cluster).await;
    let (at, cluster_id) = (cluster.endpoints(), open.get_cluster().await.unwrap().cluster_id);
    let password = write_private(&folder.path().join("password"), PASSWORD);
    let run = |args: &[&str]| {
        let login = ["--user", "anna", "--secret-file", &password, "--timeout", "60s"];
        ok(&tokio::task::block_in_place(|| cli(&at, &[args, &login].concat())))
    };
    no_certificate_is_signed_in_the_name_of_a_running_member(&cluster, folder.path(), &cluster_id).await;
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    anna.add_user("bob", None, vec!["reader".into()]).await.unwrap();
    let pair = |node: &str| {
        let file = folder.path().join(node).join("tls/node.pem");
        Pair::read(&file, &file).unwrap()
    };
    let [controller, data] = ["control1", "node1"].map(|name| cluster.node(name).unwrap().peer.clone());
    let ask = async |channel: Channel| {
        let request = GetSnapshotRequest { cluster_id: cluster_id.clone(), ..Default::default() };
        ControlServiceClient::new(channel).get_snapshot(request).await.map(drop)
    };
    let (node2, node3, node4) = (pair("node2"), pair("node3"), pair("node4"));
    ask(connect(&controller, Some(&node2))).await.unwrap();

    // Who is no node.
    let plain = Endpoint::from_shared(format!("http://{controller}")).unwrap().connect_lazy();
    let wants_certificate = (Code::TlsRequired, "this cluster requires nodes to present a certificate".to_owned());
    until("the level holds", || async { ask(plain.clone()).await.is_err() }).await;
    assert_eq!(told(ask(plain).await), wants_certificate);
    let (code, message) = told(ask(connect(&controller, None)).await);
    assert!(code == Code::TlsRequired && message.contains("needs a join token"), "{message}");
    let heard = ControlServiceClient::new(connect(&controller, None)).heartbeat(HeartbeatRequest::default()).await;
    assert_eq!(told(heard), (Code::TlsRequired, "this call requires a node certificate".into()));
    let other = ClusterId::parse("other").unwrap();
    let subject = Subject { cluster: other.clone(), ..node2.certificate().subject.clone().unwrap() };
    let ((key, public), now_ms) = (new_key().unwrap(), SystemClock.wall_ms());
    let foreign =
        Authority::new(&other, Signs::Nodes, now_ms).unwrap().sign(&subject, &[], &public, now_ms).unwrap() + &key;
    for text in [foreign, anna.create_certificate("bob").await.unwrap(), anna.create_certificate("anna").await.unwrap()]
    {
        let answer = ask(connect(&controller, Some(&Pair::from_text(&text, &text).unwrap()))).await;
        assert!(answer.unwrap_err().details().is_empty(), "the handshake fails, so that no service answers");
    }
    let data_folder = folder.path().join("node9").display().to_string();
    let join = ["join", "--node-id", "node9", "--bootstrap-peer", &controller, "--data", &data_folder];
    let token = run(&["token", "--for", "node9"]);
    for (more, why) in [
        (&[][..], "requires nodes to present a certificate"),
        (&["--token-file", &token], "--token-file expects a file name"),
    ] {
        let (_, error) = refused(&tokio::task::block_in_place(|| cli(&at, &[&join, more].concat())));
        assert!(error.contains(why) && !error.contains("PRIVATE") && !folder.path().join("node9").exists(), "{error}");
    }

    // A node that speaks for another one, or as a controller.
    let mismatch =
        format!("the caller's certificate belongs to {}, but the message is from {}", disk(&node2), disk(&node3));
    let mut control = ControlServiceClient::new(connect(&controller, Some(&node2)));
    let node = Some(NodeDescription { name: "node3".into(), raft_id: disk(&node3).0, ..NodeDescription::default() });
    let registered = control.register(RegisterRequest { node, ..RegisterRequest::default() }).await;
    let heard = control.heartbeat(HeartbeatRequest { raft_id: disk(&node3).0, ..HeartbeatRequest::default() }).await;
    assert_eq!([told(registered), told(heard)], [0; 2].map(|_| (Code::IdentityMismatch, mismatch.clone())));
    for (from, is_answered) in [(&node2, true), (&node3, false)] {
        let batch = FrameBatch { from: disk(from).0, frames: vec![Frame::default()], ..FrameBatch::default() };
        let answers = RaftServiceClient::new(connect(&data, Some(&node2))).exchange(tokio_stream::once(batch)).await;
        assert_eq!(answers.unwrap().into_inner().message().await.unwrap().is_some(), is_answered);
    }
    let moved =
        ShardServiceClient::new(connect(&data, Some(&node2))).change_members(ChangeMembersRequest::default()).await;
    assert_eq!(
        told(moved),
        (
            Code::PermissionDenied,
            format!("only controllers may move replicas, and {} is not a controller", disk(&node2))
        )
    );

    // A removed node, also on a connection from before.
    let before = connect(&controller, Some(&node4));
    ask(before.clone()).await.unwrap();
    run(&["remove-node", "node4"]);
    let removed = (Code::IdentityMismatch, "node4 was removed from the cluster with this disk".to_owned());
    until("node4 is refused", || async { ask(before.clone()).await.is_err() }).await;
    assert_eq!(told(ask(connect(&controller, Some(&node4))).await), removed);
    // Clients that still have its address go to a member.
    let nodes = ["node4", "node1"].map(|name| cluster.node(name).unwrap().client.clone()).to_vec();
    let credentials = Some(Credentials::Password { user: "anna".into(), password: PASSWORD.into() });
    let unaware = Client::new(ClusterClientOptions { nodes, credentials, ..ClusterClientOptions::default() }).unwrap();
    for round in 0..4 {
        unaware.create_container(&format!("c{round}"), ContainerOptions::default(), false).await.unwrap();
        unaware.put_document("c0", &format!("{round}.xml"), "<o/>").await.unwrap();
        unaware.get_security().await.unwrap();
    }

    // The copy of an old key counts until the second change of the authorities.
    let watch = WatchMapRequest { cluster_id: cluster_id.clone(), ..WatchMapRequest::default() };
    let mut maps = control.watch_map(watch).await.unwrap().into_inner();
    run(&["secure", "--new-authority"]);
    let until_closed = async { while maps.message().await.unwrap().is_some() {} };
    tokio::time::timeout(Duration::from_secs(60), until_closed)
        .await
        .expect("an outdated connection gets no more maps");
    let kept_open = connect(&controller, Some(&node2));
    ask(kept_open.clone()).await.unwrap();
    run(&["secure", "--new-authority"]);
    until("its open connection has ended", || async { ask(kept_open.clone()).await.is_err() }).await;
    assert!(ask(connect(&controller, Some(&node2))).await.is_err());
    ask(connect(&controller, Some(&pair("node2")))).await.unwrap();

    // A node that is away for two changes could not come back.
    cluster.node("node3").unwrap().kill().unwrap();
    let anna = user(&[cluster.node("node1").unwrap().client.clone()], "anna");
    until("node3 is missed", || async {
        anna.get_security().await.is_ok_and(|seen| seen.nodes.iter().any(|node| !node.obstacle.is_empty()))
    })
    .await;
    let again = refusal(anna.replace_authorities().await);
    assert!(
        again.message.starts_with("these nodes would be locked out: ") && again.message.contains("node3: "),
        "{again:?}"
    );
}
