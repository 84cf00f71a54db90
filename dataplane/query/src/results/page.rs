//! A result that consists of stored documents. Those that have arrived as blocks are written without building their trees.

use crate::resolver::reader::{ClusterReader, Fetched};
use phoenixmldb_protocol::items::ResultItem;
use phoenixmldb_protocol::stored_items::serialize_stored;
use phoenixmldb_protocol::transport::{DocumentContent, SelectedDocument};
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_runtime::threads::{self, inline};
use phoenixmldb_types::{MapContainer, ShardId};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Item, Node};
use phoenixmldb_xquery::shards::TopNode;

pub(crate) struct DeliveredPage {
    pub(crate) container: MapContainer,
    /// In the order of the result.
    pub(crate) documents: Vec<(ShardId, SelectedDocument)>,
    pub(crate) node: TopNode,
}

pub(crate) enum PageItem {
    Written(ResultItem),
    /// It still has to be serialized.
    Item(Item),
}

impl DeliveredPage {
    /// Blocks the thread if blocks of a document have to be fetched.
    pub(crate) fn items(
        self,
        reader: &ClusterReader,
        parameters: &Parameters,
    ) -> impl Iterator<Item = Fetched<PageItem>> {
        let Self { container, documents, node } = self;
        let item = move |(shard, document): (ShardId, SelectedDocument)| {
            let SelectedDocument { stored, content } = &document;
            threads::checkpoint();
            inline::expect_bytes(stored.bytes);
            if let DocumentContent::Encoded(content) = content {
                phoenixmldb_memory::expect(stored.bytes)?;
                if let Some((text, kind)) = serialize_stored(content, node, parameters).map_err(unreadable)? {
                    let document = format!("{}/{}", container.name, stored.name);
                    return Ok(PageItem::Written(ResultItem { text, kind: kind.name(), document }));
                }
            }
            let root: Option<Node> = reader.root_of_selected(&container, shard, document)?;
            let found = root.and_then(|root| node.of(&root)).ok_or_else(|| unreadable("it has no root element"))?;
            Ok(PageItem::Item(Item::Node(found)))
        };
        documents.into_iter().map(item)
    }
}
