//! Runs a fragment on a node that may be of an earlier release, and adapts its response to the requested [`Output`].
//!
//! Such a node takes one shard per request, and knows only [`Output::Items`].

use crate::coordinator::Coordinator;
use crate::limits::SCANNED_NAMES_BYTES_MAX;
use futures::{StreamExt, TryStreamExt, future, stream};
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::transport::{
    DocumentContent, FragmentPart, FragmentRequest, FragmentStream, FragmentSummary, Output, SelectedDocument,
    TransportError, Tuple,
};
use phoenixmldb_types::{DocumentName, MapNode, ShardId};
use std::sync::Arc;
use std::time::Duration;

type Result<T> = std::result::Result<T, TransportError>;

pub(super) async fn start(
    coordinator: Coordinator,
    node: MapNode,
    shard: ShardId,
    request: Arc<FragmentRequest>,
    limit: Duration,
) -> Result<FragmentStream> {
    let transport = coordinator.transport().clone();
    let items = || {
        // The items are only counted, and this method can serialize any of them.
        let style = Style { method: "adaptive".to_owned(), ..Style::default() };
        let request = FragmentRequest { output: Output::Items, names_in_tuples: false, style, ..(*request).clone() };
        transport.fragment(&node, shard, Arc::new(request), limit)
    };
    match request.output {
        Output::Items => transport.fragment(&node, shard, request.clone(), limit).await,
        Output::Keys => Ok(as_keys(items().await?, request.sort_keys > 0)),
        Output::Estimate => {
            let mut summary = full_scan(&node);
            if !request.read.is_stale() {
                summary.expected_documents = Some(transport.count(&node, shard, request.container, limit).await?.0);
            }
            Ok(stream::iter([Ok(last_part(summary))]).boxed())
        }
        Output::Documents { .. } if coordinator.fragment_plan(&request.query).is_ok_and(|plan| plan.selects_all) => {
            documents(&coordinator, &node, shard, &request, None, limit).await
        }
        Output::Documents { .. } => {
            let found = items().await?;
            let fetch =
                async move { documents(&coordinator, &node, shard, &request, matches(found).await?, limit).await };
            Ok(stream::once(fetch).try_flatten().boxed())
        }
    }
}

fn full_scan(node: &MapNode) -> FragmentSummary {
    FragmentSummary { node: node.name.to_string(), found_by: "full scan".to_owned(), ..FragmentSummary::default() }
}

fn last_part(summary: FragmentSummary) -> FragmentPart {
    FragmentPart { summary: Some(summary), ..FragmentPart::default() }
}

/// Replaces items by their number. A tuple is held back until the next one begins, because its items may span parts.
fn as_keys(parts: FragmentStream, is_sorted: bool) -> FragmentStream {
    let mut open: Option<Tuple> = None;
    let count = move |mut part: FragmentPart| {
        let continues = open.as_ref().is_some_and(|tuple| tuple.document == part.document);
        if !is_sorted && !continues && !part.items.is_empty() {
            part.tuples.push(Tuple::default());
        }
        let mut tuples: Vec<Tuple> = Vec::from_iter(open.take());
        let mut counted = 0;
        for next in part.tuples.into_iter().map(Some).chain([None]) {
            let end = next.as_ref().map_or(part.items.len(), |next| next.first);
            if let Some(last) = tuples.last_mut() {
                last.items += end.saturating_sub(counted) as u64;
            }
            counted = end;
            tuples.extend(next.map(|next| Tuple {
                keys: next.keys,
                document: part.document.clone(),
                ..Tuple::default()
            }));
        }
        if part.summary.is_none() {
            open = tuples.pop();
        }
        let document = tuples.first().map(|first| first.document.clone()).unwrap_or_default();
        let keys = (!tuples.is_empty()).then(|| FragmentPart { document, tuples, ..FragmentPart::default() });
        stream::iter(keys.into_iter().chain(part.summary.map(last_part)).map(Ok))
    };
    parts.map_ok(count).try_flatten().boxed()
}

/// The documents in which a fragment has found something.
struct Matches {
    names: Vec<DocumentName>,
    summary: FragmentSummary,
}

/// `None` if all documents have to be fetched: the fragment has failed in one of them, or the names are too many.
async fn matches(mut parts: FragmentStream) -> Result<Option<Matches>> {
    let mut names: Vec<DocumentName> = Vec::new();
    let mut bytes = 0;
    while let Some(part) = parts.next().await {
        let part = match part {
            Err(TransportError::Query { .. }) => return Ok(None),
            part => part?,
        };
        if !part.document.is_empty() && names.last().is_none_or(|last| last.as_str() != part.document) {
            bytes += part.document.len();
            names.push(DocumentName::parse(&part.document).map_err(|error| TransportError::Failed(error.to_string()))?);
        }
        if bytes > SCANNED_NAMES_BYTES_MAX {
            return Ok(None);
        }
        if let Some(summary) = part.summary {
            return Ok(Some(Matches { names, summary }));
        }
    }
    Err(TransportError::Lost("the response ended prematurely".to_owned()))
}

/// Fetches the matching documents, or all.
async fn documents(
    coordinator: &Coordinator,
    node: &MapNode,
    shard: ShardId,
    request: &FragmentRequest,
    matches: Option<Matches>,
    limit: Duration,
) -> Result<FragmentStream> {
    let (names, mut summary) = match matches {
        Some(Matches { names, summary }) if names.is_empty() => {
            return Ok(stream::iter([Ok(last_part(summary))]).boxed());
        }
        Some(Matches { names, summary }) => (Some(names), summary),
        None => (None, full_scan(node)),
    };
    let transport = coordinator.transport();
    let scanned = transport.scan(node, shard, request.container, names.as_deref(), request.read, limit).await?;
    let parts = scanned.try_filter_map(move |document| {
        let Some((stored, content)) = document else { return future::ok(Some(last_part(summary.clone()))) };
        match &names {
            // The first release ignores the names in a scan.
            Some(names) if names.binary_search(&stored.name).is_err() => return future::ok(None),
            Some(_) => {}
            None => {
                summary.documents += 1;
                summary.bytes += stored.bytes;
            }
        }
        let document = stored.name.to_string();
        let documents = vec![SelectedDocument { stored, content: DocumentContent::Encoded(content) }];
        future::ok(Some(FragmentPart { document, documents, ..FragmentPart::default() }))
    });
    Ok(parts.boxed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::items::ResultItem;

    /// A part with so many items, and tuples that begin at these items.
    fn part(document: &str, items: usize, firsts: &[usize]) -> FragmentPart {
        let tuples = firsts.iter().map(|first| Tuple { first: *first, ..Tuple::default() }).collect();
        let items = vec![ResultItem::default(); items];
        FragmentPart { document: document.to_owned(), items, tuples, ..FragmentPart::default() }
    }

    fn response(parts: Vec<FragmentPart>) -> FragmentStream {
        stream::iter(parts.into_iter().chain([last_part(FragmentSummary::default())]).map(Ok)).boxed()
    }

    async fn counts(parts: Vec<FragmentPart>, is_sorted: bool) -> String {
        let parts: Vec<FragmentPart> = as_keys(response(parts), is_sorted).try_collect().await.unwrap();
        assert!(parts.last().unwrap().summary.is_some());
        parts.iter().flat_map(|part| &part.tuples).map(|tuple| format!("{}{} ", tuple.document, tuple.items)).collect()
    }

    #[tokio::test]
    async fn items_are_counted_across_parts() {
        let sorted = vec![part("a", 3, &[0, 1]), part("a", 2, &[]), part("a", 2, &[1, 2]), part("b", 1, &[0])];
        assert_eq!(counts(sorted, true).await, "a1 a5 a1 a0 b1 ");
        assert_eq!(counts(vec![part("a", 3, &[]), part("a", 2, &[]), part("b", 1, &[])], false).await, "a5 b1 ");
    }

    #[tokio::test]
    async fn a_query_error_selects_all_documents_and_a_lost_end_fails() {
        let found = matches(response(vec![part("a", 1, &[]), part("a", 1, &[]), part("b", 1, &[])])).await;
        assert_eq!(found.unwrap().unwrap().names, ["a", "b"].map(|name| DocumentName::parse(name).unwrap()));
        let error = TransportError::Query { code: "FORG0001".to_owned(), message: String::new(), offset: None };
        assert!(matches(stream::iter([Ok(part("a", 1, &[])), Err(error)]).boxed()).await.unwrap().is_none());
        assert!(matches(stream::iter([Ok(part("a", 1, &[]))]).boxed()).await.is_err());
    }
}
