//! The drill of docs/operate/disaster-recovery.md: a secured cluster loses two of its three nodes for good. The
//! simulation tests outdated controllers, interruptions and the refusals.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials, Tls};
use phoenixmldb_cluster_tests::rounds::{check_documents, write};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{
    SHARDS, SMALL_CLUSTER, cli, formed, ok, refused, turn, until, until_replicas_are_equal,
};
use phoenixmldb_local::LocalCluster;
use std::cell::RefCell;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secured_cluster_recovers_in_place_from_one_of_three_nodes() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let open = formed(&mut cluster).await;
    open.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    write(&open, 1).await;
    let at = cluster.endpoints();
    until_replicas_are_equal(&at).await;

    let ca = folder.path().join("ca.crt");
    let ca_file = ca.display().to_string();
    let password = write_private(&folder.path().join("password"), PASSWORD);
    let as_anna = ["--tls-ca", &ca_file, "--user", "anna", "--secret-file", &password, "--timeout", "60s"];
    for step in
        [&["secure", "--ca", &ca_file][..], &["user", "add", "anna", "--role", "admin", "--password-file", &password]]
    {
        drop(tokio::task::block_in_place(|| ok(&cli(&at, step))));
    }
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at[2..], &[args, &as_anna].concat()));
    drop(ok(&run(&["secure", "login"])));

    cluster.nodes[..2].iter_mut().for_each(|node| node.kill().unwrap());
    let (code, error) = refused(&run(&["recover-quorum", "node1", "node2"]));
    assert!(code == 8 && error.contains("recover-quorum node1 node2 --accept-data-loss control"), "{code} {error}");
    let report = ok(&run(&["recover-quorum", "node1", "node2", "--accept-data-loss", "control"]));
    assert!(report.starts_with("the control group continues on node3"), "{report}");

    // Together, the old disks would be a majority of every group.
    cluster.start().unwrap();
    for node in &mut cluster.nodes[..2] {
        let name = node.name.clone();
        let node = RefCell::new(node);
        until("the lost node refuses to start", || std::future::ready(node.borrow_mut().ended().is_some())).await;
        node.borrow_mut().stop().unwrap();
        let log = std::fs::read_to_string(folder.path().join(format!("{name}.log"))).unwrap();
        assert!(log.contains("was declared lost with recover-quorum"), "{log}");
        std::fs::remove_dir_all(folder.path().join(name)).unwrap();
    }

    let steps: Vec<&str> = report.lines().filter_map(|line| line.strip_prefix("  phoenixmldb-cluster ")).collect();
    assert_eq!(steps, ["rebuild-node node1 --no-wait --accept-data-loss shard=0,1,2", "rebuild-node node2 --no-wait"]);
    for step in steps {
        drop(ok(&run(&Vec::from_iter(step.split(' ')))));
    }
    let signed_in = |nodes: &[String]| {
        let tls = Some(Tls { ca: Some(ca.clone()), ..Tls::default() });
        let credentials = Some(Credentials::Password { user: "anna".into(), password: PASSWORD.into() });
        let options = ClusterClientOptions { nodes: nodes.to_vec(), tls, credentials, ..Default::default() };
        Client::new(options).unwrap()
    };
    let survivor = signed_in(&at[2..]);
    until("the survivor accepts writes", || async {
        survivor.put_document("orders", "probe.xml", "<p/>").await.is_ok()
    })
    .await;
    check_documents(&survivor, 1).await;
    write(&survivor, 2).await;

    for node in &mut cluster.nodes[..2] {
        let token = ok(&run(&["token", "--for", &node.name]));
        node.add_args(&[
            "--join-token-file",
            &write_private(&folder.path().join(format!("{}.token", node.name)), &token),
        ]);
        node.start().unwrap();
    }
    until("every group has three voters again", || async {
        survivor.get_cluster().await.is_ok_and(|seen| {
            let voters = phoenixmldb_status::quorum::controllers(&seen).count();
            let is_idle = phoenixmldb_status::healthy(&seen) && seen.operations.is_empty();
            is_idle
                && voters == 3
                && seen.clock_nodes.len() == 3
                && seen.shards.iter().all(|one| one.replicas.len() == 3)
        })
    })
    .await;
    assert_eq!(ok(&run(&["check", "--shards"])).matches("3 equal").count(), SHARDS);

    // The rebuilt nodes can do without the survivor.
    cluster.nodes[2].stop().unwrap();
    let rebuilt = signed_in(&at[..2]);
    check_documents(&rebuilt, 2).await;
    rebuilt.create_container("later", ContainerOptions::default(), false).await.unwrap();
    write(&rebuilt, 3).await;
}
