//! The default namespaces of containers, in queries and index definitions.

use super::{Api, JSON, expect, json, problem};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_cluster_tests::secrets::refusal;
use phoenixmldb_cluster_tests::{cli, ok};

const STYLESHEET: &str = "<r xsl:version='3.0' xmlns:xsl='http://www.w3.org/1999/XSL/Transform'>\
                          <xsl:value-of select=\".[collection('b')]\"/></r>";

pub(super) async fn check(api: &Api, client: &Client) {
    let run = |line: &str| ok(&cli(std::slice::from_ref(&api.0), &Vec::from_iter(line.split(' '))));
    let ask = async |container: &str, query: &str| {
        let options = QueryOptions { default_container: container.into(), ..QueryOptions::default() };
        let result = Box::pin(client.query_with(query, Vec::new(), options)).await;
        result.map(|result| Vec::from_iter(result.items.into_iter().map(|item| item.text)).join(" "))
    };
    for name in ["a", "b"] {
        let bound = ["", "p", name].map(|prefix| format!("--namespace {prefix}=urn:{name}")).join(" ");
        run(&format!("container create {name} {bound} --index p:n"));
        client.put_document(name, "1.xml", format!("<d xmlns='urn:{name}'><n>{name}</n></d>")).await.unwrap();
    }
    let module = "module namespace m = 'urn:m'; declare function m:count() { count(collection('a')/d) };
                  declare function m:all() { collection('a') };";
    expect(201, api.put("/v1/modules/urn:m", module).await);
    for (container, query, expected) in [
        ("", "collection('a')/d[p:n = 'a']/n/string()", "a"),
        ("a", "collection()/p:d/string()", "a"),
        ("b", "collection()/p:d/string()", "b"),
        ("b", "doc('a/1.xml')/d/string()", "a"),
        ("", "count(collection('a')/a:d) + count(collection('b')/b:d)", "2"),
        ("", "declare namespace p = 'urn:b'; count(collection('a')/p:d), count(collection('b')/p:d)", "0 1"),
        ("", "import module namespace m = 'urn:m'; m:count(), count(collection('a')/d)", "0 1"),
    ] {
        assert_eq!(ask(container, query).await.unwrap(), expected, "{query}");
    }
    for (step, reason) in [("d", "different default element namespaces"), ("p:d", "bind p differently")] {
        let error = refusal(ask("", &format!("(collection('a'), collection('b'))/{step}")).await);
        assert!(error.message.contains(reason), "{error}");
    }
    client.put_document("b", "copy.xsl", STYLESHEET).await.unwrap();
    for (container, query) in [
        ("a", "let $c := 'a' return collection($c)/d/string()"),
        ("", "let $c := 'a' return collection($c)/*:d/string()"),
        ("", "let $c := 'a' return string(<r>{ collection($c) }</r>)"),
        ("", "let $c := 'a' return collection($c)[doc('b/1.xml')/d]/string()"),
        ("", "import module namespace m = 'urn:m'; m:all()[doc('b/1.xml')/d/n]/string()"),
        ("", "doc('a/1.xml')/d[doc-available('b/1.xml')][unparsed-text('b/1.xml')]/string()"),
        ("", "transform(map { 'stylesheet-location': 'b/copy.xsl', 'source-node': doc('a/1.xml')[d] })?* ! string()"),
    ] {
        assert_eq!(ask(container, query).await.unwrap(), "a", "{query}");
    }
    let delete = "let $c := 'a' return delete nodes collection($c)[not(d)]";
    problem(400, "ambiguous", api.xquery("/v1/bulk-update", delete).await);
    for query in [
        delete,
        "let $c := 'a' return collection($c)/d",
        "let $c := 'a' return try { count(collection($c)/d) } catch * { 0 }",
        "doc#1('a/1.xml')/element(d)",
        "collection('a')/p:d, collection#1('b')/p:d",
        "import module namespace m = 'urn:m'; m:all()/d",
        "dbxml:put('a/2.xml', <d/>)",
        "put(<d>{ count(collection('a')) }</d>, 'b/2.xml')",
        "insert node <n>{ count(collection('a')) }</n> into doc('b/1.xml')/*",
    ] {
        problem(400, "ambiguous", api.xquery("/v1/update", query).await);
    }
    expect(200, api.xquery("/v1/update", "dbxml:put('b/2.xml', doc('a/1.xml')/d)").await);
    expect(200, api.xquery("/v1/bulk-update", "for $d in collection('a')/p:d return insert node <m/> into $d").await);
    assert_eq!(ask("a", "count(collection()//a:m)").await.unwrap(), "1");
    run("index create a p:m");
    assert!(run("index ls a").contains("\na:m ") && run("index ls a --json").contains("Q{urn:a}m"));
    run("index drop a p:m");

    let patch = |body: &str| api.request("PATCH /v1/containers/a").body(JSON, body).send();
    problem(400, "predeclared", patch(r#"{"namespaces": {"fn": "urn:x"}}"#).await);
    problem(400, "namespace", patch(r#"{"namespace": {}}"#).await);
    let changed = json(200, patch(r#"{"namespaces": {"p": "urn:other", "": null}}"#).await);
    assert_eq!(changed["namespaces"], serde_json::json!({ "a": "urn:a", "p": "urn:other" }));
    assert_eq!(ask("a", "collection()/p:d/string()").await.unwrap(), "", "the cached plan is not used");
    run("container set a --no-namespaces");
    assert_eq!(refusal(ask("a", "collection()/p:d/string()").await).get("xquery_code"), Some("XPST0081"));
}
