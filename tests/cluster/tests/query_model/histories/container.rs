//! A container under test and its model. Each random change is applied to both.

use super::grammar::Grammar;
use super::model::{Document, Format, Metadata, Snapshot};
use crate::shared::load;
use phoenixmldb_client::documents::{MetadataChange, NewDocument, PutOptions};
use phoenixmldb_client::v1::{BulkUpdate, ContainerOptions, ContainerPlacement};
use phoenixmldb_client::{Client, Transaction};
use rand::RngExt;
use rand::seq::IteratorRandom;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) format: Format,
    pub(super) shard_key_path: &'static str,
    pub(super) starts_indexed: bool,
    pub(super) is_compact: bool,
}

pub(super) struct Container {
    pub(super) definition: &'static Definition,
    pub(super) grammar: Grammar,
    pub(super) documents: BTreeMap<String, Document>,
    /// Earlier states by their timestamps.
    pub(super) history: Vec<(u64, Arc<Snapshot>)>,
    /// Earlier queries, whose repetition finds the caches that they filled.
    pub(super) queries: Vec<String>,
    pub(super) client: Client,
}

impl Container {
    pub(super) async fn create(client: &Client, definition: &'static Definition, seed: u64) -> Self {
        let mut grammar = Grammar::new(seed, definition.format == Format::Json);
        let indexes = if definition.starts_indexed { grammar.each("index") } else { Vec::new() };
        println!("{}: {indexes:?}", definition.name);
        let options =
            ContainerOptions { shard_key_path: definition.shard_key_path.to_owned(), indexes, ..Default::default() };
        let placement = ContainerPlacement { compact: definition.is_compact, ..Default::default() };
        client
            .create_placed_container(definition.name, options, Some(placement), Default::default(), false)
            .await
            .unwrap();
        let client = client.clone();
        Self { definition, grammar, documents: BTreeMap::new(), history: Vec::new(), queries: Vec::new(), client }
    }

    pub(super) fn snapshot(&self) -> Arc<Snapshot> {
        Snapshot::of(&self.documents, self.definition.format)
    }

    /// Expands a template into a query on this container.
    pub(super) fn query(&mut self, template: &str) -> String {
        let namespace = match self.definition.format {
            Format::Xml { namespace } => namespace,
            Format::Json => "",
        };
        let mut body = self.grammar.expand(template).replace("CONTAINER", self.definition.name);
        if body.contains("'ID'") {
            body = body.replace("'ID'", &format!("'{}'", self.any_id()));
        }
        format!("declare default element namespace '{namespace}'; declare namespace x = 'urn:x'; {body}")
    }

    /// A random id would hardly ever be that of a document.
    fn any_id(&mut self) -> String {
        let document = self.documents.values().choose(&mut self.grammar.random);
        document.map(Document::id).unwrap_or_default().to_owned()
    }

    pub(super) async fn put_batch(&mut self, count: usize) {
        let names: BTreeSet<String> = (0..count).map(|_| self.grammar.one("name")).collect();
        let documents: Vec<_> = names.iter().map(|name| self.put_in_model(name)).collect();
        load(&self.client, self.definition.name, documents).await;
    }

    /// Writes each of a few documents several times, so that every kind of write builds on every other.
    pub(super) async fn write_some(&mut self, transaction: Option<&Transaction>) {
        for _ in 0..4 {
            let name = self.grammar.one("name");
            for _ in 0..self.grammar.random.random_range(1..=4) {
                self.write(&name, transaction).await;
            }
        }
    }

    async fn write(&mut self, name: &str, transaction: Option<&Transaction>) {
        if !self.documents.contains_key(name) {
            return self.put(name, transaction).await;
        }
        match self.grammar.random.random_range(0..8) {
            0 | 1 => self.put(name, transaction).await,
            2 => self.delete(name, transaction).await,
            3 | 4 => self.set_metadata(name, transaction).await,
            5 => self.copy_or_move(name, transaction).await,
            _ => {
                let query = self.update_in_model(&format!("doc('CONTAINER/{name}')/*"), &[name.to_owned()]);
                self.execute(&query, transaction).await;
            }
        }
    }

    pub(super) async fn update(&mut self, transaction: Option<&Transaction>) {
        let query = self.update_group_in_model();
        self.execute(&query, transaction).await;
    }

    pub(super) async fn bulk_update(&mut self) {
        let update = BulkUpdate { query: self.update_group_in_model(), ..BulkUpdate::default() };
        let token = self.client.prepare_bulk_update(&update).await.unwrap().token;
        self.client.run_bulk_update(&update, &token, Some(4), |_| {}).await.unwrap();
    }

    /// Rebuilds, drops or redefines an index. Later writes and queries overlap with the build.
    pub(super) async fn change_index(&mut self) {
        let container = self.definition.name;
        let definition = self.grammar.one("index");
        let (name, _) = definition.split_once(':').unwrap();
        let exists = self.client.list_indexes(container).await.unwrap().iter().any(|index| index.name == name);
        match self.grammar.random.random_range(0..4) {
            0 if exists => drop(self.client.rebuild_indexes(container, Some(name)).await.unwrap()),
            1 if exists => assert!(self.client.drop_index(container, name, false).await.unwrap()),
            _ => {
                println!("{container}: {definition}");
                self.client.drop_index(container, name, true).await.unwrap();
                self.client.create_index(container, &definition, false).await.unwrap();
            }
        }
    }

    pub(super) async fn put(&mut self, name: &str, transaction: Option<&Transaction>) {
        let container = self.definition.name;
        let NewDocument { content, metadata, .. } = self.put_in_model(name);
        let options = PutOptions { metadata, ..PutOptions::default() };
        match transaction {
            Some(transaction) => drop(transaction.put_with(container, name, content, options).await.unwrap()),
            None => drop(self.client.put_document_with(container, name, content, options).await.unwrap()),
        }
    }

    pub(super) async fn delete(&mut self, name: &str, transaction: Option<&Transaction>) {
        self.documents.remove(name);
        let deleted = match transaction {
            Some(transaction) => transaction.delete(self.definition.name, name, false).await.map(drop),
            None => self.client.delete_document(self.definition.name, name, false).await.map(drop),
        };
        deleted.unwrap();
    }

    async fn set_metadata(&mut self, name: &str, transaction: Option<&Transaction>) {
        let change = MetadataChange { replace: true, remove: Vec::new(), set: self.metadata() };
        self.documents.get_mut(name).unwrap().metadata.clone_from(&change.set);
        match transaction {
            Some(transaction) => transaction.set_metadata(self.definition.name, name, change).await.unwrap(),
            None => self.client.set_metadata(self.definition.name, name, change).await.unwrap(),
        };
    }

    async fn copy_or_move(&mut self, to: &str, transaction: Option<&Transaction>) {
        let from = self.grammar.one("name");
        let Some(document) = self.documents.get(&from).filter(|_| from != to).cloned() else { return };
        self.documents.insert(to.to_owned(), document);
        let verb = self.grammar.expand("«copy|move»");
        if verb == "move" {
            self.documents.remove(&from);
        }
        let call = format!("dbxml:{verb}('CONTAINER/{from}', 'CONTAINER/{to}', map {{ 'overwrite': true() }})");
        let query = self.query(&call);
        self.execute(&query, transaction).await;
    }

    async fn execute(&self, query: &str, transaction: Option<&Transaction>) {
        let result = match transaction {
            Some(transaction) => transaction.execute(query).await,
            None => self.client.execute(query).await,
        };
        result.unwrap_or_else(|error| panic!("{query}: {error}"));
    }

    fn metadata(&mut self) -> Metadata {
        let has_review = self.grammar.random.random_bool(0.9);
        has_review.then(|| ("review".to_owned(), self.grammar.one("review"))).into_iter().collect()
    }

    /// Returns the request that does the same in the cluster.
    pub(super) fn put_in_model(&mut self, name: &str) -> NewDocument {
        let metadata = self.grammar.random.random_bool(0.5).then(|| self.metadata());
        let inherited = self.documents.remove(name).map(|old| old.metadata);
        let document = Document {
            group: self.grammar.one("group"),
            status: self.grammar.one("status"),
            body: self.grammar.one("body"),
            metadata: metadata.clone().or(inherited).unwrap_or_default(),
        };
        let content = document.text(self.definition.format).into();
        self.documents.insert(name.to_owned(), document);
        NewDocument { name: name.to_owned(), content, metadata, label: None }
    }

    fn update_group_in_model(&mut self) -> String {
        let group = self.grammar.one("group");
        let members = self.documents.iter().filter(|(_, document)| document.group == group);
        let names: Vec<String> = members.map(|(name, _)| name.clone()).collect();
        self.update_in_model(&format!("«all»/«root»[«at»g = '{group}']"), &names)
    }

    /// Returns the query that does the same in the cluster, where `roots` selects the root elements of these documents.
    fn update_in_model(&mut self, roots: &str, names: &[String]) -> String {
        let selected = self.documents.iter_mut().filter(|(name, _)| names.contains(name)).map(|(_, document)| document);
        let action = match self.grammar.random.random_range(0..8) {
            0 | 1 => {
                let group = self.grammar.one("group");
                selected.for_each(|document| document.group.clone_from(&group));
                format!("replace value of node $o/«at»g with '{group}'")
            }
            2 => {
                let review = self.grammar.one("review");
                selected.for_each(|document| drop(document.metadata.insert("review".to_owned(), review.clone())));
                format!("dbxml:set-metadata(root($o), 'review', '{review}')")
            }
            3 => {
                self.documents.retain(|name, _| !names.contains(name));
                "delete node root($o)".to_owned()
            }
            4 | 5 if self.definition.format != Format::Json => {
                let child = self.grammar.expand("«<qty>«0..30»</qty>|<note>«words»</note>»");
                selected.for_each(|document| document.body += &child);
                format!("insert node {child} as last into $o")
            }
            choice => {
                let status = self.grammar.one("status");
                selected.for_each(|document| document.status.clone_from(&status));
                // Only JSON containers get here with 4 or 5.
                match choice {
                    4 => format!("dbxml:json-set($o, 'status', '{status}')"),
                    5 => format!("dbxml:json-merge($o, map {{ 'status': '{status}', 'missing': () }})"),
                    _ => format!("replace value of node $o/«at»status with '{status}'"),
                }
            }
        };
        self.query(&format!("for $o in {roots} return {action}"))
    }
}
