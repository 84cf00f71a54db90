//! An embargo from draft to publication, and through backups, exports and a failover.

use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{ChangeKind, Consistency, ListChangesRequest};
use phoenixmldb_client::{Client, Credentials};
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, signed_in, user};
use phoenixmldb_cluster_tests::{cli_command, healthy, http, ok, refused, small_single, turn};
use serde_json::{Value, json};
use std::process::Output;

/// The command line of a user with an API key.
struct Person {
    nodes: Vec<String>,
    key: String,
}

impl Person {
    async fn add(root: &Client, name: &str, grants: &[&str]) -> Self {
        root.set_role(name, grants.iter().map(ToString::to_string).collect()).await.unwrap();
        root.add_user(name, None, vec![name.to_owned()]).await.unwrap();
        Self { nodes: root.nodes(), key: root.create_key(name, None).await.unwrap().key }
    }

    fn run(&self, line: &str) -> Output {
        cli_command(&self.nodes, &Vec::from_iter(line.split(' ')))
            .env("PHOENIXMLDB_SECRET", &self.key)
            .output()
            .unwrap()
    }

    fn says(&self, line: &str) -> String {
        ok(&self.run(line)).trim().to_owned()
    }

    /// The change, label and author of each version, newest first.
    fn history(&self, container: &str, name: &str) -> Vec<String> {
        let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
        let versions = self.says(&format!("history {container} {name} --json"));
        let versions = serde_json::Deserializer::from_str(&versions).into_iter::<Value>().map(Result::unwrap);
        versions.map(|it| [&it["type"], &it["label"], &it["author"]["id"]].map(text).join(" ")).collect()
    }

    fn client(&self) -> Client {
        signed_in(self.nodes.clone(), Credentials::Key(self.key.clone()))
    }
}

async fn staff(open: &Client) -> [Person; 3] {
    open.add_user("root", Some(PASSWORD), vec!["admin".to_owned()]).await.unwrap();
    let root = user(&open.nodes(), "root");
    [
        Person::add(&root, "chief", &["*"]).await,
        Person::add(&root, "anna", &["get,put,delete,query:articles", "get,put,delete,query:articles@embargo"]).await,
        Person::add(&root, "public", &["get,query"]).await,
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_embargo_holds_from_draft_to_withdrawal_and_in_every_copy() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (node, open) = small_single(folder.path()).await;
    let [chief, anna, public] = staff(&open).await;
    std::fs::write(path("a.xml"), "<article/>").unwrap();
    let put = |rest: &str| anna.run(format!("put articles a1 {} {rest}", path("a.xml")).trim());
    chief.says("container create articles");
    assert!(refused(&put("--label embargo")).1.contains("container set articles --add-label embargo"));
    chief.says("container set articles --history 1h --add-label Embargo --add-label legal");
    assert!(refused(&put("--label legal")).1.contains("anna needs put:articles@legal"));
    let feed = ListChangesRequest { container: "articles".to_owned(), ..Default::default() };
    let after = public.client().list_changes(feed.clone()).await.unwrap().cursor;

    assert_eq!([ok(&put("--label embargo")), ok(&put("--metadata status=draft"))], ["", ""]);
    assert!(refused(&anna.run("metadata remove articles a1 dbxml:label")).1.contains("set it to the empty string"));
    anna.says("metadata set articles a1 status=final --replace");
    assert_eq!(anna.says("label articles a1"), "embargo");
    assert!(refused(&public.run("get articles a1")).1.contains("does not exist"));
    anna.says("label articles a1 --none");
    assert_eq!(public.history("articles", "a1"), ["put - -"]);
    assert_eq!(public.says("query count(dbxml:author(doc('articles/a1')))"), "0");
    assert_eq!(anna.says("query dbxml:author(doc('articles/a1'))"), "anna");
    let published = public.client().list_changes(ListChangesRequest { after, ..feed.clone() }).await.unwrap();
    chief.says("label articles a1 embargo");
    let withdrawn = public.client().list_changes(ListChangesRequest { after: published.cursor, ..feed }).await.unwrap();
    let kinds = [published.events, withdrawn.events]
        .map(|events| Vec::from_iter(events.iter().map(|it| it.change.as_ref().unwrap().kind())));
    assert_eq!(kinds, [[ChangeKind::Put], [ChangeKind::Delete]]);
    assert!(refused(&public.run("history articles a1")).1.contains("never existed"));

    // Neither a revert to the published version nor one after a deletion publishes it.
    anna.says("revert articles a1");
    anna.says("rm articles a1");
    anna.says("revert articles a1");
    let versions = anna.history("articles", "a1");
    assert_eq!(
        versions[..5],
        ["put embargo anna", "delete embargo anna", "put embargo anna", "put embargo chief", "put - anna"]
    );
    let authorized =
        |line: &str| http::request(&node.client, line).header("Authorization", &format!("Bearer {}", anna.key));
    let stored = authorized("PUT /v1/containers/articles/documents/a2").header("Phoenixml-Label", "embargo");
    assert_eq!(stored.body("application/xml", "<article/>").send().await.status, 201);
    let page = authorized("GET /v1/containers/articles/documents/a2").send().await;
    assert_eq!(page.headers["phoenixml-label"], "embargo");
    assert_eq!(
        serde_json::from_str::<Value>(&page.headers["phoenixml-document"]).unwrap()["author"],
        json!({"id": "anna"})
    );

    let partial = Person::add(&chief.client(), "partial", &["monitor", "get", "get:articles@embargo"]).await;
    assert!(
        refused(&partial.run(&format!("backup --to {}", path("part.tar")))).1.contains("partial needs get:articles@*")
    );
    chief.says(&format!("backup --to {} --container articles", path("all.tar")));
    let manifest = String::from_utf8_lossy(&std::fs::read(path("all.tar")).unwrap()).into_owned();
    assert!(manifest.contains("\"format\": 5"), "release 0.6.0 would ignore the labels");
    chief.says(&format!("restore --from {} --container articles --as restored", path("all.tar")));
    assert_eq!(chief.history("restored", "a1"), versions);
    chief.says(&format!("export articles {}", path("exported")));
    chief.says(&format!("import imported {}", path("exported")));
    chief.says(&format!("import imported {} --prefix new/ --label legal", path("a.xml")));
    chief.says(&format!("import split {} --split /article", path("exported")));
    assert!(refused(&anna.run("query dbxml:put('articles/a2',<a/>,map{'label':()})")).1.contains("'-' for none"));
    let both = "embargo,embargo";
    for (container, labels) in [("restored", both), ("split", both), ("imported", "embargo,embargo,legal")] {
        let query = format!("query string-join(sort(collection('{container}')!dbxml:label(.)),',')");
        assert_eq!([chief.says(&query), public.says(&query)], [labels, ""]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn labels_and_authors_outlast_a_split_and_a_failover() {
    let _turn = turn().await;
    let mut servers = crate::shared::Servers::new(3, 1, &[]);
    servers.restart().await;
    let [chief, anna, public] = staff(&servers.client).await;
    chief.says("container create articles");
    chief.says("container set articles --add-label embargo");
    let load =
        "for $n in 1 to 40 return dbxml:put('articles/' || $n, <a/>, map { 'label': ('-', 'embargo')[$n mod 2 + 1] })";
    anna.client()
        .transaction(|txn| async move { txn.execute_with(load, Vec::new(), Default::default()).await })
        .await
        .unwrap();
    let totals = || [&anna, &public].map(|person| person.says("query count(collection('articles'))"));
    assert_eq!(totals(), ["40", "20"]);
    let split = phoenixmldb_client::admin_v1::SplitShardRequest { total: Some(2), ..Default::default() };
    chief.client().split_shard(split).await.unwrap();
    let is_split = |cluster: &phoenixmldb_client::admin_v1::ClusterSnapshot| {
        cluster.shards.len() == 2 && cluster.operations.is_empty()
    };
    phoenixmldb_local::wait_for(&servers.client, "the split", is_split).await.unwrap();
    healthy(&servers.client).await;
    servers.cluster.nodes[0].kill().unwrap();
    assert_eq!(totals(), ["40", "20"]);
    assert_eq!(anna.history("articles", "7"), ["put embargo anna"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_past_of_a_moved_document_depends_on_its_current_label() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, open) = small_single(folder.path()).await;
    let [chief, _, public] = staff(&open).await;
    let (chief, public) = (chief.client(), public.client());
    let options =
        phoenixmldb_client::v1::ContainerOptions { shard_key_path: "/a/@key".to_owned(), ..Default::default() };
    chief.create_container("articles", options, false).await.unwrap();
    chief.add_labels("articles", vec!["embargo".to_owned()]).await.unwrap();
    let names = Vec::from_iter((10..26).map(|n| n.to_string()));
    let mut at = 0;
    for key in ["old", "new"] {
        for name in &names {
            let stored = chief.put_document("articles", name, format!("<a key='{key}{name}'/>")).await.unwrap();
            at = if key == "old" { stored.document.unwrap().version } else { at };
        }
    }
    // Half are withdrawn after their move, and half of each kind are then deleted.
    let (withdrawn, visible) = names.split_at(8);
    for name in withdrawn {
        chief.set_label("articles", name, Some("embargo")).await.unwrap();
    }
    for name in names.iter().step_by(2) {
        chief.delete_document("articles", name, false).await.unwrap();
    }

    let query = Query::new("sort(collection('articles') ! substring(a/@key, 4))").at(Some(at));
    assert_eq!(query.ask(&public).await.texts().unwrap(), visible);
    let listed = public
        .list_documents_with("articles", ListOptions { at_timestamp: Some(at), ..Default::default() })
        .await
        .unwrap();
    assert_eq!(Vec::from_iter(listed.documents.into_iter().map(|it| it.name)), visible);
    let batch = public.get_documents("articles", names.clone(), Consistency::Strong, Some(at)).await.unwrap();
    let mut found =
        Vec::from_iter(batch.documents.into_iter().map(|it| it.document.unwrap().name).chain(batch.omitted));
    found.sort();
    assert_eq!(found, visible);
    for name in &names {
        let [seen, all] = [&public, &chief]
            .map(async |client| client.list_versions("articles", name, None, 0).await.unwrap().versions.len());
        assert_eq!(seen.await, if visible.contains(name) { all.await } else { 0 }, "{name}");
        assert_eq!(
            public.get_document_at("articles", name, at, Consistency::Strong).await.is_ok(),
            visible.contains(name),
            "{name}"
        );
    }
}
