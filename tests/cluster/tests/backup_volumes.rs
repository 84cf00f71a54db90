//! Backups that the nodes write and read in parallel.

use crate::backup::{contents, fill, put};
use crate::shared::delete_containers;
use phoenixmldb_client::admin_v1::SplitShardRequest;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user, write_private};
use phoenixmldb_cluster_tests::{cli, cli_command, formed, ok, refused, signal, single_with, turn, until};
use phoenixmldb_local::LocalCluster;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

fn json(output: &Output) -> Value {
    serde_json::from_str(&ok(output)).unwrap()
}

/// The files of a directory whose names end like this, in sorted order.
fn files(folder: impl AsRef<Path>, ending: &str) -> Vec<PathBuf> {
    let all = std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut found = Vec::from_iter(all.filter(|file| file.to_string_lossy().ends_with(ending)));
    found.sort();
    found
}

fn volumes_of(backup: &Value) -> Vec<PathBuf> {
    files(format!("{}.volumes", backup["file"].as_str().unwrap()), "")
}

async fn move_orders(client: &Client, round: u32) {
    for number in 0..10 {
        let order = format!("<order customer='C{}'/>", number + 10 * round);
        put(client, "orders", &format!("2026/{number}.xml"), &order, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_of_volumes_follows_moves_splits_and_retention() {
    let _turn = turn().await;
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let shared = folders[2].path().display().to_string();
    let (_lost, client) = single_with(folders[0].path(), &["--shards", "3", "--backup-destinations", &shared]).await;
    let (_new, new_client) = single_with(folders[1].path(), &["--shards", "2", "--backup-destinations", &shared]).await;
    let [repository, key] = ["repository", "backup.key"].map(|name| format!("{shared}/{name}"));
    let public_key = ok(&cli(&[], &["backup", "keygen", &key]));
    let backup = |flags: &[&str]| {
        let always = ["backup", "--repository", &repository, "--encrypt-to", public_key.trim(), "--json"];
        cli(&client.nodes(), &[&always, flags].concat())
    };

    fill(&client).await;
    let mut taken = vec![(json(&backup(&["--via-nodes"])), contents(&client, None).await)];
    // Each order leaves one volume for another, or stays in it by chance.
    move_orders(&client, 1).await;
    client.delete_document("accounts", "a1", false).await.unwrap();
    client.rename_container("notes", "memos").await.unwrap();
    taken.push((json(&backup(&["--via-nodes"])), contents(&client, None).await));
    client.split_shard(SplitShardRequest { total: Some(5), ..SplitShardRequest::default() }).await.unwrap();
    until("the shards are split", || async { client.get_topology().await.unwrap().shards.len() == 5 }).await;
    move_orders(&client, 2).await;
    client.delete_container("empty", false).await.unwrap();
    taken.push((json(&backup(&["--via-nodes"])), contents(&client, None).await));
    let kinds = taken.iter().map(|(it, _)| (it["incremental"] == true, volumes_of(it).len()));
    assert_eq!(Vec::from_iter(kinds), [(false, 3), (true, 3), (true, 3)]);

    for ((backup, expected), via) in taken.iter().zip([&["--via-nodes"][..], &[], &["--via-nodes"]]) {
        let restore = ["restore", "--from", &repository, "--identity", &key, "--at", backup["time"].as_str().unwrap()];
        ok(&cli(&new_client.nodes(), &[&restore, via].concat())).clear();
        assert!(contents(&new_client, None).await == *expected, "{backup}");
        delete_containers(&new_client).await;
    }
    let verify = |flags: &[&str]| cli(&client.nodes(), &[&["backup", "verify", &repository], flags].concat());
    for flags in [&["--all"][..], &["--identity", &key], &["--identity", &key, "--via-nodes"]] {
        assert!(ok(&verify(flags)).contains("is intact"));
    }

    // A chain does not mix the two kinds, and is not extended after it has lost a volume.
    assert_eq!(json(&backup(&[]))["incremental"], false);
    let full = json(&backup(&["--via-nodes"]));
    assert_eq!((&full["incremental"], &full["volumes"]), (&false.into(), &5.into()));
    std::fs::remove_file(&volumes_of(&full)[0]).unwrap();
    for flags in [&["--identity", &key][..], &["--identity", &key, "--via-nodes"]] {
        let (code, why) = refused(&verify(flags));
        assert!(code == 1 && why.contains("-0001-") && why.contains("is missing"), "{why}");
    }
    assert!(ok(&cli(&[], &["backup", "ls", &repository, "--json"])).contains("is missing or has changed"));
    let full = json(&backup(&["--via-nodes"]));
    assert_eq!(full["incremental"], false);

    // Nothing expires in favor of a damaged volume.
    let damaged = &volumes_of(&full)[1];
    let mut bytes = std::fs::read(damaged).unwrap();
    bytes[900] ^= 1;
    std::fs::write(damaged, bytes).unwrap();
    let (code, why) = refused(&backup(&["--via-nodes", "--keep", "1ms"]));
    assert!(code == 9 && why.contains("is corrupt") && volumes_of(&taken[0].0).len() == 3, "{why}");
    assert!(String::from_utf8_lossy(&verify(&["--all"]).stdout).contains("is corrupt"));
    ok(&backup(&["--via-nodes", "--keep", "1ms", "--full"])).clear();
    assert_eq!([".volumes", ".age", ".plan"].map(|ending| files(&repository, ending).len()), [2, 2, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_survives_a_node_and_is_resumed_after_a_failure() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let shared = folder.path().display().to_string();
    let mut cluster =
        LocalCluster::combined(folder.path(), 3, &["--shards", "6", "--backup-destinations", &shared]).unwrap();
    let client = formed(&mut cluster).await;
    fill(&client).await;
    let expected = contents(&client, None).await;
    let repository = format!("{shared}/repository");
    let at = cluster.endpoints();
    let backup = ["backup", "--repository", &repository, "--via-nodes", "--resume", "--json"];
    ok(&cli(&at, &backup)).clear();

    // A frozen node holds up its volume for seconds, in which a file takes the name of the archive.
    signal("STOP", &[cluster.node("node3").unwrap().pid().unwrap()]);
    let failing = cli_command(&at[..1], &backup).arg("--full").stderr(Stdio::piped()).spawn().unwrap();
    until("the backup has begun", || async { !files(&repository, ".plan").is_empty() }).await;
    let file = files(&repository, ".plan")[0].with_extension("").with_extension("").display().to_string();
    std::fs::write(&file, "").unwrap();
    let (_, why) = refused(&failing.wait_with_output().unwrap());
    assert!(why.contains("full.tar exists"), "{why}");
    std::fs::remove_file(&file).unwrap();
    let finished = files(format!("{file}.volumes"), ".tar");
    std::fs::remove_file(&finished[0]).unwrap();

    cluster.node("node3").unwrap().kill().unwrap();
    move_orders(&client, 1).await;
    let plan = files(&repository, ".plan").remove(0);
    let planned = std::fs::read(&plan).unwrap();
    let taken = json(&cli(&at, &backup));
    assert!(volumes_of(&taken).len() == 6 && volumes_of(&taken)[1..] == finished[1..], "{:?}", volumes_of(&taken));
    delete_containers(&client).await;
    ok(&cli(&at, &["restore", "--from", &repository, "--via-nodes"])).clear();
    assert!(contents(&client, None).await == expected, "the resumed backup has the first snapshot");

    // A plan stays where the command may not delete it. The other files are those of a command that was killed.
    std::fs::write(&plan, &planned).unwrap();
    assert!(!ok(&cli(&[], &["backup", "ls", &repository, "--json"])).contains("unfinished"));
    let killed = format!("{repository}/20200101T000000.000Z-full.tar");
    std::fs::write(format!("{killed}.0123456789abcdef.plan"), &planned).unwrap();
    std::fs::create_dir(format!("{killed}.volumes")).unwrap();
    std::fs::write(format!("{killed}.volumes/0123456789abcdef-0001-1.tar"), "").unwrap();
    ok(&cli(&at, &["backup", "--repository", &repository, "--via-nodes"])).clear();
    assert_eq!([".plan", ".volumes"].map(|ending| files(&repository, ending).len()), [0, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_use_only_their_destinations_and_the_rights_of_the_caller() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::create_dir(path("allowed")).unwrap();
    let (node, open) = single_with(folder.path(), &["--shards", "2", "--backup-destinations", &path("allowed")]).await;
    fill(&open).await;
    let at = vec![node.client.clone()];
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    anna.set_role("auditor", vec!["monitor".into(), "get:orders".into()]).await.unwrap();
    anna.add_user("otto", Some(PASSWORD), vec!["auditor".into()]).await.unwrap();
    anna.require_login(true).await.unwrap();
    let password = write_private(&folder.path().join("password"), PASSWORD);
    let run = |user: &str, args: &[&str]| cli(&at, &[args, &["--user", user, "--secret-file", &password]].concat());
    let [whole, changes, plain] =
        ["whole.tar", "changes.tar", "plain.tar"].map(|name| path(&format!("allowed/{name}")));
    let via = |user: &str, args: &[&str]| run(user, &[args, &["--via-nodes", "--json"]].concat());

    let replaced = volumes_of(&json(&via("otto", &["backup", "--to", &whole, "--container", "orders"])));
    let taken = json(&via("anna", &["backup", "--to", &whole, "--overwrite"]));
    assert!(volumes_of(&taken).len() == 2 && !replaced[0].exists());
    ok(&run("anna", &["backup", "--to", &plain])).clear();
    // The purge makes the cluster differ from the base, so the nodes compare with its volumes.
    ok(&run("anna", &["rm", "accounts", "a1", "--purge", "--yes"])).clear();
    ok(&via("anna", &["backup", "--to", &changes, "--since", &whole])).clear();
    let restore = ["restore", "--from", &changes, "--base", &whole, "--container", "accounts", "--as", "copy"];
    assert_eq!(json(&via("anna", &restore))["documents"], 39);

    let moved = path("allowed/moved.tar");
    std::fs::rename(&changes, &moved).unwrap();
    let (code, why) = refused(&via("anna", &["backup", "--to", &changes]));
    assert!(code == 8 && why.contains("volumes of another backup"), "{why}");
    let [stranded, home] = [changes, moved.clone()].map(|archive| format!("{archive}.volumes"));
    std::fs::rename(stranded, &home).unwrap();
    let verify = ["backup", "verify", &moved, "--base", &whole];
    ok(&via("anna", &verify)).clear();
    let damaged = volumes_of(&taken).pop().unwrap();
    let mut bytes = std::fs::read(&damaged).unwrap();
    bytes[520] ^= 1;
    std::fs::write(&damaged, bytes).unwrap();
    let (_, why) = refused(&via("anna", &verify));
    assert!(why.contains(&format!("{} is corrupt", damaged.display())), "{why}");

    let volume = volumes_of(&taken)[0].display().to_string();
    for (output, reason) in [
        (via("anna", &["backup", "--to", &path("outside.tar")]), "backup.destinations"),
        (via("anna", &["backup", "--to", "-"]), "standard output"),
        (via("otto", &["backup", "--to", &path("allowed/all.tar")]), "permission denied"),
        (via("anna", &["backup", "--to", &path("allowed/x.tar"), "--since", &plain]), "omit --via-nodes"),
        (run("anna", &["backup", "--to", &path("allowed/x.tar"), "--since", &whole]), "add --via-nodes"),
        (via("anna", &["restore", "--from", &plain]), "omit --via-nodes"),
        (run("anna", &["restore", "--from", &volume]), "one volume of a backup"),
    ] {
        let (_, why) = refused(&output);
        assert!(why.contains(reason), "{why}");
    }
    assert_eq!(files(folder.path(), ".plan").len() + files(folder.path(), ".volumes").len(), 0);

    // A task that the command would not send: it stores documents for a user who may not.
    let manifest = std::process::Command::new("tar").args(["-xOf", &whole, "manifest.json"]).output().unwrap();
    let manifest: Value = serde_json::from_slice(&manifest.stdout).unwrap();
    let store = serde_json::json!({ "store": {
        "chain": [{ "path": volume, "manifestSha256": manifest["volumes"][0]["manifestSha256"] }],
        "targets": [{ "savedId": manifest["containers"][0]["id"], "target": {
            "place": 0, "name": "orders", "exists": true, "isMarked": false, "isHidden": false, "isRepeated": false,
            "there": 0, "outdated": {},
        }}],
    }});
    let otto = user(&at, "otto");
    let task = |task: String| phoenixmldb_client::v1::RunVolumeTaskRequest { task, ..Default::default() };
    // Nor does the node write for an account that may only monitor, or outside the volumes of a plan.
    anna.add_user("scraper", Some(PASSWORD), vec!["monitor".into()]).await.unwrap();
    let planted = path("allowed/20990101T000000.000Z-full.tar");
    let write = serde_json::json!({ "write": {
        "plan": whole, "path": planted, "source": manifest, "range": manifest["volumes"][0]["range"], "containers": [],
        "recipients": [], "since": null, "known": "nothing",
    }});
    for (name, sent, code) in [
        ("otto", &store, Code::PermissionDenied),
        ("scraper", &write, Code::PermissionDenied),
        ("anna", &write, Code::Refused),
    ] {
        let responses = user(&at, name).run_volume_task(&node.client, task(sent.to_string())).await.unwrap();
        assert_eq!(refusal(futures::TryStreamExt::try_collect::<Vec<_>>(responses).await).code, code, "{name}");
    }
    assert!(!Path::new(&planted).exists());
    std::fs::copy(&volume, &planted).unwrap();
    let (_, why) = refused(&run("anna", &["restore", "--from", &path("allowed")]));
    assert!(why.contains("one volume of a backup"), "{why}");
    for malformed in ["", "[]", r#"{"erase":{}}"#, &"[".repeat(100_000)] {
        let answer = otto.run_volume_task(&node.client, task(malformed.to_owned())).await.map(drop);
        assert_eq!(refusal(answer).code, Code::InvalidArgument);
    }
}
