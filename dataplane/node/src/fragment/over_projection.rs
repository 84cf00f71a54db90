//! Runs a fragment over the parts of documents that it needs, instead of one document after the other.
//!
//! ```text
//!  avg, count, group by …   the projection gives the result
//!  distinct-values          the projection gives each value with its first document
//!  order by, the first N    the projection tells which documents have them; the fragment runs over those
//! ```
//!
//! `kept_projection.rs` provides the projection. After an error the fragment runs over the documents, so that the message names the one
//! to blame.

use super::compiled::query_error;
use super::evaluate::{Evaluation, PartSender, incomplete, tuple};
use super::kept_projection::KeptProjection;
use super::projection::{Projection, Segment};
use super::projection_plan::{Left, Results};
use super::reduce::KeySender;
use super::selection::{KEPT_PARTS, Selection};
use crate::error::failed;
use phoenixmldb_coordinator::transport::{FragmentSummary, TransportError};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::item::atomize_node;
use phoenixmldb_xdm::{Item, Node, Sequence, Str};
use phoenixmldb_xquery::Query;
use phoenixmldb_xquery::distribute::{Combine, Kinds, SortKeys, Sorting};
use std::collections::HashSet;
use std::sync::Arc;
use tokio::time::Instant;

impl Evaluation<'_> {
    /// Runs the fragment over a projection if it can, and sends the results.
    pub(super) fn over_projection(
        &mut self,
        deadline: Instant,
        summary: &mut FragmentSummary,
        sender: &PartSender,
    ) -> Result<Left, TransportError> {
        let compiled = self.compiled.clone();
        // Both sides of a join within the shard have to be the same nodes.
        let Some(over) = compiled.over_projection.as_ref().filter(|_| !self.joined.is_in_place()) else {
            return self.select().map(Left::Documents);
        };
        let projection = match self.projection(&over.parts, deadline, summary)? {
            Ok(projection) => projection,
            Err(selection) => return Ok(Left::Documents(selection)),
        };
        let KeptProjection::Whole(projection) = &*projection else { return self.select().map(Left::Documents) };
        let query = over.query.as_ref().unwrap_or(&compiled.query);
        let narrowed = self.by_kept_order(projection, &over.parts, query)?;
        let projection = narrowed.as_ref().unwrap_or(projection);
        let done = match &over.results {
            Results::Aggregate(combine) => self.aggregated(projection, query, *combine, summary),
            Results::Merged => self.partial_results(projection, query, summary, sender),
            Results::Distinct => self.different_values(projection, query, summary, sender),
            Results::First(items, sorting) => self.first_documents(projection, query, (*items, sorting)),
        };
        match done {
            Err(TransportError::Query { .. }) if self.should_continue() => self.select().map(Left::Documents),
            Err(TransportError::Query { .. }) => Err(incomplete()),
            done => done,
        }
    }

    /// Runs a query over one segment after the other.
    fn each_segment(
        &mut self,
        projection: &Projection,
        query: &Query,
        mut add: impl FnMut(&Self, &Segment, Sequence) -> Result<(), TransportError>,
    ) -> Result<(), TransportError> {
        for segment in &projection.segments {
            let _permit = self.documents.host.slots.cpu_permit();
            if !self.should_continue() {
                return Err(incomplete());
            }
            let found = self.run_over(query, vec![Node::root_of(&segment.tree)])?;
            add(self, segment, found)?;
        }
        Ok(())
    }

    fn aggregated(
        &mut self,
        projection: &Projection,
        query: &Query,
        combine: Combine,
        summary: &mut FragmentSummary,
    ) -> Result<Left, TransportError> {
        let mut partial = Vec::new();
        self.each_segment(projection, query, |this, _, found| this.combine(combine, &mut partial, &found))?;
        summary.items = partial.len() as u64;
        Ok(Left::Nothing(partial))
    }

    fn partial_results(
        &mut self,
        projection: &Projection,
        query: &Query,
        summary: &mut FragmentSummary,
        sender: &PartSender,
    ) -> Result<Left, TransportError> {
        let columns = self.request.sort_keys;
        let mut results: Vec<(String, SortKeys)> = Vec::new();
        self.each_segment(projection, query, |_, segment, found| {
            for result in found.iter() {
                let (keys, node) = tuple(&result, columns)?;
                let row = node.first().as_ref().and_then(Item::as_node).map_or(1, |node| node.pre);
                results.push((segment.document_of(row).to_owned(), keys));
            }
            Ok(())
        })?;
        Ok(send_keys(KeySender::new(sender, self.request), results, summary))
    }

    fn different_values(
        &mut self,
        projection: &Projection,
        query: &Query,
        summary: &mut FragmentSummary,
        sender: &PartSender,
    ) -> Result<Left, TransportError> {
        let (mut seen, mut results): (HashSet<Str>, Vec<(String, SortKeys)>) = Default::default();
        self.each_segment(projection, query, |_, segment, found| {
            let mut add = |row: u32| {
                if !seen.contains(segment.tree.string_value(row)) {
                    let value = atomize_node(&Node { tree: segment.tree.clone(), pre: row });
                    seen.insert(value.to_str());
                    results.push((segment.document_of(row).to_owned(), vec![vec![value]]));
                }
            };
            match &found {
                Sequence::Nodes(_, rows) => rows.iter().for_each(|row| add(*row)),
                found => found.iter().filter_map(|item| item.as_node().map(|node| node.pre)).for_each(add),
            }
            Ok(())
        })?;
        Ok(send_keys(KeySender::new(sender, self.request), results, summary))
    }

    /// Finds the documents with the first tuples.
    fn first_documents(
        &mut self,
        projection: &Projection,
        query: &Query,
        (items_max, sorting): (u64, &Sorting),
    ) -> Result<Left, TransportError> {
        let columns = self.request.sort_keys;
        let mut kinds = Kinds::default();
        let mut knows_documents = true;
        let (mut first, mut keys): (Vec<(String, u64)>, Vec<SortKeys>) = Default::default();
        self.each_segment(projection, query, |_, segment, found| {
            let mut items = 0;
            for result in found.iter() {
                let (these, of_tuple) = tuple(&result, columns)?;
                kinds.add(&these);
                if items < items_max {
                    // The loop variable can also be an atomic value or a constructed node, which names no document.
                    let Some(node) = last_member(&result).filter(|node| Arc::ptr_eq(&node.tree, &segment.tree)) else {
                        knows_documents = false;
                        break;
                    };
                    items += of_tuple.len() as u64;
                    first.push((segment.document_of(node.pre).to_owned(), of_tuple.len() as u64));
                    keys.push(these);
                }
            }
            Ok(())
        })?;
        // How keys of several kinds compare depends on all of them.
        if !knows_documents || !kinds.are_uniform() {
            return self.select().map(Left::Documents);
        }
        let (mut items, mut names) = (0, Vec::new());
        for index in sorting.order(keys, self.request.current).map_err(|error| query_error(&error))? {
            if items >= items_max {
                break;
            }
            items += first[index].1;
            names.push(DocumentName::parse(&first[index].0).map_err(|error| failed(&error))?);
        }
        names.sort_unstable();
        names.dedup();
        Ok(Left::Documents(Selection::of(names, KEPT_PARTS)))
    }
}

fn last_member(tuple: &Item) -> Option<Node> {
    let Item::Function(phoenixmldb_xdm::Function::Array(tuple)) = tuple else { return None };
    tuple.iter().last()?.first()?.as_node().cloned()
}

fn send_keys(mut keys: KeySender<'_>, results: Vec<(String, SortKeys)>, summary: &mut FragmentSummary) -> Left {
    summary.items += results.len() as u64;
    // Fails if the reader is gone.
    let _ = results.into_iter().all(|(document, these)| keys.add(document, these)) && keys.flush();
    Left::Nothing(Vec::new())
}
