//! Clusters that are closed in every way: with certificates, encryption and logins. `docs/internals/security.md` describes the design.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Code, Credentials, RetryPolicy, Tls};
use phoenixmldb_cluster_tests::load::PacedLoad;
use phoenixmldb_cluster_tests::recorder::Recorder;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{PATIENT_TIMEOUTS, SMALL_CLUSTER, cli, client, formed, healthy, http, ok, turn, until};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use phoenixmldb_status::balanced;
use std::path::{Path, PathBuf};
use std::time::Duration;

fn signed_in(nodes: Vec<String>, ca: &Path, credentials: Option<Credentials>) -> Client {
    let tls = Some(Tls { ca: Some(ca.to_owned()), ..Tls::default() });
    Client::new(ClusterClientOptions { nodes, tls, credentials, ..ClusterClientOptions::default() }).unwrap()
}

fn anna() -> Option<Credentials> {
    Some(Credentials::Password { user: "anna".into(), password: PASSWORD.into() })
}

/// Clients that encrypt and sign in notice nothing while logins are required and others are shut out, with one node killed at
/// each step.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_steps_close_a_cluster_under_load_without_a_failed_call() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    let open = formed(&mut cluster).await;
    open.create_container("drill", ContainerOptions::default(), false).await.unwrap();
    let at = cluster.endpoints();
    let (ca, password) = (folder.path().join("ca.crt"), write_private(&folder.path().join("password"), PASSWORD));
    let run = |args: &[&str]| tokio::task::block_in_place(|| ok(&cli(&at, args)));
    run(&["secure", "--ca", &ca.display().to_string()]);
    run(&["user", "add", "anna", "--role", "admin", "--password-file", &password]);
    let ca_file = ca.display().to_string();
    let as_anna = ["--tls-ca", &ca_file, "--user", "anna", "--secret-file", &password];
    let changed = signed_in(at.clone(), &ca, anna());
    for (round, step) in [&["secure", "login"][..], &["secure", "clients", "--yes"]].into_iter().enumerate() {
        let load = PacedLoad::start(&changed, "drill").await;
        run(&[step, &as_anna].concat());
        let killed = &mut cluster.nodes[round];
        killed.kill().unwrap();
        killed.start().unwrap();
        http::until_ok(&at[round], "/ready?caught-up").await;
        healthy(&changed).await;
        load.finish().await;
    }
    let diagnosis = tokio::task::block_in_place(|| cli(&at[..1], &[&["doctor"][..], &as_anna].concat()));
    let diagnosis = String::from_utf8_lossy(&diagnosis.stdout);
    assert!(diagnosis.contains("Findings: ") && !diagnosis.contains("unasked"), "{diagnosis}");
    a_restarted_node_rejects_a_key_revoked_while_it_was_down(&mut cluster, &changed, &ca).await;
}

async fn a_restarted_node_rejects_a_key_revoked_while_it_was_down(
    cluster: &mut LocalCluster,
    admin: &Client,
    ca: &Path,
) {
    let key = admin.create_key("anna", None).await.unwrap();
    let options =
        signed_in(vec![cluster.nodes[2].client.clone()], ca, Some(Credentials::Key(key.key))).options().clone();
    let retry_policy = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
    let revoked = Client::new(ClusterClientOptions { no_discovery: true, retry_policy, ..options }).unwrap();
    until("the node knows the key", || async { revoked.who_am_i().await.is_ok() }).await;
    cluster.nodes[2].stop().unwrap();
    admin.remove_key(&key.id).await.unwrap();
    cluster.nodes[2].start().unwrap();
    // The calls follow each other closely, because only the first moments after the start are of interest.
    let rejected = async {
        loop {
            let error = revoked.who_am_i().await.expect_err("the key was revoked");
            if error.code() == Some(Code::Unauthenticated) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), Box::pin(rejected)).await.unwrap();
}

/// The files below a folder, but for those that are there to hold keys.
fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        match entry.is_dir() {
            true if entry.ends_with("tls") => {}
            true => files(&entry, found),
            false if entry.ends_with("reserved-space") => {}
            false => found.push(entry),
        }
    }
}

fn contains(place: &[u8], secret: &str) -> bool {
    // The search of `str` is optimized even in a development build.
    String::from_utf8_lossy(place).contains(secret)
}

/// Two nodes, each behind recorders. All that they write, log, answer and send is searched for every secret of the run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_secret_is_written_shown_or_sent() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (nodes, clients) = (folder.path().join("nodes"), folder.path().join("clients"));
    [&nodes, &clients].into_iter().for_each(|folder| std::fs::create_dir(folder).unwrap());
    let ports = free_ports(4).unwrap();
    let mut recorders = Vec::new();
    for port in &ports {
        recorders.push(Recorder::before(format!("127.0.0.1:{port}")).await);
    }
    let node = |number: usize, more: &[&str]| {
        let [client, raft] = [&recorders[2 * number].address, &recorders[2 * number + 1].address];
        let args = [&["--cluster", "--advertise", client, "--advertise-raft", raft], more, PATIENT_TIMEOUTS].concat();
        let own = (ports[2 * number], ports[2 * number + 1]);
        LocalNode::new("phoenixmldb-server", &format!("node{}", number + 1), &nodes, own, &args).unwrap()
    };
    let data = nodes.join("node1").display().to_string();
    drop(ok(&cli(&[], &["init", "--node-id", "node1", "--cluster-id", "c", "--shards", "2", "--data", &data])));
    let mut first = node(0, &[]);
    first.start().unwrap();
    let at = vec![recorders[0].address.clone()];
    let open = client(at.clone());
    until("the cluster is formed", || async { open.get_cluster().await.is_ok_and(|cluster| balanced(&cluster)) }).await;

    let run = |args: &[&str]| tokio::task::block_in_place(|| ok(&cli(&at, args)));
    let (ca, password) = (clients.join("ca.crt"), write_private(&clients.join("password"), PASSWORD));
    let ca_file = ca.display().to_string();
    run(&["secure", "peers", "--ca", &ca_file]);
    run(&["user", "add", "anna", "--role", "admin", "--password-file", &password, "--tls-ca", &ca_file]);
    let login = ["--tls-ca", &ca_file, "--user", "anna", "--secret-file", &password];
    let as_anna = |args: &[&str]| run(&[args, &login].concat());
    let token = as_anna(&["token", "--for", "node2"]);
    let key = as_anna(&["key", "create", "anna"]);
    let pair = clients.join("anna.pem").display().to_string();
    as_anna(&["key", "certificate", "anna", "--to", &pair]);
    let token_file = write_private(&clients.join("token"), &token);
    let mut second = node(1, &["--peers", &recorders[1].address, "--join-token-file", &token_file]);
    second.start().unwrap();
    let admin = signed_in(at.clone(), &ca, anna());
    until("two nodes", || async {
        admin.get_security().await.is_ok_and(|security| {
            security.nodes.len() == 2 && security.nodes.iter().all(|node| node.obstacle.is_empty())
        })
    })
    .await;
    // The certificate signs in without a header.
    let by_certificate = run(&["whoami", "--tls-ca", &ca_file, "--tls-cert", &pair, "--tls-key", &pair]);
    assert!(by_certificate.contains("anna"), "{by_certificate}");
    admin.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    admin.put_document("orders", "o1.xml", "<o/>").await.unwrap();
    let backup = folder.path().join("backup.tar").display().to_string();
    as_anna(&["backup", "--to", &backup]);

    let line = |text: &str| {
        let secret = text.split("PRIVATE KEY-----").nth(1).unwrap();
        secret.lines().find(|line| line.len() > 20).unwrap().to_owned()
    };
    let authorities = std::fs::read_to_string(nodes.join("node1/tls/authorities.json")).unwrap();
    let secrets = [
        PASSWORD.to_owned(),
        key.trim().rsplit('_').next().unwrap().to_owned(),
        line(&token),
        line(&std::fs::read_to_string(&pair).unwrap()),
        line(&std::fs::read_to_string(nodes.join("node1/tls/node.pem")).unwrap()),
        line(&authorities.replace("\\n", "\n")),
    ];
    let mut places = vec![
        ("events".to_owned(), as_anna(&["events"]).into_bytes()),
        ("configuration".to_owned(), as_anna(&["config", "show"]).into_bytes()),
        ("doctor".to_owned(), cli(&at, &[&["doctor"][..], &login].concat()).stdout),
        ("status".to_owned(), as_anna(&["status", "--verbose", "--json"]).into_bytes()),
        ("backup".to_owned(), std::fs::read(&backup).unwrap()),
    ];
    for running in [&first, &second] {
        let of = format!("/proc/{}", running.pid().unwrap());
        let shown = ["cmdline", "environ"].map(|name| std::fs::read(format!("{of}/{name}")).unwrap()).concat();
        places.push((format!("what ps shows of {}", running.name), shown));
    }
    let mut found = Vec::new();
    files(&nodes, &mut found);
    places.extend(found.iter().map(|file| (file.display().to_string(), std::fs::read(file).unwrap_or_default())));
    places.extend(recorders.iter().enumerate().map(|(number, recorder)| (format!("port {number}"), recorder.passed())));
    for secret in &secrets {
        assert!(secret.len() > 20, "{secret}");
        for (name, place) in &places {
            assert!(!contains(place, secret), "{name} has {secret}");
        }
    }
    // The search finds what is there.
    assert!(places.iter().any(|(name, place)| name.ends_with("map.json") && contains(place, "$argon2id$")));
    assert!([0, 1, 3].iter().all(|port: &usize| recorders[*port].passed().len() > 1_000));
}
