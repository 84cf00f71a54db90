//! A compiled bundle, which validates documents.

use crate::bundle::{Bundle, Roots};
use crate::checks::{Check, IgnoredIds};
use crate::context::Context;
use crate::dtd::{self, Dtd};
use crate::error::SchemaError;
use crate::fanout::Fanout;
use crate::findings::Findings;
use crate::guard::compiling;
use crate::json::{self, JsonSchema};
use crate::limits::{FREE_STACK_BYTES, LARGE_STACK_BYTES};
use crate::relax_ng::{self, RelaxNg};
use crate::report::{Report, Violation};
use crate::schematron::{Outline, Schematron};
use crate::sources::Sources;
use crate::xsd::{self, Terms, XmlSchema};
use phoenixmldb_xdm::copy::copy_node;
use phoenixmldb_xdm::events::Discard;
use phoenixmldb_xdm::json::{JsonWriter, is_json, parse_json_into};
use phoenixmldb_xdm::parse::parse_with_subset;
use phoenixmldb_xdm::self_contained::self_contained;
use phoenixmldb_xdm::{EventSink, Node, NodeKind, ParseError, ParseOptions, SinkError, TreeBuilder, parse_into};

/// What describes the structure of XML documents.
enum Grammar {
    XmlSchema(XmlSchema),
    RelaxNg(Box<RelaxNg>),
    Dtd(Box<Dtd>),
}

/// Compiled schemas. Immutable, and can be shared between threads.
///
/// The XML Schema, RELAX NG schema or DTD applies to XML, the JSON Schema to JSON, and Schematron to both. If only one of the first two
/// exists, a document of the other format is a violation.
pub struct Validator {
    xml_schema: Option<Grammar>,
    json_schema: Option<JsonSchema>,
    schematron: Option<Schematron>,
    /// The Schematron rules are part of the grammar, and so do not apply to JSON.
    has_embedded_rules: bool,
    ignored: IgnoredIds,
}

impl Validator {
    /// Compiles the schemas of a bundle.
    pub fn compile(bundle: &Bundle) -> Result<Self, SchemaError> {
        let mut frozen = |uri: &str| bundle.read(uri);
        let sources = &mut Sources::new(&mut frozen);
        let Roots { xml_schema, json_schema, schematron, phase, ignored } = bundle.roots();
        let mut embedded = None;
        let xml_schema = optional(xml_schema.as_deref(), |uri| {
            if dtd::is_used_by(uri, sources)? {
                return Dtd::compile(uri, sources).map(|dtd| Grammar::Dtd(dtd.into()));
            }
            if !relax_ng::is_used_by(uri, sources.of_schema(uri))? {
                return XmlSchema::compile(&xsd::Modules::load(uri, sources)?).map(Grammar::XmlSchema);
            }
            let syntax = relax_ng::Syntax::load(uri, sources)?;
            if schematron.is_none() && !ignored.contains(&Check::EmbeddedRules) {
                let rules = Outline::embedded(&syntax.roots, sources).map_err(of_embedded_rule)?;
                let compiled = rules.map(|rules| Schematron::compile(&rules, None, sources));
                embedded = compiled.transpose().map_err(of_embedded_rule)?;
            }
            RelaxNg::compile(syntax).map(|schema| Grammar::RelaxNg(schema.into()))
        })?;
        let json_schema = optional(json_schema.as_deref(), |uri| {
            JsonSchema::compile(&json::Modules::load(uri, sources.of_schema(uri))?)
        })?;
        let schematron = optional(schematron.as_deref(), |uri| {
            Schematron::compile(&Outline::load(uri, sources)?, phase.as_deref(), sources)
        })?;
        Ok(Self {
            xml_schema,
            json_schema,
            has_embedded_rules: embedded.is_some(),
            schematron: schematron.or(embedded),
            ignored: IgnoredIds::of(ignored),
        })
    }

    /// The memory of the grammar's patterns and of the rules' code lists, which can be many times that of their text.
    pub(crate) fn compiled_bytes(&self) -> usize {
        let patterns = match &self.xml_schema {
            Some(Grammar::RelaxNg(schema)) => schema.bytes(),
            Some(Grammar::Dtd(dtd)) => dtd.bytes(),
            Some(Grammar::XmlSchema(_)) | None => 0,
        };
        patterns + self.schematron.as_ref().map_or(0, Schematron::document_bytes)
    }

    /// The text of a document with the entities and attribute defaults of the DTD applied. `None` without a DTD.
    #[must_use]
    pub fn with_dtd_applied(&self, bytes: &[u8]) -> Option<Result<Vec<u8>, ParseError>> {
        let Some(Grammar::Dtd(dtd)) = &self.xml_schema else { return None };
        let mut builder = TreeBuilder::new(None);
        let parsed = parse_with_subset(bytes, &ParseOptions::default(), &mut builder, &dtd.subset);
        Some(parsed.map(|()| self_contained(&Node::root_of(&builder.finish()))))
    }

    /// Validates the text of an XML or JSON document, and reports lines. Error: the text is not well-formed.
    pub fn validate_text(&self, bytes: &[u8], options: &ParseOptions, context: &Context) -> Result<Report, ParseError> {
        let (is_json, mut findings) = (is_json(bytes), Findings::default());
        self.check_events(is_json, context, &mut findings, |sink| {
            if is_json { parse_json_into(bytes, sink) } else { parse_into(bytes, options, sink) }
        })?;
        Ok(findings.into_report(Some(bytes)))
    }

    /// Validates a document node or an element. It counts as JSON if its tree says so.
    #[must_use]
    pub fn validate_node(&self, node: &Node, context: &Context) -> Report {
        self.check_node(node, context).into_report(None)
    }

    /// Validates the document whose events `send` produces, such as a stream or a stored document. The sink never fails, so it
    /// can share a parse with another sink. Only JSON Schema and Schematron build a copy of the document.
    ///
    /// Errors: those of `send`.
    pub fn validate_events<T, E>(
        &self,
        is_json: bool,
        context: &Context,
        send: impl FnOnce(&mut dyn EventSink) -> Result<T, E>,
    ) -> Result<(T, Report), E> {
        let mut findings = Findings::default();
        let sent = self.check_events(is_json, context, &mut findings, send)?;
        Ok((sent, findings.into_report(None)))
    }

    pub(crate) fn check_node(&self, node: &Node, context: &Context) -> Findings {
        let mut findings = Findings::default();
        let is_json = node.tree.is_json_row(node.pre) || node.tree.facts().is_some_and(|facts| facts.is_json);
        if let Err(error) =
            self.check_events(is_json, context, &mut findings, |sink| send_as_document(node, is_json, sink))
        {
            findings = Findings::default();
            findings.reject(Violation::FORMAT, error);
        }
        findings
    }

    fn check_events<T, E>(
        &self,
        is_json: bool,
        context: &Context,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> Result<T, E>,
    ) -> Result<T, E> {
        stacker::maybe_grow(FREE_STACK_BYTES, LARGE_STACK_BYTES, || {
            let rules = self.schematron.as_ref().filter(|_| !(is_json && self.has_embedded_rules));
            let mut builder = rules.map(|_| TreeBuilder::new(None).with_json(is_json));
            let (mut writer, mut error) = (None, None);
            let send_to = |first: &mut dyn EventSink| {
                let second = builder.as_mut().map(|builder| builder as &mut dyn EventSink);
                let copied_bytes = (is_json || second.is_some()).then_some(0);
                send(&mut Fanout { first, second, copied_bytes, error: &mut error })
            };
            let sent = match (is_json, &self.xml_schema, &self.json_schema) {
                (false, Some(Grammar::RelaxNg(schema)), _) => {
                    schema.validate(context.budget.as_deref(), self.ignored, findings, send_to)?
                }
                (false, Some(Grammar::Dtd(dtd)), _) => {
                    dtd.validate(context.budget.as_deref(), self.ignored, findings, send_to)?
                }
                (false, Some(Grammar::XmlSchema(schema)), _) => schema.validate(
                    Terms { budget: context.budget.clone(), ignored: self.ignored },
                    findings,
                    send_to,
                )?,
                (true, _, Some(_)) => send_to(writer.insert(JsonWriter::default()))?,
                (_, None, None) => send_to(&mut Discard)?,
                (true, Some(_), None) | (false, None, Some(_)) => {
                    let (found, required) = if is_json { ("JSON", "XML") } else { ("XML", "JSON") };
                    findings.reject(
                        Violation::FORMAT,
                        format!("the document is {found}, but the schema requires {required}"),
                    );
                    return send_to(&mut Discard);
                }
            };
            if let Err(error) = error.map_or_else(|| self.check_copies(writer, builder, context, findings), Err) {
                // The validators have seen only a part of the document.
                *findings = Findings::default();
                match error {
                    SinkError::TooLarge { .. } => findings.reject(Violation::LIMIT, error),
                    SinkError::Other(_) => findings.reject(Violation::FORMAT, error),
                }
            }
            Ok(sent)
        })
    }

    /// Runs the languages that need the whole document.
    fn check_copies(
        &self,
        writer: Option<JsonWriter>,
        builder: Option<TreeBuilder>,
        context: &Context,
        findings: &mut Findings,
    ) -> Result<(), SinkError> {
        if let Some((schema, writer)) = self.json_schema.as_ref().zip(writer) {
            schema.validate(&writer.into_text()?, context, findings);
        }
        if let Some((schema, builder)) = self.schematron.as_ref().zip(builder)
            && !findings.is_truncated
            && findings.exceeded.is_none()
        {
            schema.validate(&builder.finish(), context, findings);
        }
        Ok(())
    }
}

fn of_embedded_rule(error: SchemaError) -> SchemaError {
    let message = format!("{}; to use the grammar alone, ignore the check embedded-rules", error.message);
    SchemaError { message, ..error }
}

fn optional<T>(
    uri: Option<&str>,
    compile: impl FnOnce(&str) -> Result<T, SchemaError>,
) -> Result<Option<T>, SchemaError> {
    uri.map(|uri| compiling(uri, || compile(uri))).transpose()
}

/// Schematron gets a copy even of a document node, so that rules cannot tell a stored document from its text.
fn send_as_document(node: &Node, is_json: bool, sink: &mut dyn EventSink) -> Result<(), SinkError> {
    if let Some(doctype) = node.tree.doctype() {
        sink.doctype(doctype)?;
    }
    if node.kind() == NodeKind::Document {
        return node.send(sink);
    }
    if node.kind() != NodeKind::Element
        || (is_json && node.parent().is_some_and(|parent| parent.kind() == NodeKind::Element))
    {
        return Err(SinkError::Other("only a whole document or an XML element can be validated".to_owned()));
    }
    sink.start_document()?;
    // The copy declares the namespaces that the element inherits.
    Node::root_of(&copy_node(node, true, None)?).send(sink)?;
    sink.end_document()
}
