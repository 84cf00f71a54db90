//! A backup is the whole database: its restore has the same dates, versions, definitions, users and settings, and is as closed.

use crate::backup::{fill, put};
use phoenixmldb_client::documents::{ListOptions, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{
    ChangeKind, ContainerOptions, ContainerSettings, ListChangesRequest, NewDocument, OriginalVersion,
    RestoreVersionsRequest, RestoredVersion,
};
use phoenixmldb_client::{Client, Code, Credentials};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, signed_in, user, write_private};
use phoenixmldb_cluster_tests::{cli, ok, refused, single_with, turn};
use std::collections::BTreeSet;

/// The documents that are deleted at the end, and so are not listed.
const DELETED: [&str; 3] = ["2026/1.xml", "2026/2.xml", "a3"];

/// All that an administrator can find out about a database, one fact in each line.
async fn facts(client: &Client) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for container in client.list_containers(true).await.unwrap() {
        let name = &container.name;
        let definition = (&container.options, &container.settings, &container.rules, &container.placement);
        facts.insert(format!("{name}: {} documents, {definition:?}", container.documents));
        let has_history = container.settings.is_some_and(|settings| settings.history_ms > Some(0));
        let listed = client.list_documents(name, "", 1_000, "").await.unwrap().documents;
        let mut times = BTreeSet::new();
        for document in listed.iter().map(|info| info.name.as_str()).chain(DELETED) {
            let versions = client.list_versions(name, document, None, if has_history { 0 } else { 1 }).await.unwrap();
            let mut versions = versions.versions;
            // A purge leaves a deletion on every shard that had the document, and a backup keeps the last one.
            versions.dedup_by(|older, newer| older.kind() == ChangeKind::Delete && newer.kind() == ChangeKind::Delete);
            for version in versions {
                let line = format!("{name}/{document} at {}", version.version);
                times.insert(version.version);
                if version.kind() == ChangeKind::Delete {
                    facts.extend(has_history.then(|| format!("{line}: deleted")));
                    continue;
                }
                let options = ReadOptions { at_timestamp: Some(version.version), ..ReadOptions::default() };
                let got = client.get_document_with(name, document, options).await.unwrap();
                let info = got.document.unwrap();
                let dates = (info.created_ms, info.modified_ms);
                facts.insert(format!("{line}: {dates:?} {} {:?} {:?}", info.media_type, got.metadata, got.content));
            }
        }
        for at in times.into_iter().filter(|_| has_history) {
            let options = ListOptions { at_timestamp: Some(at), ..ListOptions::default() };
            let listed = client.list_documents_with(name, options).await.unwrap().documents;
            facts.insert(format!(
                "{name} at {at}: {:?}",
                Vec::from_iter(listed.iter().map(|info| (&info.name, info.version)))
            ));
        }
    }
    let found = client.query("count(collection('orders')/order[total = 77])").await.unwrap();
    facts.insert(format!("found by an index: {}", found.items[0].text));
    facts.insert(String::from_utf8(client.export_access().await.unwrap()).unwrap());
    let settings = client.change_settings([]).await.unwrap().into_iter();
    facts.extend(settings.filter(|setting| setting.key != "sharding.shardCount").map(|setting| format!("{setting:?}")));
    facts
}

/// Replaces, moves, deletes and recreates documents.
async fn change(client: &Client, round: u32) {
    for number in 0..4 {
        let order = format!("<order customer='C{}'><total>{}</total></order>", number + 9 * round, 75 + round);
        put(client, "orders", &format!("2026/{number}.xml"), &order, &[("round", round.to_string().as_str())]).await;
        put(client, "accounts", &format!("a{number}"), &format!("<account>{round}</account>"), &[]).await;
    }
    for (container, name) in ["orders", "orders", "accounts"].into_iter().zip(DELETED) {
        client.delete_document(container, name, false).await.unwrap();
    }
    // Too large for a batch.
    let image = vec![round as u8; 300_000];
    client.put_binary("accounts", "logo", "image/png", image, PutOptions::default()).await.unwrap();
    put(client, "notes", "odd.xml", &format!("<n>{round}</n>"), &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_differs_in_nothing_from_its_source() {
    let _turn = turn().await;
    let folders = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let shared = folders[0].path().display().to_string();
    let flags = |shards: &'static str| ["--shards", shards, "--backup-destinations", shared.as_str()];
    let (node, open) = single_with(folders[1].path(), &flags("3")).await;
    let at = vec![node.client.clone()];
    fill(&open).await;
    let year_ms = 365 * 86_400_000;
    for (name, expire_after_ms) in [("orders", None), ("accounts", Some(year_ms))] {
        open.update_container(name, ContainerSettings { history_ms: Some(year_ms), expire_after_ms }).await.unwrap();
    }
    open.create_index("empty", "@id unique", false).await.unwrap();
    open.change_settings([("sharding.repairAfter".to_owned(), "9min".to_owned())]).await.unwrap();
    open.allow_hosts(&["192.0.2.0/24".to_owned()], false).await.unwrap();
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    anna.set_role("clerk", vec!["put:orders".into()]).await.unwrap();
    anna.add_user("shop", None, vec!["clerk".into()]).await.unwrap();
    let key = anna.create_key("shop", None).await.unwrap().key;
    anna.require_login(true).await.unwrap();

    let password = write_private(&folders[0].path().join("password"), PASSWORD);
    let as_anna = |args: &[&str]| ok(&cli(&at, &[args, &["--user", "anna", "--secret-file", &password]].concat()));
    let [single, volumes] = ["single", "volumes"].map(|name| format!("{shared}/{name}"));
    for round in 1..=3 {
        change(&anna, round.min(2)).await;
        if round == 3 {
            // The earlier backups have this history.
            as_anna(&["rm", "orders", DELETED[0], "--purge", "--yes"]);
        }
        for how in [&["--repository", &single][..], &["--repository", &volumes, "--via-nodes"]] {
            let said = as_anna(&[&["backup"], how].concat());
            assert_eq!(said.contains("incremental backup"), round > 1, "{said}");
        }
    }
    let expected = facts(&anna).await;
    assert_eq!(expected.iter().filter(|fact| fact.starts_with("accounts/a3 at")).count(), 7);

    for (folder, how) in folders[2..].iter().zip([&[single.as_str()][..], &[&volumes, "--via-nodes"]]) {
        let (node, open) = single_with(folder.path(), &flags("2")).await;
        let at = vec![node.client.clone()];
        ok(&cli(&at, &[&["restore", "--from"], how].concat())).clear();
        assert_eq!(refusal(open.query("1").await).code, Code::Unauthenticated);
        let anna = user(&at, "anna");
        let restored = facts(&anna).await;
        assert_eq!(Vec::from_iter(restored.symmetric_difference(&expected)), Vec::<&String>::new(), "{how:?}");
        assert_eq!(
            signed_in(at.clone(), Credentials::Key(key.clone())).who_am_i().await.unwrap().grants,
            ["put:orders"]
        );

        // The past is closed, also to an administrator, and a feed does not pretend to have its events.
        let original = Some(OriginalVersion { version: 1 << 40, created_ms: 1, author: None });
        let document = Some(NewDocument { name: "forged".into(), content: "<f/>".into(), ..NewDocument::default() });
        let versions = vec![RestoredVersion { document, original, ..RestoredVersion::default() }];
        let forged = anna.restore_versions(RestoreVersionsRequest { container: "notes".into(), versions }).await;
        assert!(refusal(forged).message.contains("is not being restored"));
        let since_timestamp = Some(anna.get_container("notes").await.unwrap().restored_timestamp - 1);
        let feed = ListChangesRequest { container: "notes".into(), since_timestamp, ..ListChangesRequest::default() };
        assert_eq!(refusal(anna.list_changes(feed).await).code, Code::TimestampTooOld);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_is_never_more_open_than_its_source() {
    let _turn = turn().await;
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (node, open) = single_with(folders[0].path(), &["--shards", "1"]).await;
    let at = vec![node.client.clone()];
    for name in ["orders", "salaries"] {
        open.create_container(name, ContainerOptions::default(), false).await.unwrap();
    }
    open.put_document("orders", "a.xml", "<o/>").await.unwrap();
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    anna.set_role("auditor", vec!["monitor".into(), "get:orders".into()]).await.unwrap();
    anna.add_user("ida", Some(PASSWORD), vec!["auditor".into()]).await.unwrap();
    anna.add_user("otto", Some(PASSWORD), vec!["monitor".into(), "reader".into()]).await.unwrap();
    anna.require_login(true).await.unwrap();

    let file = |name: &str, text: &str| write_private(&folders[0].path().join(name), text);
    let password = file("password", PASSWORD);
    let [scheduled, one] = ["scheduled.tar", "one.tar"].map(|name| folders[0].path().join(name).display().to_string());
    let backup =
        |user: &str, more: &[&str]| cli(&at, &[&["backup", "--user", user, "--secret-file", &password], more].concat());
    ok(&backup("otto", &["--to", &scheduled])).clear();
    assert!(!String::from_utf8_lossy(&std::fs::read(&scheduled).unwrap()).contains("argon2"));
    // A backup names the grant that a hidden container needs.
    let (code, why) = refused(&backup("ida", &["--to", &one]));
    assert!(code == 4 && why.contains("ida needs get:salaries"), "{code} {why}");
    ok(&backup("ida", &["--to", &one, "--container", "orders"])).clear();
    let sealed = folders[0].path().join("sealed.tar").display().to_string();
    let with_secrets = ["--with-secrets", "--passphrase-file", &password];
    let (code, why) = refused(&backup("otto", &[&["--to", &sealed][..], &with_secrets].concat()));
    assert!(code == 4 && why.contains("otto needs admin"), "{code} {why}");
    ok(&backup("anna", &[&["--to", &sealed][..], &with_secrets].concat())).clear();
    let stored = String::from_utf8_lossy(&std::fs::read(&sealed).unwrap()).into_owned();
    assert!(!stored.contains("$argon2") && !stored.contains("auditor"));
    drop(node);

    let (node, open) = single_with(folders[1].path(), &["--shards", "1"]).await;
    let at = vec![node.client.clone()];
    let restore = |from: &str, more: &[&str]| cli(&at, &[&["restore", "--from", from], more].concat());
    let login = ["--user", "anna", "--secret-file", &password];
    open.set_role("auditor", vec!["delete".into()]).await.unwrap();
    for (from, more, why) in [
        (&scheduled, &[][..], "no administrator who could log in"),
        (&one, &[], "no administrator who could log in"),
        (&one, &["--container", "orders"], "would gain permissions on orders"),
        (&scheduled, &login, "role \"auditor\" has different permissions"),
    ] {
        let (code, error) = refused(&restore(from, more));
        assert!(code == 8 && error.contains(why), "{code} {error}");
    }
    // Only the encrypted users have that role.
    assert!(refused(&restore(&sealed, &with_secrets)).1.contains("has different permissions"));
    open.remove_role("auditor").await.unwrap();
    ok(&restore(&sealed, &[&with_secrets[..], &["--dry-run"]].concat())).clear();
    ok(&restore(&scheduled, &[&login[..], &["--dry-run"]].concat())).clear();
    assert!(open.who_am_i().await.unwrap().open && open.list_containers(false).await.unwrap().is_empty());
    // The second run is that after a lost response.
    for _ in 0..2 {
        ok(&restore(&scheduled, &login)).clear();
        assert_eq!(refusal(open.query("1").await).code, Code::Unauthenticated);
        let users = user(&at, "anna").list_users().await.unwrap();
        let users = Vec::from_iter(users.iter().map(|user| (user.name.as_str(), user.has_password)));
        assert_eq!(users, [("anna", true), ("ida", false), ("otto", false)]);
    }
    drop(node);

    // Release 0.6.0 took this backup with --with-secrets.
    let (node, open) = single_with(folders[2].path(), &["--shards", "1"]).await;
    let at = vec![node.client.clone()];
    let old = concat!(env!("CARGO_MANIFEST_DIR"), "/../../client/backup/golden/format-1-secrets.tar");
    let restore = |more: &[&str]| cli(&at, &[&["restore", "--from", old], more].concat());
    assert!(refused(&restore(&[])).1.contains("--passphrase-file"));
    assert!(refused(&restore(&with_secrets)).1.contains("wrong passphrase for this backup"));
    let as_windows_saves_it = file("phrase.txt", "\u{feff}über sieben Brücken\r\n");
    ok(&restore(&["--with-secrets", "--passphrase-file", &as_windows_saves_it])).clear();
    assert_eq!(refusal(open.query("1").await).code, Code::Unauthenticated);
    let anna =
        signed_in(at.clone(), Credentials::Password { user: "anna".into(), password: "über sieben Brücken".into() });
    assert_eq!(anna.query("count(collection('orders'))").await.unwrap().items[0].text, "1");
}
