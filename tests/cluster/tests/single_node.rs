//! A single server without a cluster: documents, names, conditions, restarts, and errors.

use phoenixmldb_client::documents::{ListOptions, PutOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions, ListDocumentsResponse};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::{cli, healthy, left_to_ci, ok, refused, single, skipped, turn};
use phoenixmldb_local::LocalNode;
use std::path::Path;
use std::process::Command;

/// Later pages of a list show the moment of the first page, and so does a list at its timestamp.
async fn a_list_is_one_snapshot(client: &Client) {
    let names = |page: &ListDocumentsResponse| page.documents.iter().map(|info| info.name.clone()).collect::<Vec<_>>();
    let first = client.list_documents("books", "s/", 2, "").await.unwrap();
    assert!(first.documents.is_empty() && first.next_page_token.is_empty());
    let before = first.read.unwrap().read_timestamp;
    for name in ["s/a", "s/b", "s/c", "s/d"] {
        client.put_document("books", name, "<s/>").await.unwrap();
    }
    let first = client.list_documents("books", "s/", 2, "").await.unwrap();
    let at = first.read.as_ref().unwrap().read_timestamp;
    client.delete_document("books", "s/c", false).await.unwrap();
    client.put_document("books", "s/cc", "<s/>").await.unwrap();
    let second = client.list_documents("books", "s/", 0, &first.next_page_token).await.unwrap();
    assert_eq!((names(&first), names(&second)), (vec!["s/a".into(), "s/b".into()], vec!["s/c".into(), "s/d".into()]));
    assert_eq!(second.read.unwrap().read_timestamp, at);

    let list = |at, token: &str| {
        let (prefix, page_token) = ("s/".to_owned(), token.to_owned());
        client.list_documents_with("books", ListOptions { prefix, page_token, at_timestamp: at, ..Default::default() })
    };
    assert_eq!(names(&list(Some(at), "").await.unwrap()), ["s/a", "s/b", "s/c", "s/d"]);
    assert!(list(Some(before), "").await.unwrap().documents.is_empty());
    assert_eq!(names(&list(None, "").await.unwrap()), ["s/a", "s/b", "s/cc", "s/d"]);
    for (at, token, words) in [
        (Some(at + (86_400_000 << 18)), "", "is in the future"),
        (Some(before), first.next_page_token.as_str(), "the timestamp of the previous page"),
        (None, "s/b", "is not a valid page token"),
    ] {
        let error = list(at, token).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::InvalidArgument));
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[tokio::test]
async fn documents_survive_a_restart_unchanged() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single(folder.path()).await;
    client.create_container("books", ContainerOptions::default(), false).await.unwrap();
    let text = "<b xmlns:x=\"urn:x\" x:a=\"1\"><!--c--><?p d?>t &amp; u<e/></b>";
    let put = client.put_document("books", "shelf/b1.xml", text).await.unwrap().document.unwrap();
    let got = client.get_document("books", "shelf/b1.xml", Consistency::Strong).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&got.content), text);
    assert_eq!(got.document.unwrap().version, put.version);

    let at = |timestamp| client.get_document_at("books", "shelf/b1.xml", timestamp, Consistency::Strong);
    assert_eq!(String::from_utf8_lossy(&at(put.version).await.unwrap().content), text);
    assert_eq!(at(put.version - 1).await.unwrap_err().code(), Some(Code::DocumentNotFound));
    // A timestamp in the future is refused, because its content is not decided yet.
    let error = at(put.version + (86_400_000 << 18)).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::InvalidArgument));
    assert!(error.to_string().contains("is in the future"), "{error}");

    let again = PutOptions { no_overwrite: true, ..PutOptions::default() };
    let error = client.put_document_with("books", "shelf/b1.xml", "<c/>", again).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::DocumentExists));
    let stale = PutOptions { if_version: Some(put.version - 1), ..PutOptions::default() };
    let error = client.put_document_with("books", "shelf/b1.xml", "<c/>", stale).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::VersionConflict));
    let error = client.put_document("books", "bad.xml", "<a><b></a>").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::MalformedDocument));
    assert!(error.to_string().contains("line 1, column 10"), "{error}");
    let error = client.put_document("nowhere", "a.xml", "<a/>").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::ContainerNotFound));

    // It is a whole database, and nobody is asked to add nodes.
    let at = std::slice::from_ref(&node.client);
    let (status, dashboard) = (ok(&cli(at, &["status"])), ok(&cli(at, &["dashboard", "--once"])));
    assert!(status.contains("(balanced)"), "{status}");
    assert!(dashboard.contains("All good. 16 shards x1, 1 node."), "{dashboard}");

    for number in 0..25 {
        client.put_document("books", &format!("n/{number:02}.xml"), "<n/>").await.unwrap();
    }
    let first = client.list_documents("books", "n/", 10, "").await.unwrap();
    let second = client.list_documents("books", "n/", 100, &first.next_page_token).await.unwrap();
    let names: Vec<String> = first.documents.iter().chain(&second.documents).map(|info| info.name.clone()).collect();
    assert_eq!(names, (0..25).map(|number| format!("n/{number:02}.xml")).collect::<Vec<_>>());
    a_list_is_one_snapshot(&client).await;
    assert!(client.delete_document("books", "n/00.xml", false).await.unwrap().deleted);
    assert!(!client.document_exists("books", "n/00.xml").await.unwrap());

    node.kill().unwrap();
    node.start().unwrap();
    healthy(&client).await;
    let got = client.get_document("books", "shelf/b1.xml", Consistency::Strong).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&got.content), text);
    let info = client.get_container("books").await.unwrap();
    assert_eq!(info.documents, 29);
    assert!(client.delete_container("books", false).await.unwrap());
    let error = client.get_document("books", "shelf/b1.xml", Consistency::Strong).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::ContainerNotFound));
}

#[tokio::test]
async fn the_command_line_handles_documents_and_errors() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, _) = single(folder.path()).await;
    let at = [node.client.clone()];
    let file = folder.path().join("a.xml");
    std::fs::write(&file, "<a>1</a>").unwrap();
    let file = file.to_str().unwrap();
    let (code, error) = refused(&cli(&at, &["put", "orders", "a.xml", file]));
    assert_eq!(code, 1);
    assert!(error.contains("phoenixmldb-cluster container create orders"), "{error}");
    ok(&cli(&at, &["container", "create", "orders"])).clear();
    let (code, error) = refused(&cli(&at, &["container", "create", "orders"]));
    assert_eq!(code, 1);
    assert!(error.contains("container \"orders\" already exists"), "{error}");
    ok(&cli(&at, &["container", "create", "orders", "--if-not-exists"])).clear();
    ok(&cli(&at, &["put", "orders", "a.xml", file])).clear();
    assert_eq!(ok(&cli(&at, &["get", "orders", "a.xml"])), "<a>1</a>\n");
    assert_eq!(ok(&cli(&at, &["ls", "orders"])), "a.xml\n");
    assert!(ok(&cli(&at, &["locate", "orders", "a.xml"])).contains("Leader: local\n"));
    assert_eq!(ok(&cli(&at, &["shards", "-o", "json"])).matches("\"commitIndex\"").count(), 16);
    ok(&cli(&at, &["rm", "orders", "a.xml"])).clear();
    assert_eq!(refused(&cli(&at, &["get", "orders", "a.xml"])).0, 1);
    let (code, error) = refused(&cli(&at, &["container", "create", "bad name"]));
    assert_eq!(code, 2, "{error}");

    a_folder_or_port_in_use_is_refused(&node, folder.path());
    node.stop().unwrap();
    let (code, error) = refused(&cli(&at, &["status"]));
    assert_eq!(code, 6);
    assert!(error.contains(&node.client) && error.contains("--endpoint"), "{error}");
}

#[test]
fn a_full_disk_is_named_with_the_system_error() {
    if left_to_ci("root") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    std::fs::create_dir(&data).unwrap();
    let (data, server) = (data.display(), phoenixmldb_local::sibling("phoenixmldb-server").unwrap());
    let full = format!("mount -t tmpfs -o size=16k none {data} && (cat /dev/zero > {data}/fill 2> /dev/null; true)");
    let line = format!("{full} || exit 77; exec {} --data {data} --port 0", server.display());
    let output = Command::new("unshare").args(["-m", "sh", "-c", &line]).output();
    let could =
        |output: &std::process::Output| output.status.code() != Some(77) && !output.stderr.starts_with(b"unshare:");
    let Some(output) = output.ok().filter(could) else {
        skipped("nothing can be mounted here (needs root)");
        return;
    };
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    let why = format!(
        "  why:  {data}: No space left on device (os error 28)\n  next: check the path, its ownership and the free disk space"
    );
    assert!(text.contains(&why), "{text}");
}

fn a_folder_or_port_in_use_is_refused(node: &LocalNode, folder: &Path) {
    let server = phoenixmldb_local::sibling("phoenixmldb-server").unwrap();
    let data = folder.join("local");
    let run = |data: &str, port: &str| Command::new(&server).args(["--data", data, "--port", port]).output().unwrap();
    let output = run(data.to_str().unwrap(), "0");
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1));
    assert!(text.contains(&format!("in use by pid {}", node.pid().unwrap())), "{text}");
    let port = node.client.rsplit_once(':').unwrap().1.to_owned();
    let output = run(folder.join("other").to_str().unwrap(), &port);
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1));
    assert!(text.contains(&format!("port {port} is already in use")), "{text}");
}
