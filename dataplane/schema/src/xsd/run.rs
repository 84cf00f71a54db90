//! Feeds the events of one document to the XML Schema validator.

use super::base64::{Base64, unwrapped, unwrapped_attribute};
use super::lexical::reworded;
use crate::checks::{IgnoredIds, MISSING_ID_ADVICE};
use crate::error::SchemaError;
use crate::findings::{Finding, Findings, ONE_ROOT, expectation, in_namespace, step};
use crate::guard::fault;
use crate::limits::DIGITS_MAX;
use crate::report::Violation;
use crate::text::unparsed_entities;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::{Doctype, EventSink, QName, QueryBudget, SinkError};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use xsd_schema::SchemaSet;
use xsd_schema::ids::TypeKey;
use xsd_schema::namespace::context::NamespaceContextSnapshot;
use xsd_schema::parser::location::SourceLocation;
use xsd_schema::schema::model::DerivationSet;
use xsd_schema::validation::{
    ContentType, ExpectedElement, PathStep, SchemaValidator, ValidationError, ValidationRuntime, ValidationSink,
    ValidationWarning,
};

const INSTANCE_NAMESPACE: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// What an element costs, in steps of a query.
const ELEMENT_STEPS: u64 = 16;

/// What applies to the validation of one document.
#[derive(Clone)]
pub(crate) struct Terms {
    pub(crate) budget: Option<Arc<QueryBudget>>,
    pub(crate) ignored: IgnoredIds,
}

struct Errors(Findings, IgnoredIds);

impl ValidationSink for Errors {
    fn on_error(&mut self, error: ValidationError) {
        if self.0.is_truncated || self.1.covers(error.constraint) {
            return;
        }
        let written = |each: &PathStep| {
            let name = each.name().local_name();
            each.position().map_or_else(|| format!("/@{name}"), |position| step(name, position))
        };
        let path = error.instance_path().filter(|path| !path.is_empty());
        let code = if error.constraint == "validation-resource-limit" { Violation::LIMIT } else { error.constraint };
        self.0.add(reworded(Finding {
            path: path.map_or_else(|| "/".to_owned(), |path| path.steps().map(written).collect()),
            element: error.location.map(|location| location.line),
            code: code.to_owned(),
            reason: error.message + if code == "cvc-id.1" { MISSING_ID_ADVICE } else { "" },
        }));
    }

    fn on_warning(&mut self, _: ValidationWarning) {}
}

struct OpenElement {
    name: QName,
    number: usize,
    /// The namespaces of the parent, if this element declares any.
    outer_namespaces: Option<NamespaceContextSnapshot>,
    /// The violation that says that the parent does not allow this element here.
    misplaced: Option<usize>,
    content: Option<ContentType>,
    schema_type: Option<TypeKey>,
    /// The number of digits at the end of its text so far.
    digits: usize,
    base64: Base64,
    /// The text so far, while it is not known whether it is Base64.
    held_text: String,
}

pub(super) struct Run<'a> {
    set: &'a SchemaSet,
    runtime: ValidationRuntime<'a, Errors>,
    budget: Option<Arc<QueryBudget>>,
    open: Vec<OpenElement>,
    namespaces: NamespaceContextSnapshot,
    /// A start tag is held back until it is complete, because `xsi:type` and its prefix may come last.
    is_in_tag: bool,
    attributes: Vec<(QName, Range<usize>)>,
    values: String,
    /// By depth, namespace and local name: the number of the latest parent of such elements, and how many it has.
    siblings: BTreeMap<(usize, Option<u32>, u32), (usize, usize)>,
    elements: usize,
    is_stopped: bool,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        set: &'a SchemaSet,
        validator: &'a SchemaValidator<'a>,
        Terms { budget, ignored }: Terms,
    ) -> Self {
        Self {
            set,
            runtime: validator.start_run(Errors(Findings::default(), ignored)),
            budget,
            open: Vec::new(),
            namespaces: NamespaceContextSnapshot::default(),
            is_in_tag: false,
            attributes: Vec::new(),
            values: String::new(),
            siblings: BTreeMap::new(),
            elements: 0,
            is_stopped: false,
        }
    }

    pub(super) fn finish(mut self) -> Findings {
        self.guarded(|run| {
            if run.elements == 0 {
                run.reject_fragment();
            } else if let Err(error) = run.runtime.end_validation()
                && run.findings().violations.is_empty()
            {
                run.runtime.sink.on_error(error);
            }
        });
        Findings { elements: self.elements, ..std::mem::take(self.findings()) }
    }

    fn findings(&mut self) -> &mut Findings {
        &mut self.runtime.sink.0
    }

    fn guarded(&mut self, event: impl FnOnce(&mut Self)) {
        if !self.is_stopped
            && !self.findings().is_truncated
            && let Err(panic) = catch_unwind(AssertUnwindSafe(|| event(self)))
        {
            self.findings().reject(SchemaError::FAULT, fault(&*panic));
            self.is_stopped = true;
        }
    }

    /// Queries can construct such document nodes.
    fn reject_fragment(&mut self) {
        self.findings().reject(Violation::FORMAT, ONE_ROOT);
        self.is_stopped = true;
    }

    /// The library copies its location into errors, also late ones such as a dangling IDREF. Its line carries the element's number.
    fn locate(&mut self) {
        if let Some(element) = self.open.last() {
            self.runtime.set_location(SourceLocation { base_uri: String::new(), line: element.number, column: 0 });
        }
    }

    fn end_start_tag(&mut self) {
        if !std::mem::take(&mut self.is_in_tag) {
            return;
        }
        self.locate();
        let Self { runtime, attributes, values, open, namespaces, set, siblings, .. } = self;
        let (depth, parent) = (open.len(), open.iter().nth_back(1).map_or(0, |parent| parent.number));
        let element = open.last_mut().expect("a start tag opens an element");
        let instance = |local: &str| {
            let found = attributes.iter().find(|(name, _)| name.local == local && name.uri == INSTANCE_NAMESPACE);
            found.map(|(_, value)| &values[value.clone()])
        };
        let (before, QName { local, uri, .. }) = (runtime.sink.0.violations.len(), &element.name);
        let (name, namespace) = (set.name_table.add(local), (!uri.is_empty()).then(|| set.name_table.add(uri)));
        let counted = siblings.entry((depth, namespace.map(|id| id.0), name.0)).or_default();
        *counted = (parent, if counted.0 == parent { counted.1 + 1 } else { 1 });
        // The specification accepts an undeclared root with a type, so `xsi:type="xs:anyType"` would bypass every schema.
        let is_undeclared_root = depth == 1 && set.lookup_element(namespace, name).is_none();
        let stated_type =
            instance("type").filter(|stated| !is_undeclared_root || !is_built_in(stated, namespaces, set));
        let info = runtime.validate_element_by_id(name, namespace, stated_type, instance("nil"), namespaces);
        (element.content, element.schema_type) = (info.content_type, info.schema_type);
        if let (Some(ContentType::TextOnly), Some(own), false) = (info.content_type, info.schema_type, info.is_nil) {
            element.base64 = Base64::of(own, set);
        }
        let found = &mut runtime.sink.0.violations;
        if let Some(first) = found.get_mut(before) {
            if is_undeclared_root && first.code == "cvc-elt.1" {
                first.reason.push_str(&format!(" {}", in_namespace(uri)));
                // All its descendants would be reported too.
                self.is_stopped = true;
            } else if first.reason.contains("not allowed at this position") {
                first.path.push_str(&step(local, counted.1));
                element.misplaced = Some(before);
                // That it has no global declaration either is the same mistake.
                found.truncate(before + 1);
            }
        }
        for (name, value) in attributes.drain(..) {
            // The library checks the form and the place of location hints. They are emptied rather than dropped where
            // possible, because a schema can require them.
            let value = match (name.uri.as_str(), name.local.as_str()) {
                (INSTANCE_NAMESPACE, "noNamespaceSchemaLocation") if depth > 1 => continue,
                (INSTANCE_NAMESPACE, "schemaLocation" | "noNamespaceSchemaLocation") => "",
                _ => &values[value],
            };
            runtime.validate_attribute(
                &name.local,
                &name.uri,
                &unwrapped_attribute(&name, value, element.schema_type, set),
            );
        }
        values.clear();
        runtime.validate_end_of_attributes_novalue();
    }

    fn characters(&mut self, text: &str) {
        self.end_start_tag();
        let Some(element) = self.open.last_mut() else { return self.send_text(text) };
        match element.base64 {
            Base64::Never => self.send_text(text),
            Base64::Always => text.split_ascii_whitespace().for_each(|line| self.runtime.validate_text(line)),
            Base64::Possibly if has_long_number(text, &mut element.digits) => {
                let name = element.name.clone();
                self.reject_number(&name);
            }
            Base64::Possibly => element.held_text.push_str(text),
        }
    }

    fn send_text(&mut self, text: &str) {
        if text.trim_ascii_start().is_empty() {
            if !text.is_empty() && !self.open.is_empty() {
                self.runtime.validate_whitespace(text);
            }
            return;
        }
        let Some(element) = self.open.last_mut() else { return self.reject_fragment() };
        match (element.content, element.schema_type) {
            // Any text is wrong here, but the library would take a no-break space for whitespace.
            (Some(ContentType::Empty | ContentType::ElementOnly), _) => self.runtime.validate_text("text"),
            (Some(ContentType::TextOnly), Some(own))
                if has_long_number(text, &mut element.digits) && may_be_number(own, self.set) =>
            {
                let name = element.name.clone();
                self.reject_number(&name);
            }
            _ => self.runtime.validate_text(text),
        }
    }

    fn reject_number(&mut self, name: &QName) {
        self.findings()
            .reject(Violation::LIMIT, format!("a value of '{}' has more than {DIGITS_MAX} digits", name.local));
        self.is_stopped = true;
    }

    fn close(&mut self) {
        self.end_start_tag();
        let element = self.open.pop().expect("events are balanced");
        if let Some(own) = element.schema_type.filter(|_| !element.held_text.is_empty()) {
            self.runtime.validate_text(&unwrapped(&element.held_text, own, self.set));
        }
        let (before, expected) = (self.findings().violations.len(), self.runtime.get_expected_elements());
        self.runtime.validate_end_element_novalue();
        if self.findings().violations.get(before).is_some_and(|found| found.reason.contains("model is incomplete")) {
            let names = self.alternatives(&expected, &element.name);
            self.findings().violations[before].reason =
                format!("Element '{}' is incomplete{names}", element.name.local);
        }
        if let Some(at) = element.misplaced {
            let names = self.alternatives(&self.runtime.get_expected_elements(), &element.name);
            self.findings().violations[at].reason =
                format!("Element '{}' is not allowed here{names}", element.name.local);
        }
        if let Some(outer) = element.outer_namespaces {
            self.namespaces = outer;
        }
        self.locate();
    }

    /// Lists the elements that may come next. A namespace is shown where it is all that differs from `found`.
    fn alternatives(&self, expected: &[ExpectedElement], found: &QName) -> String {
        let table = &self.set.name_table;
        let written = |each: &ExpectedElement| {
            let (local, uri) =
                (table.resolve_ref(each.local_name), each.namespace.map_or("", |id| table.resolve_ref(id)));
            if found.local == local && found.uri != uri {
                format!("'{local}' {}", in_namespace(uri))
            } else {
                format!("'{local}'")
            }
        };
        expectation(Vec::from_iter(expected.iter().map(written).collect::<BTreeSet<_>>()))
    }
}

/// `digits` carries over between the parts of a text.
fn has_long_number(text: &str, digits: &mut usize) -> bool {
    text.bytes().any(|byte| {
        *digits = if byte.is_ascii_digit() { *digits + 1 } else { 0 };
        *digits > DIGITS_MAX
    })
}

fn may_be_number(own: TypeKey, set: &SchemaSet) -> bool {
    let types = set.builtin_types();
    let is_base = |base| set.is_type_derived_from(own, TypeKey::Simple(base), DerivationSet::empty());
    ![types.string, types.hex_binary, types.base64_binary].into_iter().any(is_base)
}

fn is_built_in(type_name: &str, namespaces: &NamespaceContextSnapshot, set: &SchemaSet) -> bool {
    let bound = |(prefix, _)| namespaces.resolve_prefix(set.name_table.get(prefix)?);
    type_name.trim().split_once(':').map_or(namespaces.default_ns, bound) == set.name_table.get(SCHEMA_NAMESPACE)
}

impl EventSink for Run<'_> {
    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        if let Some(names) = unparsed_entities(&doctype.text) {
            self.runtime.set_unparsed_entities(names);
        }
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.guarded(|run| {
            run.end_start_tag();
            if run.open.is_empty() && run.elements > 0 {
                run.reject_fragment();
            } else if let Some(Err(error)) = run.budget.as_ref().map(|budget| budget.charge(ELEMENT_STEPS)) {
                run.findings().abort(error);
                run.is_stopped = true;
            }
            run.open.push(OpenElement {
                name: name.clone(),
                number: run.elements,
                outer_namespaces: None,
                misplaced: None,
                content: None,
                schema_type: None,
                digits: 0,
                base64: Base64::Never,
                held_text: String::new(),
            });
            run.is_in_tag = true;
        });
        self.elements += 1;
        Ok(())
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.guarded(|run| {
            let element = run.open.last_mut().expect("a namespace follows its element");
            element.outer_namespaces.get_or_insert_with(|| run.namespaces.clone());
            let uri = (!uri.is_empty()).then(|| run.set.name_table.add(uri));
            if prefix.is_empty() {
                run.namespaces.default_ns = uri;
            } else {
                let prefix = run.set.name_table.add(prefix);
                run.namespaces.bindings.retain(|(bound, _)| *bound != prefix);
                run.namespaces.bindings.extend(uri.map(|uri| (prefix, uri)));
            }
        });
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        self.guarded(|run| {
            if has_long_number(value, &mut 0) {
                return run.reject_number(name);
            }
            run.attributes.push((name.clone(), run.values.len()..run.values.len() + value.len()));
            run.values.push_str(value);
        });
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.guarded(Self::close);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.guarded(|run| run.characters(text));
        Ok(())
    }
}
