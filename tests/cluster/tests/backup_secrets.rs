//! Users, roles and keys go into a backup only when that is asked for, and come back with its passphrase.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Code, Credentials};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, signed_in, user, write_private};
use phoenixmldb_cluster_tests::{cli, ok, refused, single_with, turn};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_keys_come_back_with_the_passphrase_of_a_backup() {
    let _turn = turn().await;
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, open) = single_with(old.path(), &["--shards", "1"]).await;
    let at = vec![node.client.clone()];
    open.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    open.put_document("orders", "a.xml", "<o/>").await.unwrap();
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(&at, "anna");
    anna.set_role("clerk", vec!["put:orders".into()]).await.unwrap();
    anna.add_user("shop", None, vec!["clerk".into()]).await.unwrap();
    anna.add_user("otto", Some(PASSWORD), vec!["operator".into(), "reader".into()]).await.unwrap();
    let key = anna.create_key("shop", None).await.unwrap().key;
    anna.require_login(true).await.unwrap();

    let file = |name: &str, text: &str| write_private(&old.path().join(name), text);
    let (password, short) = (file("password", PASSWORD), file("short", "secret"));
    let (passphrase, as_windows_saves_it) =
        (file("phrase", "über sieben Brücken"), file("phrase.txt", "\u{feff}über sieben Brücken\r\n"));
    let [plain, whole] = ["plain.tar", "whole.tar"].map(|name| old.path().join(name).display().to_string());
    let backup = |user: &str, more: &[&str]| {
        tokio::task::block_in_place(|| {
            cli(&at, &[&["backup", "--user", user, "--secret-file", &password], more].concat())
        })
    };
    drop(ok(&backup("otto", &["--to", &plain])));
    for (user, flags, exit, why) in [
        ("otto", &["--passphrase-file", &passphrase][..], 4, "permission denied: otto needs admin"),
        ("anna", &["--passphrase-file", &short], 2, "the passphrase has 6 bytes; the minimum is 12"),
        ("anna", &[], 8, "--passphrase-file FILE"),
    ] {
        let (code, error) = refused(&backup(user, &[&["--to", &whole, "--with-secrets"], flags].concat()));
        assert!(code == exit && error.contains(why) && !std::path::Path::new(&whole).exists(), "{code} {error}");
    }
    drop(ok(&backup("anna", &["--to", &whole, "--with-secrets", "--passphrase-file", &passphrase])));

    // A backup names the grant that a hidden container needs.
    anna.create_container("salaries", ContainerOptions::default(), false).await.unwrap();
    anna.set_role("auditor", vec!["monitor".into(), "get:orders".into()]).await.unwrap();
    anna.add_user("ida", Some(PASSWORD), vec!["auditor".into()]).await.unwrap();
    let (code, why) = refused(&backup("ida", &["--to", &format!("{plain}2")]));
    assert!(code == 4 && why.contains("ida needs get:salaries"), "{code} {why}");
    drop(node);

    let (node, open) = single_with(new.path(), &["--shards", "1"]).await;
    let at = vec![node.client.clone()];
    let restore = |from: &str, phrase: &str, more: &[&str]| {
        let args = [&["restore", "--from", from, "--with-secrets", "--passphrase-file", phrase], more].concat();
        tokio::task::block_in_place(|| cli(&at, &args))
    };
    open.set_role("clerk", vec!["delete".into()]).await.unwrap();
    for (from, phrase, exit, why) in [
        (&plain, &passphrase, 1, "the backup was taken without --with-secrets and contains no users"),
        (&whole, &password, 1, "wrong passphrase for this backup"),
        (&whole, &passphrase, 8, "role \"clerk\" has different permissions in this cluster and in the backup"),
    ] {
        let (code, error) = refused(&restore(from, phrase, &[]));
        assert!(code == exit && error.contains(why), "{code} {error}");
    }
    open.remove_role("clerk").await.unwrap();
    drop(ok(&restore(&whole, &passphrase, &["--dry-run"])));
    assert!(open.who_am_i().await.unwrap().open && open.list_containers(false).await.unwrap().is_empty());

    drop(ok(&restore(&whole, &as_windows_saves_it, &[])));
    assert_eq!(refusal(open.query("1").await).code, Code::Unauthenticated, "it is as closed as the old one");
    assert_eq!(user(&at, "anna").query("count(collection('orders'))").await.unwrap().items[0].text, "1");
    assert_eq!(signed_in(at.clone(), Credentials::Key(key)).who_am_i().await.unwrap().grants, ["put:orders"]);
    // Once more, as after an interruption.
    drop(ok(&restore(&whole, &passphrase, &["--user", "anna", "--secret-file", &password])));
}
