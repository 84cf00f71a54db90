//! What a stylesheet can do with the role of an endpoint, with and without an approval.

use crate::xslt::module;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Facts, Item, Node, ParseOptions, Sequence, Str, TreeBuilder, parse_xml};
use phoenixmldb_xquery::approval::{Role, Subject, UNAPPROVED_CODE};
use phoenixmldb_xquery::web::Request;
use phoenixmldb_xquery::{DynamicContext, Options, Query, Resolver};
use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

const BASE: &str = "db:///c/";
const BY_LOCATION: &str = "'stylesheet-location': 'main.xsl'";

type Approval = (String, String);

/// The documents of one container, each with the approval in its metadata, and a cache that all callers share.
#[derive(Default)]
struct Store {
    documents: Mutex<HashMap<String, (String, Option<Approval>)>>,
    cache: Mutex<HashMap<String, Arc<dyn Any + Send + Sync>>>,
}

struct Host {
    store: Arc<Store>,
    role: Option<Role>,
    request: Request,
}

fn parse(text: &str) -> Node {
    Node::root_of(&parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap())
}

fn role(name: &str) -> Role {
    Role::new(name, "the key of the cluster")
}

impl Resolver for Host {
    fn document(&self, uri: &str) -> Result<Node> {
        let name = uri.strip_prefix(BASE).unwrap_or_default();
        let stored = self.store.documents.lock().unwrap().get(name).cloned();
        let (text, approval) = stored.ok_or_else(|| fail("FODC0002", format!("{uri} does not exist")))?;
        let metadata = approval.into_iter().map(|(key, value)| (Str::from(key), Str::from(value))).collect();
        let facts = Facts { container: Str::from("c"), name: Str::from(name), metadata, ..Facts::default() };
        let mut builder = TreeBuilder::new(Some(Str::from(uri))).with_facts(Arc::new(facts));
        parse(&text).send(&mut builder).unwrap();
        Ok(Node::root_of(&builder.finish()))
    }

    fn text(&self, uri: &str, _: Option<&str>) -> Result<String> {
        let stored = self.store.documents.lock().unwrap().get(uri.strip_prefix(BASE).unwrap_or_default()).cloned();
        stored.map(|(text, _)| text).ok_or_else(|| fail("FOUT1170", format!("{uri} does not exist")))
    }

    fn collection(&self, _: Option<&str>) -> Result<Sequence> {
        Ok(Item::Node(self.document("db:///c/secret.xml")?).into())
    }

    fn revision(&self, uri: &str) -> Option<String> {
        Some(format!("{:?}", self.store.documents.lock().unwrap().get(uri.strip_prefix(BASE)?)?))
    }

    fn cached_stylesheet(&self, key: &str) -> Option<Arc<dyn Any + Send + Sync>> {
        self.store.cache.lock().unwrap().get(key).cloned()
    }

    fn cache_stylesheet(&self, key: &str, stylesheet: Arc<dyn Any + Send + Sync>, _: usize) {
        self.store.cache.lock().unwrap().insert(key.to_owned(), stylesheet);
    }

    fn request(&self) -> Option<&Request> {
        Some(&self.request)
    }

    fn role(&self) -> Option<&Role> {
        self.role.as_ref()
    }
}

impl Store {
    fn with(declarations: &str) -> Arc<Self> {
        let store = Arc::new(Self::default());
        store.put("secret.xml", "<s>secret</s>");
        store.put("main.xsl", &module("3.0", declarations));
        store
    }

    /// Keeps the metadata, as a put does.
    fn put(&self, name: &str, text: &str) {
        self.documents.lock().unwrap().entry(name.to_owned()).or_default().0 = text.to_owned();
    }

    fn approve(&self, name: &str) {
        let mut documents = self.documents.lock().unwrap();
        let (text, approval) = documents.get_mut(name).unwrap();
        *approval = Some(role("site").approve(&Subject::document("c", name, &parse(text))));
    }

    /// The text of the result, or the code of the error. `then` is applied to the raw result.
    fn run(self: &Arc<Self>, role: Option<Role>, stylesheet: &str, then: &str) -> String {
        let text = format!(
            "string-join(transform(map {{ {stylesheet}, 'source-node': document {{ <a>input</a> }}, \
             'delivery-format': 'raw' }})?output {then})"
        );
        let cookies = vec![("id".to_owned(), "secret".to_owned())];
        let request = Request { base_path: "/site/".to_owned(), cookies, ..Request::default() };
        let host = Arc::new(Host { store: self.clone(), role, request });
        let options = Options { base_uri: Some(Str::from(BASE)), ..Options::default() };
        let query = Query::compile(&text, &options, &*host).unwrap();
        match query.run(&DynamicContext::new(Moment::DEFAULT, host)) {
            Ok(value) => value.first().unwrap().string_value().unwrap().to_string(),
            Err(error) => error.code.local.to_string(),
        }
    }

    fn as_site(self: &Arc<Self>) -> String {
        self.run(Some(role("site")), BY_LOCATION, "")
    }
}

fn selecting(expression: &str) -> String {
    format!("<xsl:template match='/'><xsl:sequence select=\"{expression}\"/></xsl:template>")
}

#[test]
fn a_stylesheet_reads_with_a_role_only_if_it_is_approved() {
    let nested = "transform(map { 'stylesheet-location': 'inner.xsl', 'source-node': . })?output";
    let at_compile_time = "<xsl:variable name='v' static='yes' select=\"string(doc('secret.xml'))\"/>";
    let in_pattern = "<xsl:template match=\"a[doc('secret.xml')/s]\">secret</xsl:template>";
    for declarations in [
        selecting("doc('secret.xml')"),
        selecting("document('secret.xml')"),
        selecting("collection('c')"),
        selecting("parse-xml(unparsed-text('secret.xml'))"),
        selecting("'secret'[doc-available('secret.xml')]"),
        selecting("'secret'[unparsed-text-available('secret.xml')]"),
        selecting("function-lookup(QName('http://www.w3.org/2005/xpath-functions', 'doc'), 1)('secret.xml')"),
        selecting("Q{http://exquery.org/ns/request}cookie('id')"),
        selecting(nested),
        format!("{at_compile_time}{}", selecting("$v")),
        in_pattern.to_owned(),
    ] {
        let store = Store::with(&declarations);
        store.put("inner.xsl", &module("3.0", &selecting("doc('secret.xml')")));
        store.approve("inner.xsl");
        // A caller without a role fills the cache.
        assert_eq!(store.run(None, BY_LOCATION, ""), "secret", "{declarations}");
        assert_eq!(store.as_site(), UNAPPROVED_CODE, "{declarations}");
        store.approve("main.xsl");
        assert_eq!(store.as_site(), "secret", "{declarations}");
        assert_eq!(store.run(Some(role("other")), BY_LOCATION, ""), UNAPPROVED_CODE, "{declarations}");
    }
}

#[test]
fn an_unapproved_stylesheet_transforms_its_input() {
    let own_text = "document('')/*/Q{urn:f}label";
    let links = "Q{http://exquery.org/ns/restxq}base-uri()";
    let store = Store::with(&format!(
        "<xsl:import href='base.xsl'/><f:label>own</f:label>{}",
        selecting(&format!("., {own_text}, {links}, $base"))
    ));
    store.put("base.xsl", &module("3.0", "<xsl:variable name='base' select=\"'base'\"/>"));
    assert_eq!(store.as_site(), "inputown/site/base");
}

#[test]
fn an_approval_covers_one_content_at_one_address() {
    let reading = selecting("doc('secret.xml')");
    let store = Store::with(&format!("<xsl:include href='part.xsl'/>{reading}"));
    store.put("part.xsl", &module("3.0", ""));
    store.approve("main.xsl");
    assert_eq!(store.as_site(), UNAPPROVED_CODE, "an included module lacks it");
    store.approve("part.xsl");
    assert_eq!(store.as_site(), "secret");
    let approved = store.documents.lock().unwrap()["main.xsl"].clone();
    store.documents.lock().unwrap().insert("copy.xsl".to_owned(), approved);
    for (stylesheet, expected) in [
        ("'stylesheet-node': doc('main.xsl')", "secret"),
        ("'stylesheet-location': 'copy.xsl'", UNAPPROVED_CODE),
        ("'stylesheet-text': unparsed-text('main.xsl')", UNAPPROVED_CODE),
        ("'stylesheet-node': parse-xml(unparsed-text('main.xsl'))", UNAPPROVED_CODE),
    ] {
        assert_eq!(store.run(Some(role("site")), stylesheet, ""), expected, "{stylesheet}");
    }
    assert_eq!(store.run(Some(Role::new("site", "another cluster")), BY_LOCATION, ""), UNAPPROVED_CODE);
    store.put("part.xsl", &module("3.0", "<f:changed/>"));
    assert_eq!(store.as_site(), UNAPPROVED_CODE);
}

#[test]
fn evaluated_text_and_returned_functions_gain_no_role() {
    let evaluating = |text: &str| {
        let store = Store::with(&format!(
            "<xsl:template match='/'><xsl:evaluate xpath=\"'{text}'\" context-item='.'/>\
             <xsl:sequence select=\"doc('secret.xml')\"/></xsl:template>"
        ));
        store.approve("main.xsl");
        store.as_site()
    };
    assert_eq!([evaluating("a"), evaluating("doc(''secret.xml'')")], ["inputsecret", UNAPPROVED_CODE]);
    for function in ["doc#1", "doc(?)", "function($uri) { doc($uri) }"] {
        let store = Store::with(&selecting(function));
        let call = |role| store.run(role, BY_LOCATION, "! .('db:///c/secret.xml')");
        assert_eq!([call(None), call(Some(role("site")))], ["secret", UNAPPROVED_CODE], "{function}");
    }
}
