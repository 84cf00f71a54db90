//! A container that never changes, for joins and for searches of two containers. It is co-located with the keyed
//! container, and apart from the others.

use crate::shared::load;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::{ContainerOptions, ContainerPlacement};

pub(super) const CONTAINER: &str = "partners";

/// Words of the grammar, so that a search has hits in both containers.
const NOTES: [&str; 4] = ["red kettle", "the running of the reds", "w1 w2 w3 harbour Red red", "élan runs kettles"];

/// Names and contents, in name order. Some groups have two partners, and some have none.
pub(super) fn documents() -> impl Iterator<Item = (String, String)> {
    (10..24_usize).map(|number| {
        let note = NOTES[number % NOTES.len()];
        // A query sees the one in its default namespace.
        let notes = format!(r#"<note>{note} w{number}</note><note xmlns="urn:d">{note}</note>"#);
        (format!("p{number}"), format!(r#"<p g="g{}" rate="{number}">{notes}</p>"#, number % 9))
    })
}

pub(super) async fn create(client: &Client, beside: &str) {
    let indexes = vec!["text-note: note as text in en".to_owned()];
    let options = ContainerOptions { shard_key_path: "/p/@g".to_owned(), indexes, ..Default::default() };
    let placement = ContainerPlacement { colocate_with: beside.to_owned(), ..Default::default() };
    client.create_placed_container(CONTAINER, options, Some(placement), Default::default(), false).await.unwrap();
    let document =
        |(name, content): (String, String)| NewDocument { name, content: content.into(), metadata: None, label: None };
    load(client, CONTAINER, documents().map(document)).await;
}
