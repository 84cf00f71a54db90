//! Stores a document and queries it, using only the API of release 0.1.0.

use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions};

#[tokio::main]
async fn main() -> Result<(), ClientError> {
    let nodes = vec!["localhost:5432".to_owned()];
    let client = Client::new(ClusterClientOptions { nodes, ..ClusterClientOptions::default() })?;
    client.create_container("orders", ContainerOptions::default(), true).await?;
    client.put_document("orders", "o1.xml", "<order><total>1200</total></order>").await?;

    // Spawning requires the client's futures to be `Send`.
    let reader = client.clone();
    let read = tokio::spawn(async move { reader.get_document("orders", "o1.xml", Consistency::Strong).await });
    let document = read.await.expect("the task does not panic")?;
    println!("{}", String::from_utf8_lossy(&document.content));

    let result = client.query("collection('orders')/order[total > 1000]").await?;
    println!("{} of the orders are large", result.items.len());
    println!("{} nodes", client.get_cluster().await?.nodes.len());
    Ok(())
}
