//! A container that never changes, for joins. It is co-located with the keyed container, and apart from the others.

use crate::shared::load;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::{ContainerOptions, ContainerPlacement};

pub(super) const CONTAINER: &str = "partners";

/// Names and contents, in name order. Some groups have two partners, and some have none.
pub(super) fn documents() -> impl Iterator<Item = (String, String)> {
    (10..24).map(|number| (format!("p{number}"), format!(r#"<p g="g{}" rate="{number}"/>"#, number % 9)))
}

pub(super) async fn create(client: &Client, beside: &str) {
    let options = ContainerOptions { shard_key_path: "/p/@g".to_owned(), ..Default::default() };
    let placement = ContainerPlacement { colocate_with: beside.to_owned(), ..Default::default() };
    client.create_placed_container(CONTAINER, options, Some(placement), Default::default(), false).await.unwrap();
    let document = |(name, content): (String, String)| NewDocument { name, content: content.into(), metadata: None };
    load(client, CONTAINER, documents().map(document)).await;
}
