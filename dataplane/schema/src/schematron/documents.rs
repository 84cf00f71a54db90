//! Finds the documents that a schema reads, such as code lists and stylesheet modules, so that they are frozen with it.

use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::SCHEMATRON_NAMES_MAX;
use crate::sources::{Sources, resolve};
use phoenixmldb_xdm::{NodeKind, Str};
use phoenixmldb_xquery::syntax::ast::{Argument, ArrowTarget, Expr, ExprKind, Name, Qualifier, Span};
use phoenixmldb_xquery::syntax::parse_extended_xpath;
use std::collections::{BTreeMap, BTreeSet, HashMap};

pub(super) const XSLT: &str = "http://www.w3.org/1999/XSL/Transform";

const READERS: [&str; 3] = ["doc", "document", "doc-available"];

pub(super) const ADVICE: &str =
    "rules can only read documents that the schema names; store each one, and mention its whole name in the schema";

/// Whether an attribute of an XSLT element holds an expression or a pattern.
pub(super) fn is_expression(attribute: &str) -> bool {
    matches!(attribute, "select" | "test" | "match" | "use" | "value" | "key") || attribute.starts_with("group-")
}

/// A call that computes the name of its document.
struct Computed {
    at: Element,
    /// The literals from which the name is concatenated.
    parts: Vec<Str>,
}

pub(super) struct Documents<'a, 'l> {
    sources: &'a mut Sources<'l>,
    root: Element,
    /// The root elements of the documents that expressions read.
    pub(super) frozen: BTreeMap<Str, Element>,
    /// The root elements and texts of included and imported stylesheets.
    pub(super) modules: BTreeMap<Str, (Element, String)>,
    /// The variables whose value is a string literal.
    constants: HashMap<String, Str>,
    /// The names of the other variables. A name is in both if it is declared several times.
    varying: BTreeSet<String>,
    computed: Vec<Computed>,
    /// Whether a computed name may stand for a missing document, as in `doc-available`.
    expects_missing: bool,
}

/// The function and the first argument, if the expression reads a document.
fn reading(expr: &Expr) -> Option<(&Name, &Expr)> {
    let (name, argument) = match &expr.kind {
        ExprKind::Call { name, args } => (name, expressions(args).next()?),
        ExprKind::Arrow { input, target: ArrowTarget::Name(name), .. } => (name, &**input),
        _ => return None,
    };
    let is_reader = name.prefix().is_none_or(|prefix| prefix == "fn") && READERS.contains(&name.local.as_str());
    is_reader.then_some((name, argument))
}

fn expressions(args: &[Argument]) -> impl Iterator<Item = &Expr> {
    args.iter().filter_map(|arg| if let Argument::Expr(expr) = arg { Some(expr) } else { None })
}

fn literal(expr: &Expr) -> Option<Str> {
    if let ExprKind::String(text) = &expr.kind { Some(text.clone()) } else { None }
}

fn concatenated_literals(expr: &Expr) -> Vec<Str> {
    match &expr.kind {
        ExprKind::Concat(parts) => parts.iter().filter_map(literal).collect(),
        ExprKind::Call { name, args } if name.local == "concat" => expressions(args).filter_map(literal).collect(),
        _ => Vec::new(),
    }
}

/// Replaces a literal wherever it is the argument of a function that reads documents.
fn with_argument(text: &str, reference: &str, uri: &str) -> String {
    ["'", "\""].into_iter().fold(text.to_owned(), |text, quote| {
        let [old, new] =
            [reference, uri].map(|value| format!("{quote}{}{quote}", value.replace(quote, &quote.repeat(2))));
        let mut parts = text.split(old.as_str());
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let callee = out.trim_end().strip_suffix('(').unwrap_or_default().trim_end();
            let is_argument = READERS.iter().any(|name| callee.ends_with(name)) && part.trim_start().starts_with(')');
            out.push_str(if is_argument { &new } else { &old });
            out.push_str(part);
        }
        out
    })
}

/// The values and string literals in a document that have the form of a file name.
fn file_names(within: &Element) -> impl Iterator<Item = &str> {
    let tree = &*within.node.tree;
    let is_value = move |row: &u32| {
        let parent = tree.parent(*row).and_then(|parent| tree.names().get(tree.name_id(parent)));
        matches!(tree.kind(*row), NodeKind::Attribute | NodeKind::Text)
            && !parent.is_some_and(|name| matches!(name.local.as_str(), "include" | "import" | "extends"))
    };
    let is_name = |text: &&str| {
        let (stem, extension) = text.rsplit_once('.').unwrap_or_default();
        !stem.is_empty()
            && stem.chars().all(|c| c.is_alphanumeric() || "-_./:%+ ".contains(c))
            && extension.starts_with(char::is_alphabetic)
            && extension.chars().all(char::is_alphanumeric)
    };
    let values = (0..tree.len()).filter(is_value).map(move |row| tree.string_value(row));
    values.flat_map(|value| value.split(['\'', '"'])).map(str::trim).filter(is_name)
}

impl<'a, 'l> Documents<'a, 'l> {
    pub(super) fn new(root: &Element, sources: &'a mut Sources<'l>) -> Self {
        Self {
            sources,
            root: root.clone(),
            frozen: BTreeMap::new(),
            modules: BTreeMap::new(),
            constants: HashMap::new(),
            varying: BTreeSet::new(),
            computed: Vec::new(),
            expects_missing: false,
        }
    }

    pub(super) fn note_variable(&mut self, name: &str, value: &str) {
        let parsed = value.trim_start().starts_with(['\'', '"']).then(|| parse_extended_xpath(value, Span::default()));
        match parsed.and_then(|parsed| literal(&parsed.ok()?)) {
            Some(constant) => drop(self.constants.insert(name.to_owned(), constant)),
            None => self.varying.extend([name.to_owned()]),
        }
    }

    /// Freezes the documents that an expression names. Returns it with absolute URIs, because all documents of a schema
    /// become one stylesheet with one base URI.
    pub(super) fn scan(&mut self, at: &Element, mut text: String, are_required: bool) -> Result<String, SchemaError> {
        // Compiling reports syntax errors.
        let parsed = text.contains("doc").then(|| parse_extended_xpath(&text, Span::default()).ok()).flatten();
        let mut waiting: Vec<&Expr> = parsed.iter().collect();
        let mut replaced = BTreeSet::new();
        while let Some(expr) = waiting.pop() {
            waiting.extend(expr.operands());
            let Some((function, argument)) = reading(expr) else { continue };
            // Stored bundles lack the documents of other forms of calls.
            let is_plain = matches!(&expr.kind, ExprKind::Call { args, .. } if args.len() == 1)
                && !matches!(function.qualifier, Qualifier::Uri(_));
            let is_required = are_required && is_plain && function.local != "doc-available";
            if let Some(reference) = literal(argument) {
                if let Some(uri) = self.freeze(at, &reference, is_required)?
                    && replaced.len() < SCHEMATRON_NAMES_MAX
                    && replaced.insert(reference.clone())
                {
                    text = with_argument(&text, &reference, &uri);
                }
            } else if let ExprKind::Variable(name) = &argument.kind
                && let Some(reference) = self.constants.get(&name.to_string()).cloned()
            {
                let is_certain = !self.varying.contains(&name.to_string());
                self.freeze(&self.root.clone(), &reference, is_required && is_certain)?;
                self.computed.extend((!is_certain).then(|| Computed { at: at.clone(), parts: Vec::new() }));
            } else {
                self.expects_missing |= !is_required;
                self.computed.push(Computed { at: at.clone(), parts: concatenated_literals(argument) });
            }
        }
        Ok(text)
    }

    fn freeze(&mut self, at: &Element, reference: &str, is_required: bool) -> Result<Option<Str>, SchemaError> {
        match self.sources.list(at, reference) {
            Ok(root) => Ok(Some(self.frozen.entry(root.uri().clone()).or_insert(root).uri().clone())),
            Err(error) if is_required || error.code == SchemaError::LIMIT => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Freezes the stylesheet of an `xsl:include` or `xsl:import`, with everything that it reads. Returns its URI.
    pub(super) fn module(&mut self, directive: &Element) -> Result<Str, SchemaError> {
        let first = self.sources.referenced(directive, directive.required("href")?)?;
        let mut waiting = vec![first.clone()];
        while let Some(root) = waiting.pop() {
            if self.modules.contains_key(root.uri()) {
                continue;
            }
            self.modules.insert(root.uri().clone(), (root.clone(), self.sources.text(root.uri())?.to_owned()));
            for element in root.subtree().filter(|element| element.name().uri == XSLT) {
                if matches!(element.name_in(XSLT), "include" | "import") {
                    waiting.push(self.sources.referenced(&element, element.required("href")?)?);
                }
                for (_, value) in element.attributes().filter(|(name, _)| is_expression(&name.local)) {
                    // A library may have functions that the schema never calls.
                    self.scan(&element, value.to_owned(), false)?;
                }
            }
        }
        Ok(first.uri().clone())
    }

    /// A computed name is usually chosen from names that occur in the schema or in an index that it reads, so all of these
    /// are frozen. Returns the error for a call that cannot succeed with any of them.
    pub(super) fn freeze_mentioned(&mut self, origins: &[Element]) -> Result<Option<SchemaError>, SchemaError> {
        if self.computed.is_empty() {
            return Ok(None);
        }
        let mut searched = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut uris = Vec::new();
        let parts = origins.iter().chain(self.modules.values().map(|(root, _)| root)).chain(self.frozen.values());
        for part in parts.filter(|part| searched.insert(part.uri().clone())) {
            let bases = [self.root.uri(), part.uri()];
            let resolved = file_names(part).flat_map(|name| bases.map(|base| resolve(base, name))).flatten();
            let room = SCHEMATRON_NAMES_MAX - uris.len();
            uris.extend(resolved.filter(|uri| seen.insert(uri.clone())).take(room));
        }
        for uri in uris {
            self.freeze(&self.root.clone(), &uri, false)?;
        }
        let can_succeed = |call: &Computed| {
            let words = || call.parts.iter().flat_map(|part| part.split(|c: char| !c.is_alphanumeric()));
            self.expects_missing || self.frozen.keys().any(|uri| words().all(|word| uri.contains(word)))
        };
        let futile = self.computed.iter().find(|call| !can_succeed(call));
        Ok(futile.map(|call| {
            call.at.error(SchemaError::UNAVAILABLE, format!("the name of a document is computed, but {ADVICE}"))
        }))
    }
}
