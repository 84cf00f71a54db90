//! JSON documents beside XML ones: they are stored, read, queried and updated as JSON, and errors name the place.

use crate::shared::{Servers, texts};
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, DocumentFormat};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::{cli, ok, refused};

const ALICE: &str = r#"{"id":1,"name":"Alice","roles":["admin","user"],"profile":{"age":30,"city":"New York"},"active":true,"deletedAt":null}"#;
const BOB: &str = r#"{"id":2,"name":"Bob","roles":[],"profile":{"age":17.50,"city":"Oslo"},"active":false}"#;

async fn stored(client: &Client, name: &str) -> String {
    let got = client.get_document("users", name, Consistency::Strong).await.unwrap();
    String::from_utf8(got.content.to_vec()).unwrap()
}

pub(super) async fn json_is_queried_like_xml_and_returned_as_json(servers: &Servers) {
    let client = &servers.client;
    client.create_container("users", ContainerOptions::default(), false).await.unwrap();
    client.put_document("users", "alice.json", format!("\u{FEFF} {ALICE}\n")).await.unwrap();
    client.put_document("users", "2", BOB).await.unwrap();
    client.put_document("users", "note.xml", "<map><name>Carol</name></map>").await.unwrap();

    // JSON comes back as it was, but for white space between its values, or as XML on request. XML stays XML.
    assert_eq!((stored(client, "alice.json").await.as_str(), stored(client, "2").await.as_str()), (ALICE, BOB));
    assert_eq!(stored(client, "note.xml").await, "<map><name>Carol</name></map>");
    let as_xml = ReadOptions { format: DocumentFormat::Xml, ..ReadOptions::default() };
    let got = client.get_document_with("users", "2", as_xml).await.unwrap();
    assert!(got.content.starts_with(b"<map><id type=\"number\">2</id>"), "{got:?}");
    let as_json = ReadOptions { format: DocumentFormat::Json, ..ReadOptions::default() };
    let error = client.get_document_with("users", "note.xml", as_json).await.unwrap_err();
    assert!(error.to_string().contains("users/note.xml is XML"), "{error}");

    // Some of these run on the shards, others on the coordinator.
    for (query, expected) in [
        ("doc('users/alice.json')/map/name/text()", vec!["Alice"]),
        ("for $u in collection('users')/map where $u/profile/age > 18 return $u/name/string()", vec!["Alice"]),
        ("collection('users')/map[roles/_ = 'admin']/name/string()", vec!["Alice"]),
        ("collection('users')/map[deletedAt/@type = 'null']/id/string()", vec!["1"]),
        ("sum(collection('users')/map/profile/age)", vec!["47.5"]),
        ("let $all := collection('users') return count($all/map[not(active = 'true')])", vec!["2"]),
        // The standard functions for JSON work on documents too.
        ("json-doc('users/alice.json')?roles?*", vec!["admin", "user"]),
        ("json-doc('users/2')?profile?age + 0.5", vec!["18"]),
        ("unparsed-text('users/note.xml')", vec!["&lt;map&gt;&lt;name&gt;Carol&lt;/name&gt;&lt;/map&gt;"]),
        (
            "sort(uri-collection('users') ! string())",
            vec!["phoenixmldb:///users/2", "phoenixmldb:///users/alice.json", "phoenixmldb:///users/note.xml"],
        ),
    ] {
        assert_eq!(texts(client, query).await, expected, "{query}");
    }

    // An update that would not leave valid JSON changes nothing.
    client.execute("replace value of node doc('users/2')/map/profile/age with 18").await.unwrap();
    client.execute("insert node <_>user</_> into doc('users/alice.json')/map/roles").await.unwrap();
    assert!(stored(client, "2").await.contains(r#""profile":{"age":18,"city":"Oslo"}"#));
    assert!(stored(client, "alice.json").await.contains(r#""roles":["admin","user","user"]"#));
    let error = client.execute("insert node <!--old--> into doc('users/2')/map/name").await.unwrap_err();
    assert!(error.to_string().contains("users/2 as invalid JSON: /map/name contains a comment"), "{error}");

    for update in [
        "insert node <name>Rob</name> into doc('users/2')/map",
        "rename node doc('users/2')/map/id as 'name'",
        "put(doc('users/2') transform with { insert node <name/> into /map }, 'users/twice')",
    ] {
        let error = client.execute(update).await.unwrap_err();
        assert!(error.to_string().contains("with the duplicate key \"name\""), "{update}: {error}");
    }

    // A replica keeps the duplicate keys with which its source was stored, but gains none.
    client.put_document("users", "twice", r#"{"a":1,"a":2}"#).await.unwrap();
    let copy = |member: &str| {
        format!(
            "let $once := doc('users/twice') transform with {{ insert node <{member}>x</{member}> into /map }} \
             return dbxml:put('users/twice', $once transform with {{ }})"
        )
    };
    let error = client.execute(&copy("a")).await.unwrap_err();
    assert!(error.to_string().contains("with the duplicate key \"a\""), "{error}");
    client.execute(&copy("b")).await.unwrap();
    assert_eq!(stored(client, "twice").await, r#"{"a":1,"a":2,"b":"x"}"#);
    client.delete_document("users", "twice", false).await.unwrap();

    // Escapes survive an update, and their characters cannot be stored as XML.
    client.put_document("users", "log", r#"{"msg":"\u001b[31mC:\\tmp"}"#).await.unwrap();
    client.execute("let $m := doc('users/log')/map/msg return replace value of node $m with $m || '!'").await.unwrap();
    assert_eq!(stored(client, "log").await, r#"{"msg":"\u001b[31mC:\\tmp!"}"#);
    let error = client.execute("put(<a>{ string(doc('users/log')) }</a>, 'users/log.xml')").await.unwrap_err();
    assert!(error.to_string().contains("U+001B is not allowed in XML"), "{error}");
    client.delete_document("users", "log", false).await.unwrap();

    // Emptied lists and objects stay what they are, and a copy of a JSON document is JSON.
    client.execute("delete node doc('users/alice.json')/map/(roles/_ | profile/*)").await.unwrap();
    assert!(stored(client, "alice.json").await.contains(r#""roles":[],"profile":{}"#));
    client.execute("insert node <_>guest</_> into doc('users/alice.json')/map/roles").await.unwrap();
    client.execute("replace value of node doc('users/alice.json')/map/deletedAt with 5").await.unwrap();
    client.execute("put(doc('users/alice.json'), 'users/copy')").await.unwrap();
    let copy = stored(client, "copy").await;
    assert!(copy.contains(r#""roles":["guest"]"#) && copy.ends_with(r#""deletedAt":5}"#), "{copy}");
    client.delete_document("users", "copy", false).await.unwrap();

    // Deleting the document node deletes the document.
    client.execute("delete node collection('users')[map/name = 'Carol']").await.unwrap();
    assert!(!client.document_exists("users", "note.xml").await.unwrap());
    assert_eq!(texts(client, "count(collection('users'))").await, ["2"]);

    // Errors name the place.
    let error = client.put_document("users", "bad", "{\n \"a\": }").await.unwrap_err();
    assert_eq!(error.code(), Some(Code::MalformedDocument));
    assert!(error.to_string().contains("users/bad is not well-formed JSON"), "{error}");
    assert!(error.to_string().contains("line 2, column 7"), "{error}");

    // A shard key can be a value in a JSON document.
    let options = ContainerOptions { shard_key_path: "/map/team".into(), ..ContainerOptions::default() };
    client.create_container("people", options, false).await.unwrap();
    client.put_document("people", "1", r#"{"team":"red"}"#).await.unwrap();
    assert_eq!(client.put_document("people", "2", "{}").await.unwrap_err().code(), Some(Code::ShardKeyMissing));
    let one = client.query("collection('people')/map[team = 'red']/team/string()").await.unwrap();
    assert_eq!((one.items[0].text.as_str(), one.summary.shards_queried), ("red", 1));

    // The same from the command line.
    let at = servers.endpoints();
    let file = servers.folder().join("dora.json");
    std::fs::write(&file, r#"{ "name" : "Dora" }"#).unwrap();
    let file = file.to_str().unwrap();
    ok(&cli(&at, &["put", "users", "dora", file])).clear();
    assert_eq!(ok(&cli(&at, &["get", "users", "dora"])), "{\"name\":\"Dora\"}\n");
    assert_eq!(ok(&cli(&at, &["get", "users", "dora", "--format", "xml"])), "<map><name>Dora</name></map>\n");
    assert_eq!(ok(&cli(&at, &["query", "--input", file, "/map/name/string()"])), "Dora\n");
    std::fs::write(file, "{\"a\": 1}\n{\"a\": 2}\n").unwrap();
    let (_, error) = refused(&cli(&at, &["put", "users", "dora", file]));
    assert!(error.contains("phoenixmldb-cluster import users "), "{error}");
    std::fs::write(file, "hello").unwrap();
    let (code, error) = refused(&cli(&at, &["put", "users", "dora", file]));
    assert!(code == 1 && error.contains("JSON, which begins with { or ["), "{error}");
}
