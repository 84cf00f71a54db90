//! A unique index on the ids of a container rejects exactly the writes that the model says repeat one.

use super::container::Container;
use phoenixmldb_client::documents::{NewDocument, PutOptions};
use phoenixmldb_cluster_tests::until;
use phoenixmldb_types::Code;
use rand::RngExt;
use rand::seq::IteratorRandom;
use std::collections::BTreeSet;

const INDEX: &str = "value-unique";

impl Container {
    /// Deletes the duplicates that replicas have made, creates the index, and competes for ids.
    pub(super) async fn write_under_unique_index(&mut self) {
        let container = self.definition.name;
        let mut ids = BTreeSet::new();
        for (name, document) in self.documents.clone() {
            if !ids.insert(document.id().to_owned()) {
                self.delete(&name, None).await;
            }
        }
        let path = self.grammar.expand("/«root»/«at»id");
        self.client.create_index(container, &format!("{INDEX}: {path} unique"), false).await.unwrap();
        until("the unique index is complete", || async {
            let indexes = self.client.list_indexes(container).await.unwrap();
            indexes.iter().any(|index| index.name == INDEX && index.state == "complete")
        })
        .await;
        for _ in 0..10 {
            self.put_unless_duplicate().await;
        }
    }

    /// Other steps may repeat ids.
    pub(super) async fn drop_unique_index(&self) {
        assert!(self.client.drop_index(self.definition.name, INDEX, false).await.unwrap());
    }

    async fn put_unless_duplicate(&mut self) {
        let before = self.documents.clone();
        let name = self.grammar.one("name");
        let NewDocument { metadata, .. } = self.put_in_model(&name);
        let document = self.documents.get_mut(&name).unwrap();
        if self.grammar.random.random_bool(0.5) {
            document.body.clone_from(&before.values().choose(&mut self.grammar.random).unwrap().body);
        }
        let is_duplicate = before.iter().any(|(other, stored)| *other != name && stored.id() == document.id());
        let content = document.text(self.definition.format);
        let options = PutOptions { metadata, ..PutOptions::default() };
        let outcome = self.client.put_document_with(self.definition.name, &name, content, options).await;
        let expected = if is_duplicate { Err(Some(Code::UniqueViolation)) } else { Ok(()) };
        assert_eq!(outcome.map(drop).map_err(|error| error.code()), expected, "{name}");
        if is_duplicate {
            self.documents = before;
        }
    }
}
