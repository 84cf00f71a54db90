//! XSLT in a cluster: responses, the stylesheet cache, the command, applications and permissions.

use super::{Api, JSON, expect, json, problem};
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use phoenixmldb_cluster_tests::secrets::PASSWORD;
use phoenixmldb_cluster_tests::{cli, ok, refused};
use serde_json::json;

const SOURCE: &str = "GET /v1/containers/texts/documents/b.xml";

/// Its stylesheet imports a module from another container.
const PAGE: &str = "GET /v1/containers/texts/documents/b.xml?transform=styles/main.xsl";

fn stylesheet(declarations: &str) -> String {
    format!(
        "<xsl:stylesheet version='3.0' expand-text='yes' xmlns:xsl='http://www.w3.org/1999/XSL/Transform' \
         xmlns:xs='http://www.w3.org/2001/XMLSchema' exclude-result-prefixes='xs'>{declarations}</xsl:stylesheet>"
    )
}

/// The declarations of a stylesheet with text output.
fn writing(body: &str) -> String {
    format!("<xsl:output method='text'/><xsl:template match='/'>{body}</xsl:template>")
}

async fn store(api: &Api, container: &str, name: &str, declarations: &str) {
    let page = api.put(&format!("/v1/containers/{container}/documents/{name}"), stylesheet(declarations)).await;
    assert!(page.status < 300, "{page:?}");
}

async fn body(api: &Api, line: &str) -> String {
    expect(200, api.send(line).await).body
}

pub(super) async fn check(nodes: &[Api], open: &Client) {
    let api = &nodes[0];
    let texts = api.container("texts").await;
    api.container("styles").await;
    api.container("library").await;
    for (name, text) in [("a.xml", "a"), ("b.xml", "b"), ("more/100%25%20%C3%A9.xml", "c"), ("more/up.xml", "../d")] {
        expect(201, api.put(&format!("{texts}/{name}"), format!("<t>{text}</t>")).await);
    }
    expect(201, api.put(&format!("{texts}/more/logo?binary=true"), "GIF89a").await);
    Box::pin(a_response_follows_the_output_declaration(api)).await;
    Box::pin(messages_and_dead_links_are_reported(api)).await;
    Box::pin(a_stylesheet_sees_a_collection_in_name_order(api)).await;
    Box::pin(errors_name_their_cause(api)).await;
    Box::pin(the_nearest_catalog_maps_an_import(api)).await;
    Box::pin(each_caller_runs_the_modules_of_its_snapshot(api, &nodes[1])).await;
    Box::pin(the_command_continues_after_a_failed_document(api)).await;
    Box::pin(a_deployment_updates_its_stylesheets(api)).await;
    Box::pin(a_cached_stylesheet_needs_permission_for_every_module(api, open)).await;
}

async fn a_response_follows_the_output_declaration(api: &Api) {
    let page = "<xsl:output method='html' encoding='ISO-8859-1' indent='no'/>\
                <xsl:param name='n' as='xs:integer*'/><xsl:param name='Q{urn:p}text'/>\
                <xsl:template match='/'><p>{sum($n)} {$Q{urn:p}text}</p></xsl:template>";
    store(api, "styles", "page.xsl", page).await;
    let line = format!("{SOURCE}?transform=styles/page.xsl&var.n=1&var.Q%7Burn:p%7Dtext=%3C%22%7B%C3%A9&var.n=2");
    let (page, bytes, _) = api.request(&line).send_raw().await;
    assert!(bytes.trim_ascii().ends_with(b"<p>3 &lt;\"{\xE9</p>"), "{}", String::from_utf8_lossy(&bytes));
    assert_eq!(page.headers["content-type"], "text/html; charset=iso-8859-1");
    assert_eq!(page.headers["content-security-policy"], "sandbox; default-src 'none'");
    assert!(!page.headers.contains_key("last-modified"));

    let edition = format!("<xsl:param name='n' as='xs:integer' static='yes' select='0'/>{}", writing("{$n}"));
    store(api, "styles", "static.xsl", &edition).await;
    for (parameter, expected) in [("&var.n=1", "1"), ("", "0"), ("&var.n=2", "2")] {
        assert_eq!(body(api, &format!("{SOURCE}?transform=styles/static.xsl{parameter}")).await, expected);
    }

    let reads = "{doc('/texts/a.xml')} {count(collection('texts') | .)}";
    store(api, "styles", "reads.xsl", &writing(reads)).await;
    assert_eq!(body(api, &format!("{SOURCE}?transform=styles/reads.xsl")).await, "a 4");

    expect(201, api.put("/v1/containers/styles/documents/footer.html?binary=true", "<p>imprint</p>").await);
    let reads =
        "{document('footer.html') | doc('footer.html')} {('footer.html', '/texts/more/logo') ! doc-available(.)}";
    store(api, "styles", "reads.xsl", &writing(reads)).await;
    assert_eq!(body(api, &format!("{SOURCE}?transform=styles/reads.xsl")).await, "imprint true false");
}

async fn messages_and_dead_links_are_reported(api: &Api) {
    let noisy = "{base-uri()}<xsl:for-each select='1 to 500'><xsl:message>é {.}</xsl:message></xsl:for-each>";
    store(api, "styles", "noisy.xsl", &writing(noisy)).await;
    let page = expect(200, api.send(&format!("{SOURCE}?transform=styles/noisy.xsl")).await);
    let header = &page.headers["phoenixml-transform-warnings"];
    assert!(header.len() <= 2048 && header.contains("contains phoenixmldb:///texts/b.xml,"), "{header}");
    let warnings: serde_json::Value = serde_json::from_str(header).unwrap();
    assert_eq!((&warnings["count"], &warnings["first"][1]), (&json!(501), &json!("é 1")));

    let out = tempfile::tempdir().unwrap();
    for selection in ["b.xml", "--prefix=b"] {
        let args =
            ["transform", "texts", selection, "-s", "styles/noisy.xsl", "--output-dir", out.path().to_str().unwrap()];
        let output = cli(std::slice::from_ref(&api.0), &args);
        assert!(ok(&output).contains("1 file written"));
        assert!(String::from_utf8_lossy(&output.stderr).contains("warning: b.xml: é 500\n"), "{output:?}");
    }
}

async fn errors_name_their_cause(api: &Api) {
    store(api, "styles", "broken.xsl", &writing("\n<xsl:call-template name='missing'/>")).await;
    store(api, "styles", "typed.xsl", "<xsl:output media-type='text/html&#10;x: y'/>").await;
    for (status, cause, parameters) in [
        (400, "add transform=", "var.n=1"),
        (400, "stored stylesheet", "transform=page.xsl"),
        (400, "cannot be combined", "transform=styles/page.xsl&format=xml"),
        (400, "not a valid name", "transform=styles/page.xsl&var.1=1"),
        (422, "styles/none.xsl", "transform=styles/none.xsl"),
        (422, "not a valid media type", "transform=styles/typed.xsl"),
    ] {
        problem(status, cause, api.send(&format!("{SOURCE}?{parameters}")).await);
    }
    problem(404, "DOCUMENT_NOT_FOUND", api.send(&format!("{SOURCE}.none?transform=styles/page.xsl")).await);
    let error = problem(422, "missing", api.send(&format!("{SOURCE}?transform=styles/broken.xsl")).await);
    let place = ["xquery_code", "module", "line"].map(|key| error["metadata"][key].as_str().unwrap());
    assert_eq!(place, ["XTSE0650", "phoenixmldb:///styles/broken.xsl", "2"]);
}

async fn the_nearest_catalog_maps_an_import(api: &Api) {
    let mapped = api.container("mapped").await;
    store(api, "mapped", "html/main.xsl", "<xsl:import href='http://w.invalid/part.xsl'/>").await;
    let page = format!("{SOURCE}?transform=mapped/html/main.xsl");
    problem(422, "catalog.xml", api.send(&page).await);
    let catalog = "<catalog xmlns='urn:oasis:names:tc:entity:xmlns:xml:catalog'>\
                   <uri name='http://w.invalid/part.xsl' uri='part.xsl'/></catalog>";
    for (folder, text) in [("", "outer"), ("html/", "inner")] {
        store(api, "mapped", &format!("{folder}part.xsl"), &writing(text)).await;
        expect(201, api.put(&format!("{mapped}/{folder}catalog.xml"), catalog.to_owned()).await);
        assert_eq!(body(api, &page).await, text);
    }
}

async fn each_caller_runs_the_modules_of_its_snapshot(api: &Api, other: &Api) {
    store(api, "styles", "main.xsl", "<xsl:import href='../library/part.xsl'/>").await;
    store(api, "library", "part.xsl", &writing("first")).await;
    let first = expect(200, api.send(PAGE).await);
    let revalidate = || api.request(PAGE).header("If-None-Match", &first.headers["etag"]).send();
    expect(304, revalidate().await);
    store(other, "library", "part.xsl", &writing("second")).await;
    assert_eq!(expect(200, revalidate().await).body, "second");
    assert_eq!(body(api, &format!("{PAGE}&at={}", first.headers["phoenixml-read-timestamp"])).await, "first");
    assert_eq!(body(api, PAGE).await, "second");

    let begin = async || {
        let begun = json(201, api.post("/v1/transactions", &json!({"isolation": "serializable"})).await);
        begun["id"].as_str().unwrap().to_owned()
    };
    let (writer, reader) = (begin().await, begin().await);
    for draft in ["draft", "third"] {
        store(api, "library", &format!("part.xsl?transaction={writer}"), &writing(draft)).await;
        assert_eq!(body(api, &format!("{PAGE}&transaction={writer}")).await, draft);
        assert_eq!(body(api, PAGE).await, "second");
    }
    expect(200, api.post(&format!("/v1/transactions/{writer}/commit"), &json!({})).await);
    // The module comes from the cache, and still counts as read.
    assert_eq!(body(api, &format!("{PAGE}&transaction={reader}")).await, "second");
    store(api, "styles", &format!("other.xsl?transaction={reader}"), "").await;
    problem(409, "TXN_CONFLICT", api.post(&format!("/v1/transactions/{reader}/commit"), &json!({})).await);
}

async fn the_command_continues_after_a_failed_document(api: &Api) {
    let parts = "{t}<xsl:result-document href='{t}/part.txt'>part</xsl:result-document>";
    store(api, "styles", "parts.xsl", &writing(parts)).await;
    let home = tempfile::tempdir().unwrap();
    let out = home.path().join("out");
    let path = out.to_str().unwrap();
    let run = |args: &[&str]| cli(std::slice::from_ref(&api.0), &[&["transform", "texts"], args].concat());

    let (status, said) = refused(&run(&["--prefix", "more/", "-s", "styles/parts.xsl", "--output-dir", path]));
    assert!(status == 9 && said.contains("more/up.xml") && !said.contains("logo"), "{status} {said}");
    let read = |name: &str| std::fs::read_to_string(out.join(name)).unwrap();
    assert_eq!(["100% é.txt", "c/part.txt"].map(read), ["c", "part"]);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 1);

    for (stylesheet, cause) in [("styles/broken.xsl", "<xsl:call-template"), ("styles/none.xsl", "does not exist")] {
        let (status, said) = refused(&run(&["-s", stylesheet, "--output-dir", path]));
        assert!(status == 3 && said.contains(cause), "{status} {said}");
    }
    let (status, said) = refused(&run(&["a.xml", "-s", "styles/parts.xsl"]));
    assert!(status == 9 && said.contains("1 secondary result"), "{status} {said}");
    let output =
        run(&["a.xml", "-s", "styles/page.xsl", "--var", "n:=1 to 3", "--output-file", &format!("{path}/one")]);
    assert_eq!(ok(&output), "");
    assert!(read("one").contains("<p>6 </p>"));
}

async fn a_deployment_updates_its_stylesheets(api: &Api) {
    let deploy = async |module: &str| {
        let query = "transform(map { 'stylesheet-location': 'skin/main.xsl', 'source-node': document {} })?output";
        let files = json!({"files": [
            {"path": "application.json", "text": r#"{"containers": {"skin": {"sync": true}}}"#},
            {"path": "skinned.xq", "text": query},
            {"path": "data/skin/main.xsl", "text": stylesheet(&format!("<xsl:import href='{module}.xsl'/>"))},
            {"path": format!("data/skin/{module}.xsl"), "text": stylesheet(&writing(module))},
        ]});
        let deployed = json(200, api.request("PUT /v1/applications/site").body(JSON, files.to_string()).send().await);
        assert_eq!(body(api, "GET /app/skinned").await.trim(), module);
        deployed["changes"].as_array().unwrap().len()
    };
    deploy("old").await;
    store(api, "skin", "foreign.xsl", "").await;
    assert_eq!([deploy("new").await, deploy("new").await], [3, 0]);
    expect(404, api.send("GET /v1/containers/skin/documents/old.xsl").await);
    expect(200, api.send("GET /v1/containers/skin/documents/foreign.xsl").await);
}

async fn a_cached_stylesheet_needs_permission_for_every_module(api: &Api, open: &Client) {
    open.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let credentials = Some(Credentials::Password { user: "root".into(), password: PASSWORD.into() });
    let admin = Client::new(ClusterClientOptions { nodes: vec![api.0.clone()], credentials, ..Default::default() });
    let admin = admin.unwrap();
    admin.require_login(true).await.unwrap();
    for (user, grants, is_allowed) in [
        ("all", "query:texts query:styles query:library", true),
        ("no-module", "query:texts query:styles", false),
        ("get-module", "query:texts query:styles get:library", false),
        ("no-source", "query:styles query:library", false),
    ] {
        admin.set_role(user, grants.split(' ').map(Into::into).collect()).await.unwrap();
        admin.add_user(user, None, vec![user.into()]).await.unwrap();
        let key = admin.create_key(user, None).await.unwrap().key;
        let page = api.request(PAGE).header("Authorization", &format!("Bearer {key}")).send().await;
        // A container that the caller may not know of is reported as missing.
        let is_expected = if is_allowed { page.body == "third" } else { matches!(page.status, 403 | 404 | 422) };
        assert!(is_expected, "{user}: {page:?}");
    }
}

async fn a_stylesheet_sees_a_collection_in_name_order(api: &Api) {
    let chapters = api.container("chapters").await;
    for name in ["a", "b", "c"] {
        expect(201, api.put(&format!("{chapters}/{name}.xml"), format!("<t>{name}</t>")).await);
    }
    store(api, "chapters", "contents.xsl", &writing("{collection('chapters')/t}")).await;
    // The source is read first, and the planner does not see the collection.
    assert_eq!(body(api, &format!("GET {chapters}/b.xml?transform=chapters/contents.xsl")).await, "a b c");
}
