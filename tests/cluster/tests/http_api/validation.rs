//! The schemas of a container hold on every write path and every node, and travel with its documents.

use super::{Api, FEW_SHARDS, JSON, NDJSON, XQUERY, expect, json, problem};
use phoenixmldb_client::v1::RulesChange;
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_cluster_tests::http::Page;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, formed, healthy, ok, refused, single_with, stored, turn};
use phoenixmldb_local::LocalCluster;
use serde_json::json;
use std::process::Output;

const SCHEMAS: [(&str, &str); 4] = [
    (
        "order.xsd",
        "<xs:schema xmlns:xs='http://www.w3.org/2001/XMLSchema'><xs:include schemaLocation='parts/n.xsd'/>
           <xs:element name='o'><xs:complexType>
             <xs:sequence><xs:element ref='n' maxOccurs='unbounded'/></xs:sequence><xs:attribute name='k'/>
           </xs:complexType></xs:element>
         </xs:schema>",
    ),
    ("parts/n.xsd", "<schema xmlns='http://www.w3.org/2001/XMLSchema'><element name='n' type='int'/></schema>"),
    ("order.json", r#"{"type": "object", "properties": {"n": {"type": "integer"}}}"#),
    (
        "order.sch",
        "<schema xmlns='http://purl.oclc.org/dsdl/schematron'>
           <pattern><rule context='o'><assert test='not(n = \"13\")'>unlucky</assert></rule></pattern>
         </schema>",
    ),
];
const VALID: &str = "<o k='1'><n>1</n></o>";
const INVALID: &str = "<o k='1'>\n<n>x</n></o>";

fn run(at: &[String], line: &str) -> Output {
    cli(at, &Vec::from_iter(line.split(' ')))
}

async fn store_schemas(client: &Client) {
    client.create_container("s", Default::default(), false).await.unwrap();
    for (name, text) in SCHEMAS {
        client.put_document("s", name, text).await.unwrap();
    }
    client.put_document("s", "invalid.xml", INVALID).await.unwrap();
}

/// Sends an invalid document along each write path, through the nodes in turn.
async fn write_invalid(nodes: &[Api], container: &str) -> Vec<Page> {
    let documents = format!("/v1/containers/{container}/documents");
    let update = |query: String| ("POST /v1/update".to_owned(), XQUERY, query);
    // Long enough that blocks reach the shard before the violation arrives.
    let long = format!("<o k='1'>{}<n>x</n></o>", format!("<n>1</n><!--{}-->", "c".repeat(10_000)).repeat(1_000));
    let put =
        |name: &str, content: &str| json!({ "op": "put", "container": container, "name": name, "content": content });
    let breaks = "replace value of node $o/n with 'x'";
    let mut writes = vec![
        (format!("PUT {documents}/put.xml"), "application/xml", INVALID.to_owned()),
        (format!("POST {documents}"), NDJSON, json!({ "name": "load.xml", "content": INVALID }).to_string()),
        (
            "POST /v1/batch".to_owned(),
            JSON,
            json!({ "operations": [put("b1", VALID), put("b2", INVALID)] }).to_string(),
        ),
        update(format!("let $o := doc('{container}/valid.xml')/o return {breaks}")),
        ("POST /v1/bulk-update".to_owned(), XQUERY, format!("for $o in collection('{container}')/o return {breaks}")),
        update(format!("put({INVALID}, '{container}/fn.xml')")),
        update(format!("dbxml:copy('s/invalid.xml', '{container}/copy.xml')")),
        update(format!("dbxml:move('s/invalid.xml', '{container}/move.xml')")),
        (format!("PUT {documents}/stream.xml"), "application/xml", long),
    ];
    if container == "plain" {
        writes.push((format!("PATCH {documents}/valid.json"), JSON, r#"{"n": "x"}"#.to_owned()));
    }
    let mut pages = Vec::new();
    for ((line, content_type, body), api) in writes.into_iter().zip(nodes.iter().cycle()) {
        pages.push(api.request(&line).body(content_type, body).send().await);
    }
    pages
}

#[tokio::test(flavor = "multi_thread")]
async fn no_write_path_stores_an_invalid_document_even_after_a_restart() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "1"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    let at = &cluster.endpoints();
    let nodes: Vec<Api> = at.iter().cloned().map(Api).collect();
    store_schemas(&client).await;
    drop(ok(&run(at, "container create keyed --shard-key-path /o/@k --schema s/order.xsd")));
    let documents = nodes[0].container("plain").await;
    let put_early = || {
        nodes[1].request(&format!("PUT {documents}/early.xml")).header("Idempotency-Key", "k").body("", INVALID).send()
    };
    expect(201, put_early().await);
    let open = client.begin(TransactionOptions::default()).await.unwrap();
    open.put("plain", "late.xml", INVALID).await.unwrap();

    drop(ok(&run(at, "container set plain --schema s/order.xsd --schema s/order.json")));
    drop(ok(&run(at, "split-shard 0 --yes")));
    assert_eq!(refusal(open.commit().await).code, Code::TxnAborted);
    expect(201, put_early().await);
    client.execute("dbxml:set-metadata('plain/early.xml', map { 'state': 'invalid' })").await.unwrap();
    client.delete_document("s", "parts/n.xsd", false).await.unwrap();
    drop(ok(&run(at, "container set plain --schema s/order.sch")));
    cluster.stop().unwrap();
    cluster.start().unwrap();
    healthy(&client).await;

    client.put_document("plain", "valid.json", r#"{"n": 1}"#).await.unwrap();
    for container in ["plain", "keyed"] {
        client.put_document(container, "valid.xml", VALID).await.unwrap();
        let list = async || client.list_documents(container, "", 0, "").await.unwrap().documents;
        let before = list().await;
        for page in write_invalid(&nodes, container).await {
            assert!(page.body.contains("SCHEMA_VIOLATION") && page.body.contains("\"violations\""), "{page:?}");
        }
        assert_eq!(list().await, before);
    }
    let path = format!("{documents}/many.xml");
    problem(422, "unlucky", nodes[2].put(&path, "<o><n>13</n></o>").await);
    let many = problem(422, "more than 20", nodes[2].put(&path, format!("<o>{}</o>", "\n<n>x</n>".repeat(30))).await);
    assert_eq!((&many["violations"][19]["path"], &many["violations"][19]["line"]), (&json!("/o/n[20]"), &json!(21)));

    drop(ok(&run(at, "container set plain --warn")));
    for page in write_invalid(&nodes, "plain").await {
        let has_warnings = page.body.contains("\"warnings\"") || page.headers.contains_key("phoenixml-schema-warnings");
        assert!(page.status < 300 && has_warnings, "{page:?}");
    }
    let page = json(200, nodes[0].send("GET /v1/containers/plain/validation?prefix=stream").await);
    assert_eq!(page["reports"][0]["violations"][0]["path"], "/o/n[1001]");
    drop(ok(&run(at, "container set keyed --no-schema")));
    client.put_document("keyed", "free.xml", INVALID).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_schemas_travel_with_backups_and_exports() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), FEW_SHARDS).await;
    let (at, api) = (std::slice::from_ref(&node.client), Api(node.client.clone()));
    store_schemas(&client).await;
    for schema in ["s/none.xsd", "s/invalid.xml", "order.xsd"] {
        let (status, text) = refused(&run(at, &format!("container create c --schema {schema}")));
        assert!(status == 2 && text.contains(schema), "{text}");
    }
    let documents = api.container("c").await;
    let line = |n| {
        format!("{}\n", json!({ "name": format!("{n:03}.xml"), "content": if n == 299 { INVALID } else { VALID } }))
    };
    expect(
        200,
        api.request(&format!("POST {documents}")).body(NDJSON, String::from_iter((0..300).map(line))).send().await,
    );
    drop(ok(&run(at, "container set c --schema s/order.xsd --namespace t=urn:t")));
    let report = client
        .query("dbxml:validate(doc('c/299.xml'), 's/order.xsd') => serialize(map { 'method': 'adaptive' })")
        .await
        .unwrap();
    assert!(report.items[0].text.contains("/o/n"), "{report:?}");
    client.delete_document("s", "order.xsd", false).await.unwrap();

    let [archive, export] = ["c.tar", "c"].map(|name| folder.path().join(name).display().to_string());
    drop(ok(&cli(at, &["backup", "--to", &archive])));
    drop(ok(&cli(at, &["restore", "--from", &archive, "--container", "c", "--as", "restored"])));
    drop(ok(&cli(at, &["export", "c", &export])));
    let imported = cli(at, &["import", "imported", &export]);
    assert!(String::from_utf8_lossy(&imported.stderr).contains("299.xml violates its schema"), "{imported:?}");
    let frozen = expect(200, api.send("GET /v1/containers/c/schemas").await).body;
    for status in [201, 200] {
        expect(status, api.request("PUT /v1/containers/cloned").body(JSON, frozen.clone()).send().await);
    }
    for name in ["restored", "imported", "cloned"] {
        assert_eq!(client.get_rules(name).await.unwrap(), client.get_rules("c").await.unwrap());
        assert_eq!(refusal(client.put_document(name, "x", INVALID).await).violations()[0].line, Some(2));
        assert_eq!(stored(&client, name, "299.xml").await.is_some(), name == "restored");
    }
    let checked = run(at, "container validate restored");
    let text = String::from_utf8_lossy(&checked.stdout);
    assert!(text.starts_with("299.xml: /o/n") && text.ends_with("300 documents checked, 1 invalid\n"), "{checked:?}");
    assert_eq!(checked.status.code(), Some(1));

    client.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let admin = user(at, "root");
    admin.set_role("owner", vec!["container:c".into(), "put:s".into()]).await.unwrap();
    admin.add_user("owner", Some(PASSWORD), vec!["owner".into()]).await.unwrap();
    admin.require_login(true).await.unwrap();
    let change = RulesChange { schemas: vec!["s/order.sch".into()], ..RulesChange::default() };
    assert_eq!(refusal(user(at, "owner").set_rules("c", change).await).get("needs"), Some("get:s"));
}
