//! The authority of a cluster: a company signs it, and it outlives the certificates of all nodes.

use phoenixmldb_cluster_tests::secrets::write_private;
use phoenixmldb_cluster_tests::{
    SMALL_CLUSTER, cli, formed, left_to_ci, ok, refused, skipped, small_single, turn, until,
};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_tls::{Authority, CERTIFICATE_MS, Certificate, new_key};
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The authority that signs nodes, from the folder of a controller.
fn authority(folder: &Path) -> Authority {
    let written = std::fs::read(folder.join("tls/authorities.json")).unwrap();
    let written: serde_json::Value = serde_json::from_slice(&written).unwrap();
    let text = |key: &str| written[key].as_str().unwrap();
    Authority::from_text(text("node_certificate"), text("node_link"), text("node_key")).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_comes_back_when_none_of_its_certificates_is_valid() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, SMALL_CLUSTER).unwrap();
    drop(formed(&mut cluster).await);
    let folders = ["node1", "node2", "node3"].map(|name| folder.path().join(name));
    until("all controllers have the keys", || async {
        folders.iter().all(|node| node.join("tls/authorities.json").exists())
    })
    .await;
    let now_ms = SystemClock.wall_ms();
    let have_ended = now_ms - 2 * CERTIFICATE_MS;
    let are_not_yet_valid = now_ms + 2 * CERTIFICATE_MS;
    for issued_ms in [have_ended, are_not_yet_valid] {
        restart_with_certificates_from(&mut cluster, &folders, issued_ms).await;
    }

    // The key of the CA is lost on every controller.
    cluster.nodes.iter_mut().for_each(|node| node.kill().unwrap());
    folders.iter().for_each(|node| std::fs::remove_file(node.join("tls/authorities.json")).unwrap());
    let client = formed(&mut cluster).await;
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&cluster.endpoints(), args));
    assert!(refused(&run(&["secure", "--new-authority"])).1.contains("if the key is lost, add --yes"));
    drop(ok(&run(&["secure", "--new-authority", "--yes", "--timeout", "60s"])));
    client.create_join_token("node4").await.unwrap();
}

async fn restart_with_certificates_from(cluster: &mut LocalCluster, folders: &[PathBuf], issued_ms: u64) {
    cluster.nodes.iter_mut().for_each(|node| node.kill().unwrap());
    for node in folders {
        let own = node.join("tls/node.pem");
        let subject = Certificate::from_text(&std::fs::read_to_string(&own).unwrap()).unwrap().subject.unwrap();
        let (key, public) = new_key().unwrap();
        write_private(&own, &(authority(node).sign(&subject, &[], &public, issued_ms).unwrap() + &key));
    }
    let client = formed(cluster).await;
    until("every node has a current certificate", || async {
        let now_ms = SystemClock.wall_ms();
        let is_current = |ends_ms| (now_ms..now_ms + 2 * CERTIFICATE_MS).contains(&ends_ms);
        let security = client.get_security().await;
        security.is_ok_and(|security| {
            security.level == "peers" && security.nodes.iter().all(|node| is_current(node.ends_ms))
        })
    })
    .await;
}

/// The commands of `docs/operate/tls.md`, with OpenSSL as the company and curl as a client that knows nothing of the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_trust_a_company_accept_a_cluster_that_it_has_signed() {
    if left_to_ci("OpenSSL 3 and curl") {
        return;
    }
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let programs = phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap();
    let path = format!("{}:{}", programs.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let (node, _) = small_single(folder.path()).await;
    let shell = |line: &str| -> Output {
        let mut command = Command::new("sh");
        command.args(["-ec", line]).current_dir(folder.path()).env("PATH", &path).env("HOME", folder.path());
        tokio::task::block_in_place(|| command.env("PHOENIXMLDB_ENDPOINTS", &node.client).output().unwrap())
    };
    if !shell("command -v curl; openssl x509 -help 2>&1 | grep -q copy_extensions").status.success() {
        return skipped("curl or OpenSSL 3 is missing");
    }
    let company = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=Company -keyout company.key -out company.crt";
    drop(ok(&shell(&format!("{company}; phoenixmldb-cluster secure tls --ca first.crt"))));
    let accepts = |ca: &str| {
        shell(&format!("curl --noproxy '*' -sS --cacert {ca} https://{}/ready", node.client)).status.success()
    };
    assert!(accepts("first.crt") && !accepts("company.crt"));
    for (file, why) in
        [("company.key", "contains no PEM certificate"), ("company.crt", "none of its certificates matches the key")]
    {
        let (code, error) = refused(&shell(&format!("phoenixmldb-cluster secure --chain {file}")));
        assert!(code == 2 && error.contains(why), "{code} {error}");
    }

    let page =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate/tls.md")).unwrap();
    let documented =
        page.split("```sh\n").find(|block| block.starts_with("phoenixmldb-cluster secure --request")).unwrap();
    let shown = ok(&shell(documented.split("```").next().unwrap()));
    assert!(shown.contains("signed by CN=Company"), "{shown}");
    until("the node shows the chain", || async { accepts("company.crt") }).await;

    let install_permitting = |network: &str| {
        shell(&format!(
            "echo 'nameConstraints=critical,permitted;DNS:example.com,permitted;IP:{network}/255.0.0.0' > names.cnf
             openssl x509 -req -in cluster.csr -copy_extensions copy -extfile names.cnf -days 9 \
                 -CA company.crt -CAkey company.key -out constrained.crt
             phoenixmldb-cluster secure --chain constrained.crt"
        ))
    };
    let (code, error) = refused(&install_permitting("10.0.0.0"));
    assert!(code == 2 && error.contains("its name constraints do not permit 127.0.0.1"), "{code} {error}");
    drop(ok(&install_permitting("127.0.0.0")));
    let names =
        format!("openssl s_client -connect {} </dev/null | openssl x509 -noout -ext subjectAltName", node.client);
    until("the certificate has only permitted names", || async { !ok(&shell(&names)).contains("localhost") }).await;
    assert!(accepts("company.crt"));
    let shown = ok(&shell("phoenixmldb-cluster secure"));
    assert!(shown.contains("Warning: the certificate chain of the external CA expires in 8 days"), "{shown}");

    drop(ok(&shell("phoenixmldb-cluster secure --new-authority")));
    assert!(accepts("company.crt") && accepts("first.crt"), "the old authority vouches for the new one");
    drop(ok(&shell("phoenixmldb-cluster secure --no-chain")));
    until("the node shows it no more", || async { !accepts("company.crt") }).await;
    until("the certificate has all names again", || async { ok(&shell(&names)).contains("localhost") }).await;
}
