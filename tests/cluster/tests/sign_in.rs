//! Signing in where it is not easy: from another machine, at a cluster that is not known yet, and beside wrong passwords.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Code, Credentials};
use phoenixmldb_cluster_tests::hosts::Hosts;
use phoenixmldb_cluster_tests::load::PacedLoad;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, signed_in, user, write_private};
use phoenixmldb_cluster_tests::{drill_size, left_to_ci, skipped, small_single, turn, until};

/// A test vector of crypt_blowfish, for the password U*U.
const HASH: &str = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";

/// Runs `phoenixmldb-cluster` on a host. Returns its exit code, and all that it prints.
fn run(hosts: &Hosts, host: u32, args: &str) -> (i32, String) {
    let (code, out, error) = hosts.run(host, &format!("HOME=/data phoenixmldb-cluster {args}"));
    (code, out + &error)
}

#[track_caller]
fn assert_ends((code, text): (i32, String), exit: i32, says: &str) {
    assert!(code == exit && text.contains(says), "{code} {text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_wants_logins_is_closed_from_its_own_machine() {
    if left_to_ci("root, for network namespaces") {
        return;
    }
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(2) else { return skipped("network namespaces need root and `ip`") };
    let password = write_private(&hosts.folder().join("password"), PASSWORD);
    hosts.start(1, "phoenixmldb-server --data /data/d --bind :: --shards 1 --require-auth");
    until("the node is ready", || async { run(&hosts, 1, "ready").0 == 0 }).await;
    assert_ends(
        run(&hosts, 2, "-e node1 status"),
        4,
        "this node requires authentication, but the cluster has no users yet",
    );

    let close = format!("secure --all --user anna --secret-file {password} --ca /data/ca.crt");
    assert_ends(run(&hosts, 1, &close), 8, "add --yes");
    let short = write_private(&hosts.folder().join("short"), "secret");
    assert_ends(run(&hosts, 1, &format!("{close} --yes").replace(&password, &short)), 2, "it must be 12 to 1024 bytes");
    assert_ends(run(&hosts, 1, "secure"), 0, "Level: peers");
    for _ in 0..2 {
        assert_ends(run(&hosts, 1, &format!("{close} --yes")), 0, "Level: clients");
    }
    assert_ends(run(&hosts, 1, "whoami"), 0, "anna");
    assert_ends(run(&hosts, 1, "secure"), 0, "Login: required");
    let shown = run(&hosts, 1, &format!("secure --user anna --secret-file {password} --tls-ca /data/ca.crt")).1;
    let fingerprint = shown.lines().find_map(|line| line.strip_prefix("Fingerprint: ")).unwrap();

    // The other machine trusts the cluster once somebody has compared the fingerprint, and sends no password before.
    let login = format!("-e node1 login anna --secret-file {password}");
    assert_ends(run(&hosts, 2, &login), 4, &format!("has fingerprint {fingerprint}, which has not been confirmed"));
    assert_ends(run(&hosts, 2, &format!("{login} --trust 00")), 4, "which has not been confirmed");
    assert_ends(run(&hosts, 2, &format!("{login} --trust {}", fingerprint.to_uppercase())), 0, "logged in as anna");
    assert_ends(run(&hosts, 2, "whoami"), 0, "anna");
    hosts.kill(1);
    clients_of_a_file_without_tls_go_on_with_plain_passwords(&mut hosts).await;
}

async fn clients_of_a_file_without_tls_go_on_with_plain_passwords(hosts: &mut Hosts) {
    // The client must not remember the earlier server at this address.
    assert_eq!(hosts.run(2, "rm -r /data/.config").0, 0);
    let users = format!(r#"{{"authentication": {{"enabled": true, "users": {{"anna": "{HASH}"}}}}}}"#);
    let (config, password) = (
        write_private(&hosts.folder().join("server.json"), &users),
        write_private(&hosts.folder().join("password"), "U*U"),
    );
    hosts.start(1, &format!("phoenixmldb-server --data /data/plain --bind :: --shards 1 --config {config}"));
    let whoami = format!("-e node1 whoami --user anna --secret-file {password}");
    until("anna can sign in", || async { run(hosts, 2, &format!("{whoami} --allow-plain-passwords")).0 == 0 }).await;
    assert_ends(run(hosts, 2, &whoami), 4, "not encrypted, so no password, API key or token was sent");
    assert!(std::fs::read_to_string(hosts.log(1)).unwrap().contains("passwords are accepted without TLS"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_passwords_of_others_hold_up_no_user_and_no_heartbeat() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, open) = small_single(folder.path()).await;
    let at = vec![node.client.clone()];
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let too_early = refusal(open.require_login(true).await);
    assert_eq!(too_early.message, "permission denied: an anonymous client needs admin");
    let anna = user(&at, "anna");
    anna.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let term = anna.get_cluster().await.unwrap().control_term;

    let load = PacedLoad::start(&anna, "orders").await;
    let mut mistyping = tokio::task::JoinSet::new();
    for number in 0..drill_size(8, 24) {
        // Half of them have anna's name, and come from her address.
        let user = if number % 2 == 0 { "anna".to_owned() } else { format!("user{number}") };
        let client =
            signed_in(at.clone(), Credentials::Password { user, password: format!("wrong password {number}") });
        mistyping.spawn(async move {
            let mut refusals = Vec::new();
            for _ in 0..5 {
                refusals.push(refusal(client.who_am_i().await));
            }
            refusals
        });
    }
    let refusals = mistyping.join_all().await.concat();
    load.finish().await;
    assert!(refusals.iter().all(|refused| matches!(refused.code, Code::Unauthenticated | Code::Overloaded)));
    assert!(refusals.iter().any(|refused| refused.message == "too many failed login attempts from this address"));
    let after = anna.get_cluster().await.unwrap();
    assert!(
        after.control_term == term && !after.events.iter().any(|event| event.text.contains("is down")),
        "{after:?}"
    );

    // A program gets a second key while the first one works.
    let keys = [anna.create_key("anna", None).await.unwrap(), anna.create_key("anna", None).await.unwrap()];
    let [old, new] = keys.clone().map(|key| signed_in(at.clone(), Credentials::Key(key.key)));
    assert!(old.who_am_i().await.is_ok() && new.who_am_i().await.is_ok());
    anna.remove_key(&keys[0].id).await.unwrap();
    assert_eq!(refusal(old.who_am_i().await).message, "this API key is invalid or has expired");
    new.who_am_i().await.unwrap();
}
