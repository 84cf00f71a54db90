//! Repositories of backups in a directory and in a bucket of a real S3 server, and restores that appear at once.

use crate::backup::{contents, fill, mark_of, put};
use crate::shared::delete_containers;
use phoenixmldb_client::documents::{PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_cluster_tests::{
    cli, cli_command, healthy, left_to_ci, ok, refused, single_with, skipped, stored, turn, until,
};
use phoenixmldb_local::{LocalNode, free_ports};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

fn json(output: &Output) -> Value {
    serde_json::from_str(&ok(output)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repository_restores_any_of_its_times_and_expires_old_chains() {
    let _turn = turn().await;
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_lost, client) = single_with(folders[0].path(), &["--shards", "3"]).await;
    let (_new, new_client) = single_with(folders[1].path(), &["--shards", "3"]).await;
    let path = |name: &str| folders[0].path().join(name).display().to_string();
    let repository = path("repository");
    let key = path("backup.key");
    let public_key = ok(&cli(&[], &["backup", "keygen", &key]));
    let backup = |client: &Client, flags: &[&str]| {
        let always = ["backup", "--repository", &repository, "--encrypt-to", public_key.trim(), "--json"];
        cli(&client.nodes(), &[&always, flags].concat())
    };
    let restore = |flags: &[&str]| cli(&new_client.nodes(), &[&["restore", "--from", &repository], flags].concat());

    fill(&client).await;
    let mut taken = vec![(json(&backup(&client, &[])), contents(&client, None).await)];
    // The job has no secret key, so these can only be incremental through the change feed.
    put(&client, "orders", "2026/1.xml", "<order customer='moved'/>", &[("status", "open")]).await;
    put(&client, "notes", "large.xml", &format!("<a>{}</a>", "x".repeat(300_000)), &[]).await;
    put(&client, "notes", "brief.xml", "<a/>", &[]).await;
    for (container, name) in [("notes", "brief.xml"), ("accounts", "a1"), ("orders", "2026/2.xml")] {
        client.delete_document(container, name, false).await.unwrap();
    }
    taken.push((json(&backup(&client, &[])), contents(&client, None).await));
    client.rename_container("notes", "memos").await.unwrap();
    put(&client, "memos", "large.xml", "<a/>", &[]).await;
    client.delete_container("accounts", false).await.unwrap();
    client.create_container("accounts", ContainerOptions::default(), false).await.unwrap();
    put(&client, "accounts", "a1", "<account>1</account>", &[]).await;
    taken.push((json(&backup(&client, &[])), contents(&client, None).await));
    assert_eq!(taken.iter().map(|(it, _)| it["incremental"] == true).collect::<Vec<_>>(), [false, true, true]);
    let whole = json(&cli(&client.nodes(), &["backup", "--to", &path("whole.tar"), "--json"]));
    assert_eq!((&taken[2].0["documents"], &taken[2].0["bytes"]), (&whole["documents"], &whole["bytes"]));

    // An export as of the first backup has the order that was deleted afterwards.
    let first = taken[0].0["timestamp"].as_str().unwrap();
    assert_eq!(
        json(&cli(&client.nodes(), &["export", "orders", &path("then"), "--at", first, "--json"]))["documents"],
        30
    );
    for (backup, expected) in &taken {
        ok(&restore(&["--identity", &key, "--at", backup["time"].as_str().unwrap()])).clear();
        assert!(contents(&new_client, None).await == *expected, "{backup}");
        delete_containers(&new_client).await;
    }
    ok(&cli(&[], &["backup", "keygen", &path("other.key")])).clear();
    for (output, status, reason) in [
        (restore(&[]), 1, "--identity FILE"),
        (restore(&["--identity", &path("other.key")]), 1, "another key"),
        (restore(&["--identity", &key, "--at", "2020-01-01T00:00:00Z"]), 1, "no backup from 2020"),
        (backup(&new_client, &["--keep", "1ms"]), 8, "belongs to another cluster"),
        (cli(&client.nodes(), &["backup", "--repository", &repository]), 8, "add --encrypt-to"),
        (backup(&client, &["--container", "orders"]), 8, "backups of all containers"),
    ] {
        let (code, why) = refused(&output);
        assert!(code == status && why.contains(reason), "{why}");
    }

    // A chain with a gap is neither restored nor extended.
    let file = |backup: &Value| backup["file"].as_str().unwrap().to_owned();
    std::fs::remove_file(file(&taken[1].0)).unwrap();
    let (_, why) = refused(&restore(&["--identity", &key]));
    assert!(why.contains("is missing") && why.contains(taken[0].0["time"].as_str().unwrap()), "{why}");
    assert_eq!(json(&backup(&client, &[]))["incremental"], false);

    // Nothing expires in favor of a damaged backup.
    let damaged = file(&json(&backup(&client, &["--full"])));
    let mut bytes = std::fs::read(&damaged).unwrap();
    bytes[900] ^= 1;
    std::fs::write(&damaged, bytes).unwrap();
    let (code, why) = refused(&backup(&client, &["--keep", "1ms"]));
    assert!(code == 9 && why.contains("is corrupt") && Path::new(&file(&taken[0].0)).exists(), "{why}");
    assert_eq!(refused(&cli(&[], &["backup", "verify", &repository, "--all"])).0, 1);
    std::fs::write(path("repository/notes.txt"), "not ours").unwrap();
    assert_eq!(json(&backup(&client, &["--keep", "1ms"]))["expired"], 3);
    assert_eq!(json(&backup(&client, &["--keep", "1ms", "--full"]))["expired"], 2);
    assert!(ok(&cli(&[], &["backup", "verify", &repository, "--all"])).contains("is intact: 3 backups"));
    assert_eq!(std::fs::read_dir(&repository).unwrap().count(), 7);

    // Archives that were copied without their records still belong to their cluster.
    let files = std::fs::read_dir(&repository).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().unwrap() == "json").for_each(|file| std::fs::remove_file(file).unwrap());
    for (flags, reason) in [(&[][..], "no records"), (&["--identity", &key], "another cluster")] {
        let (code, why) = refused(&backup(&new_client, flags));
        assert!(code == 8 && why.contains(reason), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_container_appears_whole_or_not_at_all() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single_with(folder.path(), &["--shards", "2"]).await;
    let file = folder.path().join("backup.tar").display().to_string();
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    put(&client, "c", "a", "<a/>", &[]).await;
    put(&client, "c", "b", "<b/>", &[]).await;
    client.put_binary("c", "logo", "image/png", vec![0xff; 9], PutOptions::default()).await.unwrap();
    ok(&cli(&client.nodes(), &["backup", "--to", &file])).clear();
    delete_containers(&client).await;

    // What an interrupted restore leaves.
    client.mark_atomic_restore(mark_of(&file, vec!["c".into()]), 0).await.unwrap();
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    client.restore_document("c", "a", "<a/>", PutOptions::default()).await.unwrap();
    let during = client.begin(TransactionOptions::default()).await.unwrap();
    for error in [
        client.query("count(collection('c'))").await.err(),
        client.get_document("c", "a", Consistency::Strong).await.err(),
        client.list_documents("c", "", 9, "").await.err(),
        client.put_document("c", "new", "<n/>").await.err(),
        client.delete_document("c", "a", false).await.err(),
    ] {
        let error = error.unwrap();
        assert!(error.code() == Some(Code::ContainerNotFound) && error.to_string().contains("restore"), "{error}");
    }
    assert_eq!(json(&cli(&client.nodes(), &["backup", "--to", &format!("{file}2"), "--json"]))["containers"], 0);

    assert!(ok(&cli(&client.nodes(), &["restore", "--from", &file])).contains("1 already present"));
    assert_eq!(client.query("count(collection('c'))").await.unwrap().items[0].text, "2");
    assert!(client.document_exists("c", "logo").await.unwrap());
    // A snapshot from the middle of the restore has only one of the documents.
    let earlier = ReadOptions { at_timestamp: Some(during.info().start_timestamp), ..ReadOptions::default() };
    for error in [client.get_document_with("c", "a", earlier).await.err(), during.get("c", "a").await.err()] {
        assert_eq!(error.unwrap().code(), Some(Code::ContainerNotFound));
    }
}

const ACCESS_KEY: &str = "test-access-key";
const SECRET_KEY: &str = "test-secret-key";

struct Minio {
    process: Child,
    address: String,
}

impl Minio {
    /// Serves the bucket `backups` on loopback. `None`: MinIO is not installed.
    async fn start(folder: &Path) -> Option<Self> {
        std::fs::create_dir_all(folder.join("backups")).unwrap();
        let address = format!("127.0.0.1:{}", free_ports(1).unwrap()[0]);
        let mut command = Command::new("minio");
        command.args(["server", "--address", &address]).arg(folder).env("HOME", folder.parent().unwrap());
        command.envs([("MINIO_ROOT_USER", ACCESS_KEY), ("MINIO_ROOT_PASSWORD", SECRET_KEY)]);
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let minio = Self { process: command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok()?, address };
        until("the bucket can be listed", || async {
            with_s3(&[], &minio.address, &["backup", "ls", "s3://backups"]).output().unwrap().status.success()
        })
        .await;
        Some(minio)
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

/// A command that can reach only `server`, whatever the environment of the test says.
fn with_s3(nodes: &[String], server: &str, args: &[&str]) -> Command {
    let mut command = cli_command(nodes, args);
    let is_relevant = |name: &String| name.starts_with("AWS_") || name.to_uppercase().ends_with("_PROXY");
    std::env::vars().map(|(name, _)| name).filter(is_relevant).for_each(|name| _ = command.env_remove(name));
    command.envs([("AWS_ACCESS_KEY_ID", ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", SECRET_KEY)]);
    for name in ["AWS_ENDPOINT_URL", "AWS_EC2_METADATA_SERVICE_ENDPOINT"] {
        command.env(name, format!("http://{server}"));
    }
    command
}

/// Serves each connection to a new port on a thread of its own, and returns the address.
fn serve(handle: impl Fn(TcpStream) + Clone + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let handle = handle.clone();
            std::thread::spawn(move || handle(connection));
        }
    });
    address
}

/// Passes connections on to `server`, and breaks the one with which the bytes sent reach `cut_at`.
fn flaky_link(server: String, cut_at: u64, stays_broken: bool) -> String {
    let sent = Arc::new(AtomicU64::new(0));
    serve(move |mut near| {
        let mut far = TcpStream::connect(&server).unwrap();
        let [mut responses, mut back] = [&far, &near].map(|stream| stream.try_clone().unwrap());
        std::thread::spawn(move || std::io::copy(&mut responses, &mut back));
        let mut buffer = vec![0; 1 << 16];
        while let Ok(read @ 1..) = near.read(&mut buffer) {
            let before = sent.fetch_add(read as u64, Ordering::Relaxed);
            let is_cut = before + read as u64 >= cut_at && (stays_broken || before < cut_at);
            if is_cut || far.write_all(&buffer[..read]).is_err() {
                break;
            }
        }
        [near, far].iter().for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    })
}

/// Stands in for the instance metadata service, and counts its requests.
fn metadata_service(requests: Arc<AtomicU64>) -> String {
    serve(move |mut connection| {
        let mut head = Vec::new();
        let mut byte = [0];
        while !head.ends_with(b"\r\n\r\n") && connection.read_exact(&mut byte).is_ok() {
            head.push(byte[0]);
        }
        requests.fetch_add(1, Ordering::Relaxed);
        let credentials = serde_json::json!({
            "AccessKeyId": ACCESS_KEY, "SecretAccessKey": SECRET_KEY, "Token": "", "Expiration": "2100-01-01T00:00:00Z",
        });
        let is_for_role = String::from_utf8_lossy(&head).contains("security-credentials/role");
        let body = if is_for_role { credentials.to_string() } else { "role".to_owned() };
        drop(write!(
            connection,
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        ));
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_has_whole_backups_or_none() {
    if left_to_ci("minio") {
        return;
    }
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let Some(minio) = Minio::start(&folder.path().join("s3")).await else {
        return skipped("backups to S3 need minio, from the conda-forge package minio-server");
    };
    let mut node = LocalNode::single(folder.path(), free_ports(1).unwrap()[0]).unwrap();
    node.add_args(&["--shards", "2", "--backup-destinations", "s3://backups/nodes"]);
    // The node ignores the variables that are emptied here.
    for (name, value) in with_s3(&[], &minio.address, &[]).get_envs() {
        if !name.to_string_lossy().starts_with("PHOENIXMLDB_") {
            node.set_variable(name.to_str().unwrap(), value.unwrap_or_default().to_str().unwrap());
        }
    }
    node.start().unwrap();
    let client = phoenixmldb_cluster_tests::client(vec![node.client.clone()]);
    healthy(&client).await;
    let via = |server: &str, args: &[&str]| with_s3(&client.nodes(), server, args);
    let run = |args: &[&str]| via(&minio.address, args).output().unwrap();
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    // More than one part of an upload.
    let noise: Vec<u8> = (0..20 << 17).flat_map(|_| rand::random::<u64>().to_le_bytes()).collect();
    client.put_binary("c", "noise", "image/png", noise.clone(), PutOptions::default()).await.unwrap();

    let repository = "s3://backups/größe 1+1/db";
    let backup = ["backup", "--repository", repository, "--keep", "1ms", "--json"];
    let broken = flaky_link(minio.address.clone(), 18 << 20, true);
    let (code, why) = refused(&via(&broken, &backup).args(["--timeout", "8s"]).output().unwrap());
    assert!(code == 1 && why.contains("s3://backups/") && why.contains("the network"), "{why}");
    assert_eq!(ok(&run(&["backup", "ls", &format!("{repository}/")])).lines().count(), 1, "only the header");
    let recovering = flaky_link(minio.address.clone(), 5 << 20, false);
    assert_eq!(json(&via(&recovering, &backup).output().unwrap())["incremental"], false);
    put(&client, "c", "new.xml", "<a/>", &[]).await;
    assert_eq!(json(&run(&backup))["incremental"], true);
    client.delete_container("c", false).await.unwrap();
    ok(&run(&["restore", "--from", repository])).clear();
    assert!(client.get_document("c", "noise", Consistency::Strong).await.unwrap().content == noise);
    assert_eq!(stored(&client, "c", "new.xml").await.unwrap(), "<a/>");

    let (code, why) = refused(&run(&["backup", "--to", "s3://backups/x.tar", "--via-nodes"]));
    assert!(code == 8 && why.contains("backup.destinations"), "{why}");
    // The link of the command breaks after a fraction of the backup, which only the node transfers.
    let narrow = flaky_link(minio.address.clone(), 200 << 10, true);
    ok(&via(&narrow, &["backup", "--repository", "s3://backups/nodes", "--via-nodes"]).output().unwrap()).clear();
    client.delete_container("c", false).await.unwrap();
    ok(&run(&["restore", "--from", "s3://backups/nodes", "--via-nodes"])).clear();
    assert!(client.get_document("c", "noise", Consistency::Strong).await.unwrap().content == noise);

    client.delete_document("c", "noise", false).await.unwrap();
    let expired = [(); 2].map(|()| json(&run(&[&backup[..], &["--full"]].concat()))["expired"].clone());
    assert_eq!(expired, [0, 2]);
    assert!(ok(&run(&["backup", "verify", repository, "--all"])).contains("is intact: 2 backups"));
    let object = "s3://backups/one.tar";
    ok(&run(&["backup", "--to", object])).clear();
    ok(&run(&["backup", "--to", object, "--overwrite"])).clear();
    let verify = || via(&minio.address, &["backup", "verify", object]);
    assert!(ok(&verify().output().unwrap()).contains("is intact: 1 document"));

    let requests = Arc::new(AtomicU64::new(0));
    let mut without_keys = verify();
    without_keys.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
    without_keys.env("AWS_EC2_METADATA_SERVICE_ENDPOINT", format!("http://{}", metadata_service(requests.clone())));
    for (output, reason) in [
        (run(&["backup", "--to", object]), "one.tar exists"),
        (run(&["backup", "--to", "s3://backups/"]), "--repository"),
        (run(&["backup", "--to", "s3://absent/x.tar"]), "create the bucket"),
        (run(&["restore", "--from", "s3://backups/none.tar"]), "does not exist"),
        (verify().env("AWS_SECRET_ACCESS_KEY", "test-wrong-key").output().unwrap(), "SignatureDoesNotMatch"),
        (verify().env("AWS_ACCESS_KEY_ID", "test-wrong-key").output().unwrap(), "InvalidAccessKeyId"),
        (without_keys.output().unwrap(), "no credentials"),
    ] {
        let (code, why) = refused(&output);
        assert!(code == 1 && why.contains(reason) && !why.contains("test-"), "{why}");
    }
    assert_eq!(requests.load(Ordering::Relaxed), 0);
    ok(&without_keys.env("AWS_EC2_METADATA_DISABLED", "false").output().unwrap()).clear();
}
