//! The reference: a container as a map in memory, queried by the engine without planner, optimizer or storage.

use super::partners;
use phoenixmldb_cluster_tests::answers::Answer;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::parse_json_into;
use phoenixmldb_xdm::{Facts, Item, Node, ParseOptions, Sequence, TreeBuilder, error, parse_into};
use phoenixmldb_xquery::{DynamicContext, Options, Query, Resolver};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

pub(super) type Metadata = BTreeMap<String, String>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Xml { namespace: &'static str },
    Json,
}

#[derive(Clone)]
pub(super) struct Document {
    /// The shard key, in containers that have one.
    pub(super) group: String,
    pub(super) status: String,
    /// The remaining attributes and children, or members.
    pub(super) body: String,
    pub(super) metadata: Metadata,
}

impl Document {
    pub(super) fn id(&self) -> &str {
        self.body.split('"').find(|part| part.starts_with('d')).unwrap()
    }

    pub(super) fn text(&self, format: Format) -> String {
        let Self { group, status, body, .. } = self;
        match format {
            Format::Xml { namespace } => {
                format!(r#"<o xmlns="{namespace}" xmlns:x="urn:x" g="{group}" status="{status}" {body}</o>"#)
            }
            Format::Json => format!(r#"{{"g":"{group}","status":"{status}",{body}}}"#),
        }
    }

    fn parse(&self, name: &str, format: Format) -> Node {
        let metadata = self.metadata.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect();
        let facts = Facts { name: name.into(), is_json: format == Format::Json, metadata, ..Facts::default() };
        let mut builder = TreeBuilder::new(None).with_facts(Arc::new(facts));
        let text = self.text(format);
        match format {
            Format::Xml { .. } => parse_into(text.as_bytes(), &ParseOptions::default(), &mut builder).unwrap(),
            Format::Json => parse_json_into(text.as_bytes(), &mut builder).unwrap(),
        }
        Node::root_of(&builder.finish())
    }
}

static PARTNERS: LazyLock<Vec<Node>> = LazyLock::new(|| {
    let parse = |(name, text): (String, String)| {
        let facts = Facts { name: name.as_str().into(), ..Facts::default() };
        let mut builder = TreeBuilder::new(None).with_facts(Arc::new(facts));
        parse_into(text.as_bytes(), &ParseOptions::default(), &mut builder).unwrap();
        Node::root_of(&builder.finish())
    };
    partners::documents().map(parse).collect()
});

/// The documents of a container at one time.
pub(super) struct Snapshot(BTreeMap<String, Node>);

impl Snapshot {
    /// Parses every document again, because trees are in the document order of their creation.
    pub(super) fn of(documents: &BTreeMap<String, Document>, format: Format) -> Arc<Self> {
        Arc::new(Self(documents.iter().map(|(name, document)| (name.clone(), document.parse(name, format))).collect()))
    }

    pub(super) fn without(&self, name: &str) -> Arc<Self> {
        let mut documents = self.0.clone();
        documents.remove(name);
        Arc::new(Self(documents))
    }

    /// The string values of a query's items, or the code of its error.
    pub(super) fn answer(self: &Arc<Self>, text: &str) -> Answer {
        let options = Options { optimize: false, ..Options::default() };
        let query = Query::compile(text, &options, &**self).unwrap_or_else(|error| panic!("{text}: {error}"));
        let context = DynamicContext::new(Moment::DEFAULT, self.clone());
        let items = query.run(&context).map_err(|error| error.code.local.to_string())?;
        Ok(items.iter().map(|item| item.string_value().unwrap().to_string()).collect())
    }
}

impl Resolver for Snapshot {
    fn is_collection_name(&self, _: &str) -> bool {
        true
    }

    fn collection(&self, uri: Option<&str>) -> error::Result<Sequence> {
        if uri == Some(partners::CONTAINER) {
            return Ok(PARTNERS.iter().cloned().map(Item::Node).collect());
        }
        let folder = uri.and_then(|uri| uri.split_once('/')).map_or("", |(_, folder)| folder);
        let within = self.0.iter().filter(|(name, _)| name.starts_with(folder));
        Ok(within.map(|(_, root)| Item::Node(root.clone())).collect())
    }
}
