//! Finds the shard key of a document: the one value at the shard key path of its container.
//!
//! ```text
//!  /order/customerId      <order><customerId>C123</customerId>…</order>  ─►  "C123"  ─►  frozen hash  ─►  shard
//! ```
//!
//! The key is read from the events of the encoded document, so that a client's text and the result of an updating query
//! are treated alike. The key is the node's string value as it is: not trimmed, and without a guessed type.

use crate::documents::request::DocumentRef;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::{KeyStep, ShardKeyPath, Timestamp};
use phoenixmldb_xdm::error::quoted;
use phoenixmldb_xdm::{EventSink, QName, SinkError};

/// Adds the hash of the shard key, if the container has a shard key path. A binary document is placed by its name.
///
/// Errors: [`CoordinatorError::ShardKeyMissing`], [`CoordinatorError::ShardKeyNamespace`],
/// [`CoordinatorError::ShardKeyAmbiguous`], and unless the document is restored
/// into a container that a backup or the previous release has made, [`CoordinatorError::ShardKeyComposite`].
pub fn with_placement(
    document: DocumentRef<'_>,
    encoded: EncodedDocument,
    is_restored: bool,
) -> Result<EncodedDocument, CoordinatorError> {
    let Some(path) = &document.container.shard_key_path else { return Ok(encoded) };
    if encoded.media_type.is_some() {
        return Ok(EncodedDocument { placement: placement_by_name(document), ..encoded });
    }
    let mut finder = KeyFinder::new(path, is_restored);
    encoded
        .replay(&mut finder)
        .map_err(|error| CoordinatorError::Internal { what: "looking up a shard key", reason: error.to_string() })?;
    Ok(EncodedDocument { placement: Some(finder.placement(document)?), ..encoded })
}

/// The placement of a document that has no shard key; `None` unless the container has a shard key path.
pub(crate) fn placement_by_name(document: DocumentRef<'_>) -> Option<Placement> {
    document.container.is_keyed().then(|| Placement { hash: document.name_hash(), created_ts: Timestamp::ZERO })
}

/// Follows the path through the events of a document. Keeps the first value, and counts all of them.
pub(crate) struct KeyFinder<'a> {
    path: &'a ShardKeyPath,
    /// Number of open elements.
    depth: usize,
    /// Number of open elements that match the path, counted from the root.
    on_path: usize,
    /// The element at the end of the path is open, so text belongs to the key.
    in_key: bool,
    /// Number of values at the path.
    found: u64,
    value: String,
    /// Backups of releases up to 0.6.0 can have JSON keys that are arrays or objects.
    is_restored: bool,
    is_json: bool,
    /// The key is a JSON array or object with content.
    is_composite: bool,
    /// A node that has left the path only because of its namespace, in words.
    mismatch: Option<String>,
}

fn namespace(uri: &str) -> String {
    if uri.is_empty() { "no namespace".to_owned() } else { format!("the namespace {}", quoted(uri)) }
}

impl<'a> KeyFinder<'a> {
    pub(crate) fn new(path: &'a ShardKeyPath, is_restored: bool) -> Self {
        Self {
            path,
            depth: 0,
            on_path: 0,
            in_key: false,
            found: 0,
            value: String::new(),
            is_restored,
            is_json: false,
            is_composite: false,
            mismatch: None,
        }
    }

    /// Whether the events so far have had a whole value.
    pub(crate) fn has_key(&self) -> bool {
        self.found > 0 && !self.in_key
    }

    /// Where the document belongs by the events so far. Errors: those of [`with_placement`].
    pub(crate) fn placement(&self, document: DocumentRef<'_>) -> Result<Placement, CoordinatorError> {
        let is_rejected = self.is_composite && (!self.is_restored || document.container.has_scalar_keys);
        if self.found == 1 && !self.value.is_empty() && !is_rejected {
            return Ok(Placement {
                hash: document.container.partitioner().hash(&self.value),
                created_ts: Timestamp::ZERO,
            });
        }
        let ((container, document), path) = (document.names(), self.path.to_string());
        Err(match self.found {
            1 if is_rejected => CoordinatorError::ShardKeyComposite { container, document, path },
            0 if let Some(mismatch) = self.mismatch.clone() => {
                CoordinatorError::ShardKeyNamespace { container, document, path, mismatch }
            }
            0 | 1 => CoordinatorError::ShardKeyMissing { container, document, path, empty: self.found == 1 },
            found => CoordinatorError::ShardKeyAmbiguous { container, document, path, found },
        })
    }

    fn passes(&mut self, step: &KeyStep, name: &QName) -> bool {
        let passes = step.accepts(&name.uri, &name.local);
        if passes {
            self.mismatch = None;
        } else if self.mismatch.is_none() && step.local() == Some(name.local.as_str()) {
            let (found, wanted) = (namespace(&name.uri), namespace(step.uri().unwrap_or_default()));
            self.mismatch = Some(format!("its {} is in {found}, but the path names it in {wanted}", name.local));
        }
        passes
    }

    fn is_at_end(&self) -> bool {
        self.on_path == self.depth && self.depth == self.path.elements().len()
    }
}

impl EventSink for KeyFinder<'_> {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.is_json = true;
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.is_composite |= self.is_json && self.in_key;
        let next = self.path.elements().get(self.depth).filter(|_| self.on_path == self.depth);
        self.depth += 1;
        if next.is_some_and(|next| self.passes(next, name)) {
            self.on_path = self.depth;
            if self.is_at_end() && self.path.attribute().is_none() {
                (self.found, self.in_key) = (self.found + 1, true);
            }
        }
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.is_at_end() && self.path.attribute().is_some_and(|wanted| self.passes(wanted, name)) {
            self.found += 1;
            if self.found == 1 {
                value.clone_into(&mut self.value);
            }
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        if self.is_at_end() {
            self.in_key = false;
        }
        self.depth -= 1;
        self.on_path = self.on_path.min(self.depth);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if self.in_key && self.found == 1 {
            self.value.push_str(text);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::shard_map::key_hash;
    use phoenixmldb_types::{Code, ContainerId, ContainerName, DocumentName, MapContainer};
    use phoenixmldb_xdm::ParseOptions;

    fn place(path: &str, xml: &str) -> Result<u64, CoordinatorError> {
        let container = MapContainer {
            name: ContainerName::parse("orders").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: Some(ShardKeyPath::parse(path).unwrap()),
            indexes: Default::default(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        };
        let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let name = DocumentName::parse("o1.xml").unwrap();
        let placed = with_placement(DocumentRef { container: &container, name: &name }, document, false)?;
        Ok(placed.placement.unwrap().hash)
    }

    #[track_caller]
    fn check(path: &str, xml: &str, key: &str) {
        assert_eq!(place(path, xml).unwrap(), key_hash(&ContainerName::parse("orders").unwrap(), key), "{xml}");
    }

    #[track_caller]
    fn refused(path: &str, xml: &str, code: Code, words: &str) {
        let error = place(path, xml).unwrap_err();
        assert_eq!(error.code(), code, "{xml}: {error}");
        for word in ["orders/o1.xml", path, words] {
            assert!(error.to_string().contains(word), "{error}");
        }
        assert!(!error.help().is_empty(), "{error}");
    }

    #[test]
    fn the_key_is_the_string_value_at_the_path() {
        let path = "/order/customerId";
        check(path, "<order><customerId>C1</customerId></order>", "C1");
        check(path, "<order><x><customerId>no</customerId></x><customerId>C1</customerId></order>", "C1");
        check(path, "<order><order><customerId>no</customerId></order><customerId>C1</customerId></order>", "C1");
        check(path, "<order><customerId>C<b>1</b><!--no--><?no no?><![CDATA[ ]]></customerId></order>", "C1 ");
        check(path, "<order><customerId>a<customerId>b</customerId>c</customerId></order>", "abc");
        check("/order/@customer", "<order customer='C1'><order customer='no'/></order>", "C1");
        check("/order", "<order>C1</order>", "C1");
        check("/Q{urn:o}order/Q{urn:o}c", "<o:order xmlns:o='urn:o'><c>no</c><o:c>C1</o:c></o:order>", "C1");
        for root in ["Invoice xmlns='urn:i'", "CreditNote xmlns='urn:c'"] {
            let xml =
                format!("<{root}><c xmlns='urn:b' k='K'>C1</c><x><c>no</c></x></{}>", root.split(' ').next().unwrap());
            check("/*/Q{urn:b}c", &xml, "C1");
            check("/*/*:c/@*:k", &xml, "K");
        }
        let long = "x".repeat(100_000);
        check(path, &format!("<order><customerId>{long}</customerId></order>"), &long);
    }

    #[test]
    fn a_document_needs_exactly_one_shard_key() {
        let path = "/order/customerId";
        refused(path, "<order/>", Code::ShardKeyMissing, "no value");
        refused(path, "<order><customerId/></order>", Code::ShardKeyMissing, "empty");
        refused(path, "<other><customerId>C1</customerId></other>", Code::ShardKeyMissing, "no value");
        let mismatch = r#"its order is in the namespace "urn:o", but the path names it in no namespace"#;
        refused(path, "<order xmlns='urn:o'><customerId>C1</customerId></order>", Code::ShardKeyMissing, mismatch);
        refused("/*/@Q{urn:o}k", "<a k='1'/>", Code::ShardKeyMissing, "its k is in no namespace");
        refused("/*/*:c", "<a><c>1</c><c xmlns='urn:o'>1</c></a>", Code::ShardKeyAmbiguous, "2 values");
        refused("/order/@customer", "<order><a customer='C1'/></order>", Code::ShardKeyMissing, "no value");
        let two = "<order><customerId>C1</customerId><customerId>C1</customerId></order>";
        refused(path, two, Code::ShardKeyAmbiguous, "2 values");
    }
}
