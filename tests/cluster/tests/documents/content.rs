//! What people bring keeps its meaning in a cluster: names, IDs of a document type, links between documents, and what a
//! query declares about its output.

use crate::shared::{Servers, texts};
use phoenixmldb_client::Code;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_cluster_tests::{cli, ok, refused, stored};

pub(super) async fn documents_have_the_names_that_people_give_to_files(servers: &Servers) {
    let client = &servers.client;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let names = [
        "Don't stop.xml",
        "Kant Briefe (draft).xml",
        "Smith, J. & Co.xml",
        "foo@example.com.xml",
        "word/[Content_Types].xml",
        "हिन्दी \"१\".xml",
    ];
    for name in names {
        client.put_document("c", name, format!("<a n='{}'/>", name.len())).await.unwrap();
        assert!(stored(client, "c", name).await.is_some(), "{name}");
        let query = format!("doc(\"c/{}\")/a/@n/string()", name.replace('&', "&amp;").replace('"', "&quot;"));
        assert_eq!(texts(client, &query).await, [name.len().to_string()], "{query}");
    }
    // Every URI leads back to its document, and documents are in the order of their names.
    let query = "declare option output:method 'text'; \
                 for $d in collection('c') return concat(dbxml:metadata($d, 'dbxml:name'), ' ', $d/a/@n)";
    assert_eq!(texts(client, query).await, names.map(|name| format!("{name} {}", name.len())));
    assert_eq!(texts(client, "count(uri-collection('c') ! doc(.))").await, ["6"]);
    let query = "uri-collection('c')[contains(., 'Kant')]";
    assert_eq!(texts(client, query).await, ["phoenixmldb:///c/Kant%20Briefe%20(draft).xml"]);

    // Composed and decomposed letters are one name, and whoever typed the other one is told.
    let at = servers.endpoints();
    let file = servers.folder().join("a.xml");
    std::fs::write(&file, "<a/>").unwrap();
    let put = cli(&at, &["put", "c", "re\u{301}sume\u{301} 1.xml", file.to_str().unwrap()]);
    let told = String::from_utf8_lossy(&put.stderr).into_owned();
    assert!(put.status.success() && told.contains("stored as r\u{E9}sum\u{E9} 1.xml"), "{told}");
    for name in ["r\u{E9}sum\u{E9} 1.xml", "re\u{301}sume\u{301} 1.xml"] {
        assert!(client.document_exists("c", name).await.unwrap());
    }
    // The first releases stored this name as macOS types it. It is found as both systems type it.
    let (apart, composed) = ("\u{1112}\u{1161}\u{11AB}.xml", "\u{D55C}.xml");
    client.put_document("c", apart, "<a/>").await.unwrap();
    assert!(client.document_exists("c", composed).await.unwrap());
    assert!(client.document_exists("c", apart).await.unwrap());
    client.delete_document("c", apart, false).await.unwrap();
    assert!(!client.document_exists("c", composed).await.unwrap());

    let (_, why) = refused(&cli(&at, &["put", "c", "what?.xml", file.to_str().unwrap()]));
    assert!(why.contains("\"what_.xml\" would be valid"), "{why}");
}

pub(super) async fn ids_and_links_lead_to_stored_documents(servers: &Servers) {
    let client = &servers.client;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let fleet = "<!DOCTYPE fleet [<!ATTLIST boat hull ID #REQUIRED mate IDREF #IMPLIED>]>\
                 <fleet><boat hull='h1'/><boat hull='h2' mate='h1'/></fleet>";
    client.put_document("c", "fleet.xml", fleet).await.unwrap();
    let found = "doc('c/fleet.xml')/(id('h1')/@hull, id('h2')/@hull, id('h3')/@hull, idref('h1')/../@hull)/string()";
    assert_eq!(texts(client, found).await, ["h1", "h2"], "nodes are in document order, and h2 refers to h1");
    for (update, ids) in [
        ("insert node <note/> into doc('c/fleet.xml')/fleet", vec!["h1", "h2"]),
        ("insert node <boat hull='h3'/> into doc('c/fleet.xml')/fleet", vec!["h1", "h2", "h3"]),
        ("replace value of node doc('c/fleet.xml')//boat[1]/@hull with 'h9'", vec!["h2", "h3"]),
    ] {
        client.execute(update).await.unwrap();
        assert_eq!(texts(client, found).await, ids, "{update}");
    }
    assert_eq!(texts(client, "doc('c/fleet.xml')/id('h9')/name()").await, ["boat"]);

    // Links between documents are followed as links between files are.
    for (name, text) in [
        ("docs/a.xml", "<doc><link href='b.xml'/><link href='my%20c.xml'/></doc>"),
        ("docs/b.xml", "<doc xml:base='sub/'><link href='d.xml'/><t>B</t></doc>"),
        ("docs/my c.xml", "<doc><t>C</t></doc>"),
        ("docs/sub/d.xml", "<doc><t>D</t></doc>"),
    ] {
        client.put_document("c", name, text).await.unwrap();
    }
    for (name, titles) in [("docs/a.xml", vec!["B", "C"]), ("docs/b.xml", vec!["D"])] {
        let followed = "doc(resolve-uri($l/@href, base-uri($l)))/doc/t/string()";
        assert_eq!(texts(client, &format!("for $l in doc('c/{name}')//link return {followed}")).await, titles);
    }
    for (query, expected) in [
        ("document-uri(doc('c/docs/a.xml'))", "phoenixmldb:///c/docs/a.xml"),
        ("declare base-uri 'phoenixmldb:///c/docs/'; doc('sub/d.xml')/doc/t/string()", "D"),
        ("doc('phoenixmldb:///c/docs/my%20c.xml')/doc/t/string()", "C"),
        ("count(collection('phoenixmldb:///c')/doc)", "4"),
    ] {
        assert_eq!(texts(client, query).await, [expected], "{query}");
    }
    // As on the web: from the root, from the folder above, and with signs that a URI has to escape.
    client.put_document("c", "größe [2].xml", "<doc><t>G</t></doc>").await.unwrap();
    let links = "<doc><link href='/c/docs/b.xml'/><link href='../größe%20%5B2%5D.xml'/>\
                 <link href='../gr%C3%B6%C3%9Fe%20%5B2%5D.xml'/><link href='../größe [2].xml'/><link href='my c.xml'/></doc>";
    client.put_document("c", "docs/links.xml", links).await.unwrap();
    let followed = "for $l in doc('c/docs/links.xml')//link \
                    return doc(resolve-uri($l/@href, base-uri($l)))/doc/t/string()";
    assert_eq!(texts(client, followed).await, ["B", "G", "G", "G", "C"]);

    // Names mean the same in a stored module, whose own URI is in another container.
    let module = "module namespace m = 'urn:m'; declare variable $m:titles := collection('c')//t/string(); \
                  declare function m:title($name) { doc($name)/doc/t/string() }; \
                  declare updating function m:add($name) { put(<doc><t>N</t></doc>, $name) };";
    let file = servers.folder().join("m.xqm");
    std::fs::write(&file, module).unwrap();
    ok(&cli(&servers.endpoints(), &["module", "put", file.to_str().unwrap()])).clear();
    let import = |call: &str| format!("import module namespace m = 'urn:m'; {call}");
    client.execute(&import("m:add('c/docs/new.xml')")).await.unwrap();
    for name in ["c/docs/new.xml", "/c/docs/new.xml", "phoenixmldb:///c/docs/new.xml"] {
        assert_eq!(texts(client, &import(&format!("m:title('{name}')"))).await, ["N"], "{name}");
    }
    assert_eq!(texts(client, &import("count($m:titles)")).await, ["5"]);
    client.delete_document("c", "docs/new.xml", false).await.unwrap();

    let error = client.query("doc('urn:isbn:0451450523')").await.unwrap_err().to_string();
    assert!(error.contains("only stored documents can be read"), "{error}");
    for function in ["doc", "collection", "uri-collection", "unparsed-text", "json-doc", "dbxml:binary-doc"] {
        let error = client.query(&format!("{function}('file:///no/such/file')")).await.unwrap_err();
        assert_eq!(error.class(), Some(phoenixmldb_client::ErrorClass::ResourceAccessDenied), "{function}: {error}");
    }
    for (query, class) in [
        ("doc('c/missing.xml')", None),
        ("//title", Some(phoenixmldb_client::ErrorClass::ContextItemAbsent)),
        ("serialize(map { 1: 2 })", Some(phoenixmldb_client::ErrorClass::MapNotSerializable)),
        ("collection('c') ! serialize(map { 1: . })", Some(phoenixmldb_client::ErrorClass::MapNotSerializable)),
        ("error(xs:QName('err:XPDY0002'), 'the context item is absent')", None),
    ] {
        assert_eq!(client.query(query).await.unwrap_err().class(), class, "{query}");
    }
    client.put_document("c", "one.xml", "<one/>").await.unwrap();
    let error = client.query("collection('c/one.xml')").await.unwrap_err().to_string();
    assert!(error.contains("is a document, not a folder"), "{error}");
    assert_eq!(texts(client, "count(collection('c/one.xml/'))").await, ["0"]);
    assert_eq!(texts(client, "count(distinct-values((1 to 3) ! collection('c')[1] ! dbxml:uuid()))").await, ["3"]);
    let error = client.query("collection('c')/one[ft:contains(., 'a AND')]").await.unwrap_err().to_string();
    assert!(error.contains("a word is missing") && !error.contains("one.xml"), "{error}");
    client.delete_document("c", "one.xml", false).await.unwrap();
    let collation = "http://www.w3.org/2013/collation/UCA?strength=primary".to_owned();
    for optimize in [None, Some(false)] {
        let options =
            phoenixmldb_client::v1::QueryOptions { collation: collation.clone(), optimize, ..Default::default() };
        let found = client.query_with("exists(collection('c')[concat('É', name()) = 'e'])", Vec::new(), options).await;
        assert_eq!(found.unwrap().items[0].text, "true");
    }

    // What only another file can declare is no fault of the text.
    let text = "<!DOCTYPE book SYSTEM 'book.dtd'><book>&version;</book>";
    let error = client.put_document("c", "book.xml", text).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::MalformedDocument));
    assert!(error.to_string().contains("depends on external files"), "{error}");

    // The document in which a query failed is named, on the shards as well as here. Only one fails: of several, any may be named.
    let failing = "collection('c')//t/(1 idiv string-length(.[. != 'D']))";
    let in_a_loop = "for $t in collection('c')//t[. = 'D'] return error()";
    for query in [failing.to_owned(), format!("<r>{{{failing}}}</r>"), in_a_loop.to_owned()] {
        let error = client.query(&query).await.unwrap_err().to_string();
        assert!(error.contains("(in c/docs/sub/d.xml)"), "{query}: {error}");
    }
}

pub(super) async fn a_doctype_goes_out_with_its_document(servers: &Servers) {
    let client = &servers.client;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let at = servers.endpoints();
    let text = async |name: &str| stored(client, "c", name).await.unwrap();
    for (name, text) in [
        ("page.html", "<!DOCTYPE html><html><p id=\"a\"/></html>"),
        ("topic.dita", "<!--l--><!DOCTYPE topic PUBLIC \"-//OASIS//DTD DITA Topic//EN\" \"topic.dtd\"><?s?><topic/>"),
        ("alone.xml", "<?xml version=\"1.0\" standalone=\"yes\"?><!DOCTYPE a SYSTEM 'a.dtd'><a/>"),
    ] {
        client.put_document("c", name, text).await.unwrap();
        assert_eq!(stored(client, "c", name).await.as_deref(), Some(text));
        assert_eq!(ok(&cli(&at, &["get", "c", name, "--format", "xml"])), format!("{text}\n"));
    }
    let latin = b"<?xml version='1.0' encoding='ISO-8859-1'?><!DOCTYPE a [<!ENTITY e '\xE9'>]><a>&e;</a>";
    client.put_document("c", "latin.xml", latin.to_vec()).await.unwrap();
    assert_eq!(text("latin.xml").await, "<!DOCTYPE a [<!ENTITY e '\u{E9}'>]><a>\u{E9}</a>");

    // Updates, metadata and transactions keep it, and its name follows the root element.
    let doctype = "<!DOCTYPE fleet [<!ATTLIST boat hull ID #REQUIRED state CDATA 'new'>]>";
    client.put_document("c", "fleet.xml", format!("{doctype}<fleet><boat hull='h1'/></fleet>")).await.unwrap();
    let fleet = format!("{doctype}<fleet><boat hull=\"h1\" state=\"new\"/><boat hull=\"h2\" state=\"new\"/></fleet>");
    client.execute("insert node <boat hull='h2'/> into doc('c/fleet.xml')/fleet").await.unwrap();
    assert_eq!(text("fleet.xml").await, fleet);
    ok(&cli(&at, &["metadata", "set", "c", "fleet.xml", "status=paid"])).clear();
    assert_eq!(text("fleet.xml").await, fleet);
    client.execute("replace value of node doc('c/fleet.xml')//boat[1]/@state with 'old'").await.unwrap();
    assert_eq!(text("fleet.xml").await, fleet.replacen("state=\"new\"", "state=\"old\"", 1));
    client.execute("delete node doc('c/fleet.xml')//@state").await.unwrap();
    assert_eq!(text("fleet.xml").await, fleet, "what has a default gets it again");
    client.execute("put(doc('c/fleet.xml'), 'c/navy.xml')").await.unwrap();
    client.execute("rename node doc('c/navy.xml')/fleet as 'navy'").await.unwrap();
    assert_eq!(text("navy.xml").await, fleet.replace("fleet", "navy"));
    let written = client.transaction(|txn| async move {
        txn.put("c", "txn.xml", "<!DOCTYPE a><a/>").await?;
        Ok(txn.get("c", "txn.xml").await?.content)
    });
    assert_eq!(&written.await.unwrap()[..], text("txn.xml").await.as_bytes());

    // Results of queries have one only if their parameters ask for it. The text of a document has it.
    assert_eq!(texts(client, "doc('c/txn.xml')").await, ["<a/>"]);
    assert_eq!(texts(client, "collection('c')[topic]").await, ["<!--l--><?s?><topic/>"]);
    assert_eq!(texts(client, "parse-xml(unparsed-text('c/fleet.xml'))/id('h2')/name()").await, ["boat"]);

    // A document that goes to the shard of another key takes it along.
    let keyed = ContainerOptions { shard_key_path: "/a/@k".into(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    let mut shards = std::collections::BTreeSet::new();
    client.put_document("keyed", "a.xml", "<!DOCTYPE a><a k=\"0\"/>").await.unwrap();
    for key in 1..10 {
        client.execute(&format!("replace value of node doc('keyed/a.xml')/a/@k with {key}")).await.unwrap();
        assert_eq!(stored(client, "keyed", "a.xml").await.unwrap(), format!("<!DOCTYPE a><a k=\"{key}\"/>"));
        shards.insert(client.locate("keyed", "a.xml").await.unwrap().shard);
    }
    assert!(shards.len() > 1, "{shards:?}");

    // An imported container equals the exported one, and IDs are found in it.
    let out = servers.folder().join("out").display().to_string();
    ok(&cli(&at, &["export", "c", &out])).clear();
    client.create_container("d", ContainerOptions::default(), false).await.unwrap();
    ok(&cli(&at, &["import", "d", &out])).clear();
    for info in client.list_documents("c", "", 100, "").await.unwrap().documents {
        assert_eq!(stored(client, "d", &info.name).await, Some(text(&info.name).await));
        let copy = client.get_document("d", &info.name, Consistency::Strong).await.unwrap().document.unwrap();
        assert_eq!((copy.content_hash, copy.nodes), (info.content_hash, info.nodes), "{}", info.name);
    }
    for (document, id) in [("fleet.xml", "h2"), ("page.html", "a")] {
        assert_eq!(texts(client, &format!("count(doc('d/{document}')/id('{id}'))")).await, ["1"], "{document}");
    }
}

/// Declarations of a prolog, with a result.
const DECLARED: &[(&str, &str)] = &[
    ("method 'json'", "map { 'n': count(DOCS//n) }"),
    ("method 'text'; declare option output:item-separator ','", "DOCS//n/string()"),
    ("method 'html'", "DOCS/a/<p><br/>{string(.)}</p>"),
    ("indent 'yes'", "DOCS/a"),
    ("cdata-section-elements 'n'", "DOCS/a/n"),
    ("doctype-system 'a.dtd'; declare option output:doctype-public '-//A//DTD A//EN'", "DOCS/a"),
    ("encoding 'ISO-8859-1'", "DOCS/a/n"),
    ("encoding 'US-ASCII'; declare option output:omit-xml-declaration 'no'", "DOCS/a"),
    ("byte-order-mark 'yes'", "DOCS/a/n[1]"),
    ("standalone 'yes'", "DOCS/a"),
    ("item-separator ' | '", "for $n in DOCS//n order by $n descending return $n"),
    ("item-separator ''", "count(DOCS//n), 'x'"),
    ("parameter-document 'PARAMETERS'", "DOCS/a/n/string()"),
];

const PARAMETERS: &str = "<output:serialization-parameters \
                          xmlns:output='http://www.w3.org/2010/xslt-xquery-serialization'><output:method \
                          value='text'/><output:item-separator value='; '/></output:serialization-parameters>";

pub(super) async fn the_output_that_a_query_declares_holds_in_a_cluster(servers: &Servers) {
    let client = &servers.client;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    client.create_container("p", ContainerOptions::default(), false).await.unwrap();
    let document = "<a><n>é &lt; 1</n><n>2</n></a>";
    client.put_document("c", "a.xml", document).await.unwrap();
    client.put_document("p", "p.xml", PARAMETERS).await.unwrap();
    std::fs::write(servers.folder().join("a.xml"), document).unwrap();
    std::fs::write(servers.folder().join("p.xml"), PARAMETERS).unwrap();
    let (input, allowed) = (servers.folder().join("a.xml"), servers.folder().to_str().unwrap());
    let at = servers.endpoints();
    for (declared, result) in DECLARED {
        let query = |documents: &str, parameters: &str| {
            let result = result.replace("DOCS", documents);
            format!("declare option output:{}; {result}", declared.replace("PARAMETERS", parameters))
        };
        let here = query("(/)", &format!("file://{allowed}/p.xml"));
        let local = cli(&at, &["query", "--input", input.to_str().unwrap(), "--allow-files", allowed, &here]);
        let remote = cli(&at, &["query", &query("collection('c')", "p/p.xml")]);
        drop((ok(&local), ok(&remote)));
        assert_eq!(remote.stdout, local.stdout, "{declared}: {}", String::from_utf8_lossy(&remote.stdout));
    }

    // A stored module is imported by its namespace, and its errors have their place in it.
    let module = servers.folder().join("shop.xqm");
    let text = "module namespace shop = 'urn:shop';\ndeclare function shop:half($n) {\n  $n div 2\n};\n";
    std::fs::write(&module, text).unwrap();
    let import = |call: &str| format!("import module namespace shop = 'urn:shop'; {call}");
    let (_, why) = refused(&cli(&at, &["query", &import("shop:half(5)")]));
    assert!(why.contains("XQST0059") && why.contains("module put"), "{why}");
    ok(&cli(&at, &["module", "put", module.to_str().unwrap()])).clear();
    assert_eq!(ok(&cli(&at, &["module", "ls"])), "urn:shop\n");
    assert_eq!(ok(&cli(&at, &["module", "get", "urn:shop"])), text);
    assert_eq!(ok(&cli(&at, &["query", &import("shop:half(count(collection('c')//n))")])), "1\n");
    let (_, why) = refused(&cli(&at, &["query", &import("shop:half('x')")]));
    assert!(why.contains("(line 3, column 3 of module urn:shop)"), "{why}");
    let Err(phoenixmldb_client::ClientError::Refused { error, .. }) = client.query(&import("shop:half('x')")).await
    else {
        panic!("a string cannot be halved");
    };
    assert_eq!((error.get("module"), error.get("line")), (Some("urn:shop"), Some("3")));
    // A node that keeps compiled queries still runs the module as it is now.
    for divisor in [2, 4] {
        std::fs::write(&module, text.replace("div 2", &format!("div {divisor}"))).unwrap();
        let put = cli(&at, &["module", "put", module.to_str().unwrap()]);
        assert!(String::from_utf8_lossy(&put.stderr).starts_with("replaced module urn:shop"), "{put:?}");
        assert_eq!(ok(&cli(&at, &["query", &import("shop:half(8)")])), format!("{}\n", 8 / divisor));
    }
    std::fs::write(&module, text.replace("$n div 2", "util:half($n)")).unwrap();
    assert!(refused(&cli(&at, &["module", "put", module.to_str().unwrap()])).1.contains("XPST0081"));
    std::fs::write(&module, text.replacen(";\n", "; import module 'urn:later';\n", 1)).unwrap();
    let put = cli(&at, &["module", "put", module.to_str().unwrap()]);
    assert!(put.status.success() && String::from_utf8_lossy(&put.stderr).contains("urn:later"), "{put:?}");
    ok(&cli(&at, &["module", "rm", "urn:shop"])).clear();
    assert_eq!(ok(&cli(&at, &["module", "ls"])), "");

    let (code, why) = refused(&cli(&at, &["query", "map { 'a': 1 }"]));
    assert!(code == 3 && why.contains("-o json"), "{why}");
    let (_, why) = refused(&cli(&at, &["query", "//order"]));
    assert!(why.contains("collection()//order"), "{why}");
}
