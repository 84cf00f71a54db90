//! Documents that the model lacks, and that a restricted caller must therefore not notice.

use super::container::Container;
use crate::shared::load;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use rand::RngExt;
use rand::seq::IteratorRandom;

const HIDDEN: &str = "hidden";

/// The restricted caller has this label.
const SHARED: &str = "shared";

/// Returns a restricted client. The given one stays anonymous, and may still do everything.
pub(super) async fn restrict(client: &Client, containers: &[&str]) -> Client {
    for container in containers {
        client.add_labels(container, vec![HIDDEN.to_owned(), SHARED.to_owned()]).await.unwrap();
    }
    let grants = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
    client.set_role("anonymous", grants(&["*:*@*", "monitor,operate"])).await.unwrap();
    client.set_role("staff", grants(&["get,put,delete,query", "*:*@shared"])).await.unwrap();
    client.add_user("root", Some(phoenixmldb_cluster_tests::secrets::PASSWORD), grants(&["admin"])).await.unwrap();
    let root = phoenixmldb_cluster_tests::secrets::user(&client.nodes(), "root");
    root.add_user("staff", None, grants(&["staff"])).await.unwrap();
    let credentials = Some(Credentials::Key(root.create_key("staff", None).await.unwrap().key));
    for (name, content) in super::partners::documents().step_by(2) {
        let hidden =
            NewDocument { name: name + "h", content: content.into(), metadata: None, label: Some(HIDDEN.into()) };
        load(client, super::partners::CONTAINER, [hidden]).await;
    }
    Client::new(ClusterClientOptions { credentials, ..client.options().clone() }).unwrap()
}

impl Container {
    /// Writes documents like those of the model, under names that it never uses, and deletes some.
    pub(super) async fn write_hidden(&mut self, count: usize) {
        let names = std::collections::BTreeSet::from_iter((0..count).map(|_| self.grammar.one("name") + "h"));
        let mut documents = Vec::new();
        for name in &names {
            documents.push(NewDocument { label: Some(HIDDEN.to_owned()), ..self.put_in_model(name) });
            self.documents.remove(name);
        }
        load(&self.client, self.definition.name, documents).await;
        for name in names.iter().step_by(10) {
            self.client.delete_document(self.definition.name, name, false).await.unwrap();
        }
    }

    /// Hides some documents of the model, and returns them.
    pub(super) async fn withdraw(&mut self) -> Vec<(String, super::model::Document)> {
        let names = self.documents.keys().cloned().sample(&mut self.grammar.random, 12);
        for name in &names {
            self.client.set_label(self.definition.name, name, Some(HIDDEN)).await.unwrap();
        }
        // They have left the earlier states too.
        self.history.clear();
        names.iter().filter_map(|name| self.documents.remove_entry(name)).collect()
    }

    pub(super) async fn publish(&mut self, documents: Vec<(String, super::model::Document)>) {
        for (name, document) in documents {
            let label = self.grammar.random.random_bool(0.5).then_some(SHARED);
            self.client.set_label(self.definition.name, &name, label).await.unwrap();
            self.documents.insert(name, document);
        }
    }
}
