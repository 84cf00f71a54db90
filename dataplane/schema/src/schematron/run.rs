//! Compiles and runs the stylesheet of a Schematron schema, and turns its reports into findings.

use super::documents::ADVICE;
use super::outline::{Outline, kind};
use super::rules::translation;
use super::writer::{Check, Translation};
use crate::context::Context;
use crate::element::{child_rows, elements_before};
use crate::error::SchemaError;
use crate::findings::{Finding, Findings, step};
use crate::limits::{STEPS_MAX, VIOLATIONS_MAX};
use crate::sources::Sources;
use parking_lot::Mutex;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{self, fail};
use phoenixmldb_xdm::{Item, Limit, Node, NodeKind, ParseOptions, QName, QueryBudget, Sequence, Str, Tree, parse_xml};
use phoenixmldb_xquery::xslt::schematron::NAMESPACE;
use phoenixmldb_xquery::xslt::{CompileOptions, Delivery, Entry, Invocation, Source, Stylesheet};
use phoenixmldb_xquery::{DynamicContext, Resolver};
use std::collections::HashMap;
use std::sync::Arc;

/// Identifies the generated module in the engine's errors.
const STYLESHEET_URI: &str = "urn:phoenixmldb:schematron:stylesheet";

/// The documents of the bundle. Rules see nothing else, so that a verdict does not depend on other stored documents.
#[derive(Clone)]
struct Frozen(Arc<HashMap<Str, Node>>);

impl Frozen {
    fn get(&self, uri: &str) -> error::Result<Node> {
        self.0.get(uri).cloned().ok_or_else(|| fail("FODC0002", format!("{uri} is not part of the schema; {ADVICE}")))
    }
}

/// What the engine reads while it compiles.
struct Modules {
    documents: Frozen,
    texts: HashMap<Str, String>,
}

impl Resolver for Modules {
    fn document(&self, uri: &str) -> error::Result<Node> {
        self.documents.get(uri)
    }

    fn text(&self, uri: &str, _: Option<&str>) -> error::Result<String> {
        self.texts.get(uri).cloned().ok_or_else(|| fail("FOUT1170", format!("{uri} is not part of the schema")))
    }
}

pub(crate) struct Schematron {
    stylesheet: Stylesheet,
    checks: Arc<[Check]>,
    documents: Frozen,
}

impl Schematron {
    pub(crate) fn compile(
        schema: &Outline,
        phase: Option<&str>,
        sources: &mut Sources<'_>,
    ) -> Result<Self, SchemaError> {
        Self::of(translation(schema, phase, sources, false)?)
            .or_else(|error| translation(schema, phase, sources, true).and_then(Self::of).map_err(|_| error))
    }

    fn of(translation: Translation) -> Result<Self, SchemaError> {
        let Translation { text, origins, checks, documents, module_texts: mut texts, .. } = translation;
        let origin = |line: u32| origins.get((line as usize).saturating_sub(1)).unwrap_or(&origins[0]);
        let parsing = ParseOptions { document_uri: Some(STYLESHEET_URI.into()), ..ParseOptions::default() };
        let tree = parse_xml(text.as_bytes(), &parsing).map_err(|error| origin(error.line).invalid(error.message))?;
        texts.insert(STYLESHEET_URI.into(), text);
        let documents = Frozen(Arc::new(documents));
        let mut dynamic =
            DynamicContext::new(Moment::DEFAULT, Arc::new(Modules { documents: documents.clone(), texts }));
        // Static expressions, such as `use-when`, are evaluated now.
        dynamic.budget = Arc::new(QueryBudget::new(STEPS_MAX, None));
        let options = CompileOptions { is_schematron: true, ..CompileOptions::default() };
        let stylesheet =
            Stylesheet::compile(&Source::Node(Node::root_of(&tree)), &options, &dynamic).map_err(|error| {
                let code = if Limit::of(&error).is_some() { SchemaError::LIMIT } else { error.code.local.as_str() };
                let message = error.message.replace("_xsl:", "xsl:");
                let line = error.location.as_ref().map_or(1, |at| at.line);
                match error.location.as_ref().and_then(|at| at.module.as_deref()) {
                    None | Some(STYLESHEET_URI) => origin(line).error(code, message),
                    Some(module) => SchemaError::new(module, Some(line), code, message),
                }
            })?;
        let stylesheet = stylesheet.with_fixed_documents(documents.0.values().map(|document| &*document.tree));
        Ok(Self { stylesheet, checks: checks.into(), documents })
    }

    /// The memory of the documents that the rules read, with an equal allowance for their key indexes.
    pub(crate) fn document_bytes(&self) -> usize {
        2 * self.documents.0.values().map(|document| document.tree.bytes()).sum::<usize>()
    }

    pub(crate) fn validate(&self, tree: &Arc<Tree>, context: &Context, findings: &mut Findings) {
        findings.elements = elements_before(tree, tree.len());
        let run = Arc::new(Run {
            tree: tree.clone(),
            checks: self.checks.clone(),
            documents: self.documents.clone(),
            findings: Mutex::new(std::mem::take(findings)),
        });
        let dynamic = DynamicContext {
            context_item: Some(Node::root_of(tree).into()),
            variables: HashMap::new(),
            current: context.now,
            resolver: run.clone(),
            budget: context.budget_for(tree.len().into()),
        };
        let entry = Entry::Template(Some(QName::new("", NAMESPACE, "main")));
        let held = dynamic.budget.held_bytes();
        let ended = self
            .stylesheet
            .transform(&Invocation { entry, delivery: Delivery::Raw, ..Invocation::default() }, &dynamic);
        dynamic.budget.shrink_to(held);
        *findings = std::mem::take(&mut *run.findings.lock());
        if let Err(mut error) = ended
            && !findings.is_truncated
        {
            // The place is in the generated stylesheet.
            (error.span, error.location) = (None, None);
            findings.abort(error);
        }
    }
}

/// The validation of one document.
struct Run {
    tree: Arc<Tree>,
    checks: Arc<[Check]>,
    documents: Frozen,
    findings: Mutex<Findings>,
}

impl Resolver for Run {
    fn document(&self, uri: &str) -> error::Result<Node> {
        self.documents.get(uri)
    }

    fn report(&self, finding: &[Sequence]) -> error::Result<()> {
        let mut findings = self.findings.lock();
        self.record(finding, &mut findings);
        // Unlike other errors, a limit cannot be caught, and so ends the transformation.
        if findings.is_truncated { Err(Limit::ResultItems.exceeded("the report is full")) } else { Ok(()) }
    }
}

impl Run {
    fn record(&self, reported: &[Sequence], findings: &mut Findings) {
        let tree = &self.tree;
        let member = |index: usize| reported.get(index).and_then(Sequence::first);
        let text = |index| member(index).and_then(|item| item.string_value().ok());
        let Some(check) = text(0).and_then(|number| self.checks.get(number.parse::<usize>().ok()?)) else { return };
        if check.is_warning && findings.warnings.len() == VIOLATIONS_MAX {
            return;
        }
        let message = text(2).unwrap_or_default().split_ascii_whitespace().collect::<Vec<_>>().join(" ");
        let (name, test) = (kind(&check.element), check.element.attribute("test").unwrap_or_default());
        let reason = match text(3) {
            Some(code) => {
                let line = check.element.line().map(|line| format!(", line {line}")).unwrap_or_default();
                let message = message.replace("_xsl:", "xsl:");
                format!("cannot evaluate the {name} in {}{line}: {message} ({code})", check.element.uri())
            }
            None if message.is_empty() => format!("{test} is {}", name == "report"),
            None => message,
        };
        let subject = member(1);
        let row = subject
            .as_ref()
            .and_then(Item::as_node)
            .filter(|node| Arc::ptr_eq(&node.tree, tree))
            .map_or(0, |node| node.pre);
        let lineage: Vec<u32> = std::iter::successors(Some(row), |row| tree.parent(*row)).collect();
        let element = lineage.iter().find(|row| tree.kind(**row) == NodeKind::Element);
        let finding = Finding {
            path: if row == 0 { "/".to_owned() } else { lineage.iter().rev().map(|row| step_to(tree, *row)).collect() },
            element: element.map(|row| elements_before(tree, *row)),
            code: check.code.clone(),
            reason,
        };
        if check.is_warning { findings.warnings.push(finding) } else { findings.add(finding) }
    }
}

fn step_to(tree: &Tree, row: u32) -> String {
    let identity = |row| (tree.kind(row), tree.names().get(tree.name_id(row)));
    let (kind, name) = identity(row);
    let local = name.map_or("", |name| &name.local);
    let test = match kind {
        NodeKind::Document => return String::new(),
        NodeKind::Element => local.to_owned(),
        NodeKind::Attribute => format!("@{local}"),
        NodeKind::Text => "text()".to_owned(),
        NodeKind::Comment => "comment()".to_owned(),
        NodeKind::ProcessingInstruction => format!("processing-instruction({local})"),
    };
    let siblings = child_rows(tree, tree.parent(row).unwrap_or(0)).take_while(|sibling| *sibling <= row);
    step(&test, siblings.filter(|sibling| identity(*sibling) == (kind, name)).count())
}
