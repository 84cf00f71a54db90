//! Evaluates a fragment over documents and sends the results.

use super::byte_channel;
use super::compiled::{CompiledFragment, query_error};
use super::concurrency::CpuPermit;
use super::documents::{Documents, Found, Opened};
use super::joined::Joined;
use super::projection_plan::Left;
use super::selection::{KEPT_PARTS, Selection};
use crate::error::failed;
use crate::limits::{
    AGGREGATED_BYTES_MAX, AGGREGATED_DOCUMENTS_MAX, FRAGMENT_PART_BYTES, QUERY_ITEMS_PER_MESSAGE,
    SELECTED_DOCUMENTS_MIN,
};
use phoenixmldb_coordinator::items::serialize;
use phoenixmldb_coordinator::transport::{FragmentPart, FragmentRequest, FragmentSummary, TransportError, Tuple};
use phoenixmldb_coordinator::trees;
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Function, Item, Node, QueryBudget, Sequence};
use phoenixmldb_xquery::distribute::joins::joined_variable;
use phoenixmldb_xquery::distribute::{Combine, Needs, Reduction, SortKeys, documents_variable};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Query};
use std::sync::Arc;
use tokio::time::Instant;

pub(super) type PartSender = byte_channel::Sender<Result<FragmentPart, TransportError>>;

/// Evaluates a fragment and sends what it finds. Returns the last part, which has the summary and the result of an
/// aggregate.
pub(super) fn evaluate(
    documents: &Documents,
    node: String,
    request: &FragmentRequest,
    deadline: Instant,
    sender: &PartSender,
) -> Result<FragmentPart, TransportError> {
    let started = Instant::now();
    let reader = sender.clone();
    let mut evaluation = Evaluation::new(documents, request, move || Instant::now() >= deadline || reader.is_closed())?;
    let mut summary = FragmentSummary { node, ..FragmentSummary::default() };
    let left = match evaluation.over_summary(&mut summary)? {
        Some(left) => left,
        None => {
            evaluation.join(Joined::of(documents, request, deadline)?);
            KEPT_PARTS.clone_into(&mut summary.found_by);
            evaluation.over_projection(deadline, &mut summary, sender)?
        }
    };
    let values = match left {
        Left::Nothing(values) => {
            summary.expected_documents = None;
            values
        }
        Left::Documents(selection) => {
            let named = selection.names.as_ref().map(|names| names.len() as u64);
            summary.expected_documents = named.or(summary.expected_documents);
            summary.found_by = match evaluation.compiled.needs {
                _ if selection.names.is_some() => selection.found_by.clone(),
                Needs::Content => "full scan".to_owned(),
                Needs::Number(_) | Needs::Uri => "document names only".to_owned(),
            };
            evaluation.selection = selection;
            evaluation.over_documents(&mut summary, sender)?
        }
    };
    summary.elapsed_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
    Ok(FragmentPart { values, summary: Some(summary), ..FragmentPart::default() })
}

/// A compiled fragment with its documents.
pub(super) struct Evaluation<'a> {
    pub(super) documents: &'a Documents,
    pub(super) request: &'a FragmentRequest,
    pub(super) compiled: Arc<CompiledFragment>,
    context: DynamicContext,
    selection: Selection,
    pub(super) joined: Joined,
}

impl<'a> Evaluation<'a> {
    /// `must_stop` is asked regularly while the query runs. Error: the query does not compile.
    pub(super) fn new(
        documents: &'a Documents,
        request: &'a FragmentRequest,
        must_stop: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Self, TransportError> {
        let compiled = documents.host.compiled.get(&request.query)?;
        let mut context = DynamicContext::new(request.current, Arc::new(NoResolver));
        let sequence = |values: &[Atomic]| values.iter().cloned().map(Item::Atomic).collect::<Sequence>();
        context.variables = request.variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect();
        context.budget = Arc::new(QueryBudget::new(u64::MAX, Some(Box::new(must_stop))));
        Ok(Self { documents, request, compiled, context, selection: Selection::default(), joined: Joined::default() })
    }

    fn join(&mut self, joined: Joined) {
        let variables =
            joined.containers.iter().enumerate().map(|(place, roots)| (joined_variable(place), roots.clone()));
        self.context.variables.extend(variables);
        self.joined = joined;
    }

    /// Chooses the documents that the fragment has to look at.
    pub(super) fn select(&mut self) -> Result<Selection, TransportError> {
        match self.compiled.needs {
            Needs::Content => {
                let conditions = self.compiled.conditions(&self.request.query, &self.request.variables);
                let selection = self.documents.select(&conditions)?;
                if selection.names.as_ref().is_some_and(|names| names.len() <= SELECTED_DOCUMENTS_MIN) {
                    return Ok(selection);
                }
                Ok(self.by_index_order()?.unwrap_or(selection))
            }
            Needs::Number(_) | Needs::Uri => Ok(Selection::default()),
        }
    }

    /// Runs the fragment over the selected documents. Returns the values of an aggregate.
    pub(super) fn over_documents(
        self,
        summary: &mut FragmentSummary,
        sender: &PartSender,
    ) -> Result<Vec<Atomic>, TransportError> {
        if self.request.aggregate {
            return self.aggregate(summary);
        }
        let compiled = self.compiled.clone();
        match &compiled.reduction {
            Reduction::None => self.all(u64::MAX, summary, sender)?,
            Reduction::Stop(items) => self.all(*items, summary, sender)?,
            Reduction::Merge => self.merged(summary, sender)?,
            Reduction::Distinct => self.distinct(summary, sender)?,
            Reduction::First(items, sorting) => self.first(*items, sorting, summary, sender)?,
        }
        Ok(Vec::new())
    }

    /// The root of a document, or of one without content if the fragment does not look at the content. In document
    /// order it is behind the root `before`. `None`: the document does not fulfil the conditions of the fragment.
    fn root(&mut self, found: &Found<'_>, before: Option<&Node>) -> Result<Option<Node>, TransportError> {
        let container = &self.request.container_name;
        if matches!(self.compiled.needs, Needs::Uri) && !self.joined.is_in_place() {
            return Ok(Some(Node::root_of(&trees::without_content(container, &found.name))));
        }
        let opened = match self.joined.own.get(&found.name) {
            Some(root) => Opened::Tree(root.tree.clone()),
            None => found.open(before.map(|root| root.tree.serial()))?,
        };
        if !self
            .selection
            .note(&found.name, self.documents.host.values.learned_bytes_max(), |sink| opened.send(sink))?
        {
            return Ok(None);
        }
        Ok(Some(Node::root_of(&found.tree(container, opened)?)))
    }

    /// Counts a document that the fragment comes to, and its bytes if it looks into it.
    pub(super) fn count(&self, found: &Found<'_>, summary: &mut FragmentSummary) {
        summary.documents += 1;
        if !matches!(self.compiled.needs, Needs::Uri) {
            summary.bytes += found.info.text_bytes;
        }
    }

    /// False once the deadline has passed or the reader is gone. Ask after every wait for a CPU permit.
    pub(super) fn should_continue(&self) -> bool {
        self.context.budget.probe().is_ok()
    }

    pub(super) fn evaluate_over(&mut self, roots: Vec<Node>) -> Result<Sequence, TransportError> {
        let compiled = self.compiled.clone();
        self.run_over(&compiled.query, roots)
    }

    /// Runs a query with these nodes as its documents.
    pub(super) fn run_over(&mut self, query: &Query, roots: Vec<Node>) -> Result<Sequence, TransportError> {
        // The results of the documents before these have been sent and dropped.
        self.context.budget.shrink_to(0);
        let roots = roots.into_iter().map(Item::Node).collect();
        self.context.variables.insert(documents_variable(), roots);
        let found = query.run(&self.context).map_err(|error| query_error(&error));
        // Frees the documents before the next ones are read.
        self.context.variables.remove(&documents_variable());
        found
    }

    /// Aggregates a few documents at a time and combines the partial results, because a shard can be larger than the
    /// memory.
    fn aggregate(self, summary: &mut FragmentSummary) -> Result<Vec<Atomic>, TransportError> {
        let combine = self.compiled.combine.ok_or_else(|| failed(&"the fragment is not an aggregate"))?;
        if let (Needs::Number(counting), true) = (self.compiled.needs, self.should_continue()) {
            summary.documents = self.documents.count()?.0;
            // A shard without documents adds nothing.
            let partial = (summary.documents > 0).then(|| counting.of(summary.documents));
            summary.items = u64::from(partial.is_some());
            return Ok(partial.into_iter().collect());
        }
        self.aggregate_read(combine, summary)
    }

    /// The same as [`Self::aggregate`] for a fragment that looks at the documents.
    fn aggregate_read(
        mut self,
        combine: Combine,
        summary: &mut FragmentSummary,
    ) -> Result<Vec<Atomic>, TransportError> {
        let mut partial: Vec<Atomic> = Vec::new();
        self.each_batch(summary, |this, roots, _permit| {
            let found = this.evaluate_over(roots)?;
            this.combine(combine, &mut partial, &found).map(|()| true)
        })?;
        summary.items = partial.len() as u64;
        Ok(partial)
    }

    /// Adds a partial result to those before.
    pub(super) fn combine(
        &self,
        combine: Combine,
        partial: &mut Vec<Atomic>,
        found: &Sequence,
    ) -> Result<(), TransportError> {
        partial.extend(found.atomize().map_err(|error| query_error(&error))?);
        if partial.len() > 1 {
            let combined = combine.apply(std::mem::take(partial), self.request.current);
            *partial = combined.and_then(|combined| combined.atomize()).map_err(|error| query_error(&error))?;
        }
        Ok(())
    }

    /// Calls `add` with a few documents at a time, in document order, until it returns false, which means that the
    /// reader is gone.
    pub(super) fn each_batch(
        &mut self,
        summary: &mut FragmentSummary,
        mut add: impl FnMut(&mut Self, Vec<Node>, CpuPermit<'_>) -> Result<bool, TransportError>,
    ) -> Result<(), TransportError> {
        let (documents, mut roots, mut bytes) = (self.documents, Vec::new(), 0);
        let is_complete = documents.for_each(self.selection.names.take(), |found, permit| {
            if !self.should_continue() {
                return Ok(false);
            }
            self.count(&found, summary);
            let Some(root) = self.root(&found, roots.last())? else { return Ok(true) };
            bytes += found.info.text_bytes;
            roots.push(root);
            // Each run of a join begins by looking at all joined documents, which must not take longer than the rest.
            if roots.len() < AGGREGATED_DOCUMENTS_MAX && bytes < AGGREGATED_BYTES_MAX || bytes < self.joined.bytes {
                return Ok(true);
            }
            bytes = 0;
            add(self, std::mem::take(&mut roots), permit)
        })?;
        let is_complete = is_complete && (roots.is_empty() || add(self, roots, documents.host.slots.cpu_permit())?);
        self.complete(is_complete)
    }

    /// Evaluates the query over one document after the other. Calls `visit` with the root of each document and what was
    /// found there, until it returns false, which means that the reader is gone.
    pub(super) fn each_document(
        &mut self,
        summary: &mut FragmentSummary,
        mut visit: impl FnMut(Node, Sequence, CpuPermit<'_>) -> Result<bool, TransportError>,
    ) -> Result<(), TransportError> {
        let (documents, compiled) = (self.documents, self.compiled.clone());
        if let Some(query) = &compiled.for_each_document {
            return self.each_batch(summary, |this, roots, permit| {
                let results = this.run_over(query, roots)?;
                drop(permit);
                for result in results.iter() {
                    let (root, found) =
                        of_document(&result).ok_or_else(|| failed(&"a result does not identify its document"))?;
                    if !found.is_empty() && !visit(root, found, documents.host.slots.cpu_permit())? {
                        return Ok(false);
                    }
                }
                Ok(true)
            });
        }
        let is_complete = documents.for_each(self.selection.names.take(), |document, permit| {
            if !self.should_continue() {
                return Ok(false);
            }
            self.count(&document, summary);
            let Some(root) = self.root(&document, None)? else { return Ok(true) };
            let found = self.evaluate_over(vec![root.clone()])?;
            if found.is_empty() { Ok(true) } else { visit(root, found, permit) }
        })?;
        self.complete(is_complete)
    }

    /// After the last document. Error: some were not looked at.
    fn complete(&mut self, is_complete: bool) -> Result<(), TransportError> {
        if !is_complete {
            return Err(incomplete());
        }
        self.documents.keep(std::mem::take(&mut self.selection));
        Ok(())
    }

    /// How items are written.
    pub(super) fn parameters(&self) -> Result<Parameters, TransportError> {
        let parameters = self.request.style.parameters(&self.compiled.query, &NoResolver);
        parameters.map_err(|error| query_error(&error))
    }

    /// Sends all results, document by document, or as many as are needed.
    fn all(mut self, items_max: u64, summary: &mut FragmentSummary, sender: &PartSender) -> Result<(), TransportError> {
        let (parameters, request) = (self.parameters()?, self.request);
        let mut sent = FragmentSummary::default();
        let ended = self.each_document(summary, |root, found, permit| {
            drop(permit);
            let mut writer = PartWriter::new(sender, &parameters, &request.container_name, root);
            for item in found.iter() {
                if !writer.add_result(&item, request.sort_keys, &mut sent)? {
                    return Ok(false);
                }
            }
            Ok(writer.flush() && sent.items < items_max)
        });
        summary.items += sent.items;
        if sent.items < items_max { ended } else { Ok(()) }
    }
}

/// The error of a fragment that ended early. A reader that is gone does not see it.
pub(super) fn incomplete() -> TransportError {
    TransportError::Unreachable("the deadline was exceeded".to_owned())
}

/// Takes a result apart: an array of `keys` keys and the items.
pub(super) fn tuple(result: &Item, keys: usize) -> Result<(SortKeys, &Sequence), TransportError> {
    let Item::Function(Function::Array(tuple)) = result else { return Err(failed(&"a result has no sort keys")) };
    let items = tuple.member(keys).ok_or_else(|| failed(&"a result has too few sort keys"))?;
    Ok((tuple.iter().take(keys).map(sort_key).collect::<Result<_, _>>()?, items))
}

/// Takes a result of [`CompiledFragment::for_each_document`] apart.
fn of_document(result: &Item) -> Option<(Node, Sequence)> {
    let Item::Function(Function::Array(pair)) = result else { return None };
    Some((pair.member(0)?.first()?.as_node()?.clone(), pair.member(1)?.clone()))
}

/// The name of the document that a node is in.
pub(super) fn document_of(node: &Node) -> String {
    node.tree.facts().map(|facts| facts.name.to_string()).unwrap_or_default()
}

/// Collects the results of one document into parts and sends each part when it is full.
pub(super) struct PartWriter<'a> {
    sender: &'a PartSender,
    parameters: &'a Parameters,
    root: Node,
    /// The document's container and name.
    uri: String,
    part: FragmentPart,
    /// Text of the items in `part`.
    bytes: usize,
}

impl<'a> PartWriter<'a> {
    /// For the results of the document with this root.
    pub(super) fn new(sender: &'a PartSender, parameters: &'a Parameters, container: &str, root: Node) -> Self {
        let document = document_of(&root);
        let uri = format!("{container}/{document}");
        Self { sender, parameters, root, uri, part: FragmentPart { document, ..FragmentPart::default() }, bytes: 0 }
    }

    /// Adds a result of the query: an item or, with sort keys, an array of `sort_keys` keys and the items. Returns
    /// false if the reader is gone.
    pub(super) fn add_result(
        &mut self,
        found: &Item,
        sort_keys: usize,
        summary: &mut FragmentSummary,
    ) -> Result<bool, TransportError> {
        if sort_keys == 0 {
            summary.items += 1;
            return self.add_item(found);
        }
        let (mut keys, items) = tuple(found, sort_keys)?;
        // A key with two values is an error already, which the coordinator raises.
        keys.iter_mut().for_each(|key| key.truncate(2));
        self.part.tuples.push(Tuple { first: self.part.items.len(), keys, document: String::new() });
        for item in items.iter() {
            summary.items += 1;
            if !self.add_item(&item)? {
                return Ok(false);
            }
        }
        // Tuples without items can fill a part as well.
        Ok(self.part.tuples.len() < QUERY_ITEMS_PER_MESSAGE || self.flush())
    }

    fn add_item(&mut self, item: &Item) -> Result<bool, TransportError> {
        let mut written = serialize(item, self.parameters).map_err(|error| query_error(&error))?;
        if item.as_node().is_some_and(|node| Arc::ptr_eq(&node.tree, &self.root.tree)) {
            written.document.clone_from(&self.uri);
        } else if let Some(joined) = item.as_node().and_then(|node| node.tree.facts()) {
            written.document = format!("{}/{}", joined.container, joined.name);
        }
        if let Some(message) = phoenixmldb_coordinator::item_size::refusal(written.text.len()) {
            let code = phoenixmldb_coordinator::item_size::ERROR_CODE.to_owned();
            return Err(TransportError::Query { code, message, offset: None });
        }
        self.bytes += written.text.len();
        self.part.items.push(written);
        let full = self.part.items.len() == QUERY_ITEMS_PER_MESSAGE || self.bytes >= FRAGMENT_PART_BYTES;
        Ok(!full || self.flush())
    }

    /// Sends the part unless it is empty. Returns false if the reader is gone.
    pub(super) fn flush(&mut self) -> bool {
        let bytes = std::mem::take(&mut self.bytes);
        let (items, tuples) = (std::mem::take(&mut self.part.items), std::mem::take(&mut self.part.tuples));
        if items.is_empty() && tuples.is_empty() {
            return true;
        }
        let document = self.part.document.clone();
        self.sender.send(Ok(FragmentPart { document, items, tuples, ..FragmentPart::default() }), bytes)
    }
}

/// The values of a sort key. Error: XPTY0004 for a QName, which has no order and no text form that another node could
/// read.
fn sort_key(key: &Sequence) -> Result<Vec<Atomic>, TransportError> {
    let values = key.atomize().map_err(|error| query_error(&error))?;
    match values.iter().find(|value| matches!(value, Atomic::QName(..))) {
        Some(name) => {
            Err(query_error(&fail("XPTY0004", format!("values of type {} cannot be ordered", name.type_of()))))
        }
        None => Ok(values),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::fragment::{FragmentHost, part_from_wire, part_to_wire};
    use crate::limits::FRAGMENT_BYTES_BUFFERED;
    use crate::snapshot::StateChanges;
    use phoenixmldb_coordinator::Read;
    use phoenixmldb_coordinator::items::Style;
    use phoenixmldb_store::kv::Overlay;
    use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv, keyspace, mvcc};
    use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::atomic::Moment;

    const SHARD: ShardId = ShardId(1);
    const CONTAINER: ContainerId = ContainerId(1);

    pub(in crate::fragment) fn documents(texts: impl Iterator<Item = String>) -> Documents {
        let kv = MemoryKv::default();
        for (number, text) in texts.enumerate() {
            let name = DocumentName::parse(&format!("{number:04}.xml")).unwrap();
            let content = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
            let batch = {
                let view = kv.snapshot();
                let mut overlay = Overlay::new(&*view);
                mvcc::put(&mut overlay, &keyspace::document(SHARD, CONTAINER, &name), &content, Timestamp(5)).unwrap();
                overlay.into_batch()
            };
            kv.write(batch).unwrap();
        }
        let counter = Arc::new(StateChanges::default());
        let host = Arc::new(FragmentHost::new(Arc::default(), true));
        Documents::new(Arc::new(kv), host, counter.guard(), (SHARD, CONTAINER, Timestamp::MAX))
    }

    pub(in crate::fragment) fn request(query: &str, aggregate: bool) -> FragmentRequest {
        FragmentRequest {
            container: CONTAINER,
            container_name: "c".to_owned(),
            read: Read::Newest,
            query: query.replace("$D", "$Q{urn:phoenixmldb:fragment}documents"),
            aggregate,
            sort_keys: 0,
            names_in_tuples: true,
            joined: Vec::new(),
            variables: Vec::new(),
            style: Style::default(),
            current: Moment::DEFAULT,
        }
    }

    fn aggregate(documents: &Documents, query: &str) -> Result<Vec<String>, String> {
        let request = request(query, true);
        let mut summary = FragmentSummary::default();
        let values = Evaluation::new(documents, &request, || false).unwrap().aggregate(&mut summary);
        match values {
            Ok(values) => Ok(values.iter().map(|value| value.to_str().to_string()).collect()),
            Err(TransportError::Query { code, .. }) => Err(code),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn an_aggregate_holds_a_few_documents_at_a_time() {
        let count = 2 * AGGREGATED_DOCUMENTS_MAX + 10;
        let many = documents((0..count).map(|number| format!("<a>{number}</a>")));
        let value = |query| aggregate(&many, query).unwrap().concat();
        assert_eq!(value("max(count($D/*))"), AGGREGATED_DOCUMENTS_MAX.to_string(), "the most documents at a time");
        assert_eq!(value("count($D//a)"), count.to_string());
        assert_eq!(value("sum($D//a/xs:integer(.), ())"), (count * (count - 1) / 2).to_string());
        assert_eq!(value("min($D//a)") + &value("max($D//a)"), format!("0{}", count - 1));
        assert_eq!(value("exists($D//a[. = 300])") + &value("empty($D//a[. = 300])"), "truefalse");
        assert_eq!(value("sum($D//b, ())"), "");
        let mixed = "max($D//a/(if (. = 400) then string(.) else number(.)))";
        assert_eq!(aggregate(&many, mixed), Err("FORG0006".to_owned()));
        assert_eq!(aggregate(&documents([].into_iter()), "count($D)"), Ok(Vec::new()));

        let long = "x".repeat(AGGREGATED_BYTES_MAX as usize * 2 / 3);
        let large = documents((0..5).map(|_| format!("<a>{long}</a>")));
        assert_eq!(aggregate(&large, "max(count($D/*))").unwrap(), ["2"]);
    }

    #[test]
    fn no_document_is_evaluated_after_the_deadline() {
        let documents = documents(["<a/>".to_owned()].into_iter());
        let mut summary = FragmentSummary::default();
        let counted =
            Evaluation::new(&documents, &request("count($D)", true), || true).unwrap().aggregate(&mut summary);
        assert!(matches!(counted, Err(TransportError::Unreachable(_))), "{counted:?}");
        let (sender, _received) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
        let request = request("$D", false);
        let found = Evaluation::new(&documents, &request, || true).unwrap();
        assert!(found.all(u64::MAX, &mut summary, &sender).is_err());
        assert_eq!(summary.documents, 0);
    }

    #[test]
    fn the_memory_budget_starts_over_with_each_document() {
        let documents = documents(["<a/>".to_owned()].into_iter());
        // The result is a mebibyte of text.
        let request = request("$D/a ! fold-left(1 to 20, 'x', function($text, $_) { $text || $text })", false);
        let mut evaluation = Evaluation::new(&documents, &request, || false).unwrap();
        for _ in 0..10 {
            assert_eq!(evaluation.evaluate_over(vec![root()]).unwrap().len(), 1);
        }
        let held = evaluation.context.budget.held_bytes();
        assert!((1 << 20..3 << 20).contains(&held), "{held} bytes are held");
    }

    fn root() -> Node {
        let content = EncodedDocument::from_xml(b"<a/>", &ParseOptions::default()).unwrap();
        Node::root_of(&content.to_tree(None).unwrap())
    }

    #[test]
    fn sorted_tuples_cross_the_wire_with_their_keys() {
        let documents = documents(["<a><b>2</b><b>1</b><b/></a>".to_owned()].into_iter());
        let query = "for $b in $D//b return [($b), (xs:integer($b[text()])), ($b/text(), $b/text())]";
        let request = FragmentRequest { sort_keys: 2, ..request(query, false) };
        let (sender, received) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
        let mut summary = FragmentSummary::default();
        Evaluation::new(&documents, &request, || false).unwrap().all(u64::MAX, &mut summary, &sender).unwrap();
        let sent = futures::executor::block_on_stream(Box::pin(received)).next().unwrap().unwrap();
        let part = part_from_wire(part_to_wire(sent.clone())).unwrap();
        assert_eq!(format!("{part:?}"), format!("{sent:?}"));
        assert_eq!(part.tuples.iter().map(|tuple| tuple.first).collect::<Vec<_>>(), [0, 2, 4]);
        let keys = [vec![Atomic::Untyped("1".into())], vec![Atomic::integer(1)]];
        assert_eq!(format!("{:?}", part.tuples[1].keys), format!("{keys:?}"));
        assert!(part.tuples[2].keys[1].is_empty());
        assert_eq!((part.items.len(), summary.items), (4, 4));
    }
}
