//! Stylesheets, schemas and modules use the role of an endpoint only with the approval of one of its holders.

use super::{Api, JSON, XQUERY, expect, json, problem};
use phoenixmldb_client::Client;
use phoenixmldb_cluster_tests::http::Page;
use serde_json::{Value, json};

const SECRET: &str = "doc('phoenixmldb:///shop/secret.xml')";
const PUBLIC: &str = "declare option dbxml:role 'plugins'; declare option dbxml:public 'true';";

struct User<'a> {
    api: &'a Api,
    login: String,
}

impl User<'_> {
    async fn send(&self, line: &str, media_type: &str, body: &str) -> Page {
        self.api.request(line).header("Authorization", &self.login).body(media_type, body).send().await
    }

    async fn put(&self, path: &str, body: &str) {
        let page = self.send(&format!("PUT /v1/{path}"), "", body).await;
        assert!([200, 201].contains(&page.status), "{page:?}");
    }

    async fn call(&self, path: &str) -> Page {
        self.api.request(&format!("GET /app/{path}")).header("Authorization", &self.login).send().await
    }

    async fn approve(&self, document: &str) -> Page {
        self.send("POST /v1/update", XQUERY, &format!("dbxml:approve(('{document}'), 'plugins')")).await
    }

    async fn deploy(&self, name: &str, files: &[(&str, &str)]) -> Value {
        let files: Value = files.iter().map(|(path, text)| json!({"path": path, "text": text})).collect();
        json(200, self.send(&format!("PUT /v1/applications/{name}"), JSON, &json!({"files": files}).to_string()).await)
    }
}

fn stylesheet(expression: &str) -> String {
    format!(
        "<?xml version='1.0'?>\n<!-- A page. -->\n<p xsl:version='3.0' xmlns:xsl='http://www.w3.org/1999/XSL/Transform'>\
         <![CDATA[]]><xsl:value-of select=\"{expression}\"/></p>\n"
    )
}

fn transforming(location: &str) -> String {
    let source = "'source-node': document { <a>input</a> }";
    format!("string(transform(map {{ 'stylesheet-location': '{location}', {source} }})?output)")
}

async fn shown(api: &Api, path: &str) -> String {
    expect(200, api.send(&format!("GET /app/{path}")).await).body.trim().to_owned()
}

pub(super) async fn check(api: &Api, admin: &Client) {
    let user = async |name: &str, grants: &[&str], roles: &[&str]| {
        admin.set_role(name, grants.iter().map(|grant| (*grant).to_owned()).collect()).await.unwrap();
        admin.add_user(name, None, roles.iter().chain([&name]).map(|role| (*role).to_owned()).collect()).await.unwrap();
        User { api, login: format!("Bearer {}", admin.create_key(name, None).await.unwrap().key) }
    };
    admin.set_role("plugins", vec!["query".to_owned()]).await.unwrap();
    let holder = user("holder", &["*:xquery-*", "*:skin*", "put:shop"], &["plugins"]).await;
    let writer = user("designer", &["query,put:skin*", "query,get,put:xquery-*"], &[]).await;
    holder.put("containers/skin", "").await;
    holder.put("containers/shop/documents/secret.xml", "<s>secret</s>").await;
    Box::pin(a_stylesheet_reads_nothing_until_it_is_approved(&holder, &writer)).await;
    Box::pin(a_schema_reads_nothing_until_it_is_approved(&holder, &writer)).await;
    Box::pin(only_a_module_that_a_holder_has_stored_is_loaded(&holder, &writer)).await;
    Box::pin(a_deployment_approves_its_stylesheets_and_modules(&holder, &writer)).await;
    Box::pin(the_files_of_the_basex_dialect_cannot_be_replaced(&holder, &writer)).await;
}

async fn a_stylesheet_reads_nothing_until_it_is_approved(holder: &User<'_>, writer: &User<'_>) {
    const DOCUMENT: &str = "containers/skin/documents/it's%20$(a).xsl";
    const ESCAPED: &str = "skin/it%27s%20%24%28a%29.xsl";
    holder.put("endpoints/skinned", &format!("{PUBLIC} {}", transforming(ESCAPED))).await;
    writer.put(DOCUMENT, &stylesheet(".")).await;
    assert_eq!(shown(holder.api, "skinned").await, "input");
    writer.put(DOCUMENT, &stylesheet(SECRET)).await;
    problem(500, "could not answer", holder.api.send("GET /app/skinned").await);
    let command = format!("query \"dbxml:approve(('{ESCAPED}'), 'plugins')\"");
    problem(500, &command, holder.call("skinned").await);
    problem(422, "designer does not hold the role", writer.approve(ESCAPED).await);
    writer.put("endpoints/trap", &format!("dbxml:approve('{ESCAPED}', 'plugins')")).await;
    problem(500, "an endpoint cannot approve", holder.send("POST /app/trap", "", "").await);
    expect(200, holder.approve(ESCAPED).await);
    assert_eq!(shown(holder.api, "skinned").await, "secret");
    writer.put(DOCUMENT, &stylesheet(&format!("{SECRET}, 2"))).await;
    problem(500, &command, holder.call("skinned").await);
}

async fn a_schema_reads_nothing_until_it_is_approved(holder: &User<'_>, writer: &User<'_>) {
    let schema = |expression: &str| {
        format!(
            "<schema xmlns='http://purl.oclc.org/dsdl/schematron' queryBinding='xslt3'><pattern><rule context='a'>\
             <assert test='b'><value-of select=\"{expression}\"/></assert></rule></pattern></schema>"
        )
    };
    let query = "dbxml:validate(document { <a>input</a> }, 'skin/a.sch')?violations?*?reason";
    holder.put("endpoints/checked", &format!("{PUBLIC} {query}")).await;
    writer.put("containers/skin/documents/a.sch", &schema(".")).await;
    assert_eq!(shown(holder.api, "checked").await, "input");
    writer.put("containers/skin/documents/a.sch", &schema(SECRET)).await;
    problem(500, "dbxml:approve(('skin/a.sch')", holder.call("checked").await);
    expect(200, holder.approve("skin/a.sch").await);
    assert_eq!(shown(holder.api, "checked").await, "secret");
}

fn plugin(namespace: &str) -> String {
    format!("module namespace p = '{namespace}'; declare variable $p:value := string({SECRET});")
}

async fn only_a_module_that_a_holder_has_stored_is_loaded(holder: &User<'_>, writer: &User<'_>) {
    holder.put("endpoints/loading", &format!("{PUBLIC} load-xquery-module('urn:plugin')?variables?*")).await;
    writer.put("modules/urn:plugin", &plugin("urn:plugin")).await;
    problem(500, "cannot load the module urn:plugin", holder.call("loading").await);
    holder.put("modules/urn:plugin", &plugin("urn:plugin")).await;
    assert_eq!(shown(holder.api, "loading").await, "secret");
    writer.put("modules/urn:plugin", &(plugin("urn:plugin") + " ")).await;
    problem(500, "has not been approved", holder.call("loading").await);
}

async fn a_deployment_approves_its_stylesheets_and_modules(holder: &User<'_>, writer: &User<'_>) {
    let manifest = |role: Option<&str>| {
        json!({"path": "/themed", "role": role, "public": true, "containers": {"skins": {"sync": true}}}).to_string()
    };
    let page = format!("{} || load-xquery-module('urn:themed')?variables?*", transforming("skins/p.xsl"));
    let (module, style) = (plugin("urn:themed"), stylesheet(SECRET));
    let deploy = async |role| {
        let manifest = manifest(role);
        let files = [("application.json", &manifest), ("themed.xq", &page), ("m.xqm", &module)];
        let files = files.into_iter().chain([("data/skins/p.xsl", &style)]).map(|(path, text)| (path, text.as_str()));
        holder.deploy("themed", &Vec::from_iter(files)).await
    };
    // Files that have not changed are approved too, as after an upgrade.
    deploy(None).await;
    let metadata = "/v1/containers/skins/metadata/p.xsl";
    assert_eq!(holder.send(&format!("PUT {metadata}"), "application/json", r#"{"owner": "web"}"#).await.status, 200);
    deploy(Some("plugins")).await;
    assert!(holder.send(&format!("GET {metadata}"), "", "").await.body.contains(r#""owner""#));
    assert_eq!(shown(holder.api, "themed/themed").await, "secretsecret");
    assert_eq!(deploy(Some("plugins")).await["changes"], json!([]));
    writer.put("containers/skins/documents/p.xsl", &stylesheet(&format!("{SECRET}, 2"))).await;
    problem(500, "has not been approved", holder.call("themed/themed").await);
}

async fn the_files_of_the_basex_dialect_cannot_be_replaced(holder: &User<'_>, writer: &User<'_>) {
    let manifest = r#"{"path": "/old", "dialect": "basex", "role": "plugins", "public": true}"#;
    let page = "module namespace p = 'urn:old';
        declare %rest:path('/page') function p:page() { string(xslt:transform(<a/>, 'p.xsl')) };";
    const RECORD: &str = "containers/xquery-endpoints/documents/old.app";
    let (style, other) = (stylesheet(SECRET), stylesheet(&format!("{SECRET}, 2")));
    holder
        .deploy("old", &[("application.json", manifest), ("p.xqm", page), ("p.xsl", &style), ("q.xsl", &other)])
        .await;
    let record = expect(200, writer.send(&format!("GET /v1/{RECORD}"), "", "").await).body;
    let hash = |file: &str| &record.split_once(&format!("\"{file}\": \"")).unwrap().1[..64];
    let stored = format!("containers/xquery-static/documents/old/{}?binary=true", hash("p.xsl"));
    writer.put(&stored, &other).await;
    problem(500, "has been replaced", holder.call("old/page").await);
    writer.put(&stored, &style).await;
    assert_eq!(shown(holder.api, "old/page").await, "secret");
    writer.put(RECORD, &record.replace(hash("p.xsl"), hash("q.xsl"))).await;
    problem(500, "the files of the application have not been approved", holder.call("old/page").await);
}
