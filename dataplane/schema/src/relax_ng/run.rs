//! Validates the events of one document, and recovers from violations so that each mistake is reported once.

use super::grammar::{Grammar, NEXT_TEXTS, Value};
use super::table::{EMPTY, Id, Leaves, NOT_ALLOWED, Table, has};
use crate::checks::{IgnoredIds, MISSING_ID_ADVICE};
use crate::findings::{Finding, Findings, ONE_ROOT, expectation, step};
use crate::ids::Ids;
use crate::report::Violation;
use crate::text::{one_line, unparsed_entities};
use hashbrown::HashMap;
use phoenixmldb_xdm::error::quoted;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xdm::{AtomicType, Doctype, EventSink, QName, QueryBudget, SinkError, Str};
use std::collections::HashSet;
use std::mem::take;
use std::ops::Range;

/// An open element, or the document.
struct Frame {
    name: QName,
    /// In document order, and among the siblings of its name.
    number: usize,
    position: usize,
    state: Id,
    /// How many namespace declarations its ancestors have.
    outer_namespaces: usize,
    has_children: bool,
    /// Further violations of its content would mostly be consequences.
    is_reported: bool,
}

impl Frame {
    fn new(name: QName, state: Id) -> Self {
        Self { name, number: 0, position: 1, state, outer_namespaces: 0, has_children: false, is_reported: false }
    }
}

#[derive(Default)]
struct Siblings {
    parent: usize,
    count: usize,
}

pub(super) struct Run<'a> {
    grammar: &'a Grammar,
    table: &'a mut Table,
    budget: Option<&'a QueryBudget>,
    findings: &'a mut Findings,
    current: Frame,
    ancestors: Vec<Frame>,
    namespaces: Vec<(Str, Str)>,
    /// A start tag is held back until it is complete, because a value may use a prefix that is declared after it.
    is_in_tag: bool,
    attributes: Vec<(QName, Range<usize>)>,
    /// The values of these attributes, or the text since the last tag if a datatype has to check it.
    text: String,
    has_words: bool,
    /// By depth and name, the elements of the latest parent.
    siblings: HashMap<(usize, QName), Siblings>,
    ids: Ids,
    ignored: IgnoredIds,
    /// `None` if an external DTD may declare any.
    entities: Option<HashSet<String>>,
    elements: usize,
    /// The depth within an element that is not allowed.
    skipped_levels: usize,
    is_stopped: bool,
}

fn namespace_of(namespaces: &[(Str, Str)], prefix: &str) -> Option<Str> {
    let declared = namespaces.iter().rfind(|(own, _)| own == prefix).map(|(_, uri)| uri.clone());
    if prefix == "xml" { Some(XML_NAMESPACE.into()) } else { declared.filter(|uri| !uri.is_empty()) }
}

impl<'a> Run<'a> {
    pub(super) fn new(
        grammar: &'a Grammar,
        table: &'a mut Table,
        budget: Option<&'a QueryBudget>,
        ignored: IgnoredIds,
        findings: &'a mut Findings,
    ) -> Self {
        Self {
            grammar,
            table,
            budget,
            findings,
            current: Frame::new(QName::default(), grammar.start),
            ancestors: Vec::new(),
            namespaces: Vec::new(),
            is_in_tag: false,
            attributes: Vec::new(),
            text: String::new(),
            has_words: false,
            siblings: HashMap::new(),
            ids: Ids::default(),
            ignored,
            entities: Some(HashSet::new()),
            elements: 0,
            skipped_levels: 0,
            is_stopped: false,
        }
    }

    pub(super) fn finish(self) {
        self.findings.elements = self.elements;
        // An invalid part of the document may have the missing IDs.
        if self.findings.violations.is_empty() {
            self.ids.into_dangling().into_iter().for_each(|finding| self.findings.add(finding));
            if self.elements == 0 {
                self.findings.reject(Violation::FORMAT, ONE_ROOT);
            }
        }
    }

    fn is_active(&self) -> bool {
        !self.is_stopped && !self.findings.is_truncated && self.skipped_levels == 0
    }

    fn stop(&mut self, code: &str, reason: &str) {
        self.findings.reject(code, reason);
        self.is_stopped = true;
    }

    /// Enforces the limits after an event.
    fn account(&mut self) {
        if self.is_stopped {
            return;
        }
        if !self.table.is_exhausted() {
            if let Some(Err(error)) = self.budget.map(|budget| budget.charge(self.table.steps)) {
                self.findings.abort(error);
                self.is_stopped = true;
            }
            self.table.steps = 0;
            if self.table.is_crowded() {
                let frames = self.ancestors.iter_mut().chain([&mut self.current]);
                self.table.retain(&self.grammar.table, frames.map(|frame| &mut frame.state));
            }
        }
        if self.table.is_exhausted() || self.table.is_crowded() {
            self.stop(
                Violation::LIMIT,
                "validation did not finish: too many patterns match at once; make the schema less ambiguous",
            );
        }
    }

    /// `last_step` leads from the current element to the place.
    fn finding(&mut self, last_step: &str, code: &str, reason: String) -> Finding {
        let frames = self.ancestors.iter().chain([&self.current]).skip(1);
        let path = String::from_iter(frames.map(|frame| step(&frame.name.local, frame.position))) + last_step;
        self.table.steps += path.len() as u64;
        Finding { path: one_line(&path), element: Some(self.current.number), code: code.to_owned(), reason }
    }

    fn report(&mut self, last_step: &str, code: &str, reason: String) {
        let finding = self.finding(last_step, code, reason);
        self.add(finding);
    }

    fn add(&mut self, finding: Finding) {
        if !self.is_stopped && !self.table.is_exhausted() {
            self.findings.add(finding);
        }
    }

    /// What the current element expects next. `None` if its content has been reported before.
    fn expected_content(&mut self, found: Option<&QName>) -> Option<String> {
        if std::mem::replace(&mut self.current.is_reported, true) {
            return None;
        }
        let Frame { state, name, .. } = &self.current;
        let mut alternatives = self.grammar.alternatives(self.table, *state, Leaves::Next(has::CONTENT), found);
        alternatives.extend(self.table.is_nullable(*state).then(|| format!("the end of '{}'", name.local)));
        Some(expectation(alternatives))
    }

    fn open(&mut self, name: &QName) {
        if self.ancestors.is_empty() && self.current.has_children {
            return self.stop(Violation::FORMAT, ONE_ROOT);
        }
        self.end_start_tag();
        self.current.has_children = true;
        self.end_text();
        let parent = self.current.number;
        let siblings = self.siblings.entry((self.ancestors.len(), name.clone())).or_default();
        let position = if siblings.parent == parent { siblings.count + 1 } else { 1 };
        *siblings = Siblings { parent, count: position };
        let state = self.grammar.enter(self.table, self.current.state, name);
        if state == NOT_ALLOWED {
            self.skipped_levels = 1;
            // Mixed content has no order that an earlier mistake could have upset.
            self.current.is_reported &= !self.table.has(self.current.state, has::TEXT);
            if let Some(expected) = self.expected_content(Some(name)) {
                let reason = format!("Element '{}' is not allowed here{expected}", name.local);
                let finding = self.finding(&step(&name.local, position), "unexpected-element", reason);
                self.add(Finding { element: Some(self.elements), ..finding });
            }
            return;
        }
        let frame = Frame {
            number: self.elements,
            position,
            outer_namespaces: self.namespaces.len(),
            ..Frame::new(name.clone(), state)
        };
        self.ancestors.push(std::mem::replace(&mut self.current, frame));
        self.is_in_tag = true;
    }

    fn end_start_tag(&mut self) {
        if !take(&mut self.is_in_tag) {
            return;
        }
        let mut attributes = take(&mut self.attributes);
        let values = take(&mut self.text);
        for (name, value) in attributes.drain(..) {
            if self.is_active() {
                self.check_attribute(&name, &values[value]);
                self.account();
            }
        }
        self.attributes = attributes;
        self.text = values;
        self.text.clear();
        let before = self.current.state;
        self.current.state = self.table.end_attributes(before, NOT_ALLOWED);
        if self.current.state == NOT_ALLOWED {
            let expected = expectation(self.grammar.alternatives(self.table, before, Leaves::Required, None));
            self.report(
                "",
                "missing-attribute",
                format!("Element '{}' lacks an attribute{expected}", self.current.name.local),
            );
            self.current.state = self.table.end_attributes(before, EMPTY);
        }
    }

    fn check_attribute(&mut self, name: &QName, text: &str) {
        let grammar = self.grammar;
        let state = self.current.state;
        let own_step = || format!("/@{}", name.local);
        let named = grammar.attributes_named(self.table, state, name);
        if named == NOT_ALLOWED {
            let expected =
                expectation(grammar.alternatives(self.table, state, Leaves::All(has::ATTRIBUTE), Some(name)));
            return self.report(
                &own_step(),
                "unexpected-attribute",
                format!("Attribute '{}' is not allowed here{expected}", name.lexical()),
            );
        }
        let value = Value { text, prefixes: &|prefix| namespace_of(&self.namespaces, prefix) };
        let matched = grammar.attributes_accepting(self.table, named, value);
        self.current.state = self.table.derive(state, if matched == NOT_ALLOWED { named } else { matched });
        let is_of_type =
            |wanted| self.table.members(&matched).iter().all(|leaf| grammar.type_of(*leaf) == Some(wanted));
        if matched == NOT_ALLOWED {
            let values = self.table.each(named, |_, leaf| grammar.value_of(leaf));
            let expected = expectation(grammar.alternatives(self.table, values, NEXT_TEXTS, None));
            self.report(&own_step(), "invalid-value", format!("The value {} is invalid{expected}", quoted(text)));
        } else if is_of_type(AtomicType::Entity) {
            if self
                .entities
                .as_ref()
                .is_some_and(|declared| text.split_ascii_whitespace().any(|name| !declared.contains(name)))
            {
                self.report(
                    &own_step(),
                    "invalid-value",
                    format!("The value {} is invalid; expected a declared unparsed entity", quoted(text)),
                );
            }
        } else if is_of_type(AtomicType::IdRef) && !self.ignored.missing {
            for id in text.split_ascii_whitespace() {
                if !self.ids.is_known(id) && !self.table.is_exhausted() && self.is_active() {
                    let finding = self.finding(
                        &own_step(),
                        "missing-id",
                        format!("No element has the ID {}{MISSING_ID_ADVICE}", quoted(id)),
                    );
                    self.ids.expect(id, finding);
                    self.account();
                }
            }
        } else if is_of_type(AtomicType::Id) && !self.ids.define(text.trim_ascii()) && !self.ignored.duplicates {
            self.report(&own_step(), "duplicate-id", format!("An earlier element has the ID {}", quoted(text)));
        }
    }

    fn end_text(&mut self) {
        let before = self.current.state;
        let has_words = take(&mut self.has_words);
        // Whitespace is insignificant, but may also be the whole value of an element.
        if has_words || !self.current.has_children && self.table.has(before, has::VALUE) {
            let value = Value { text: &self.text, prefixes: &|prefix| namespace_of(&self.namespaces, prefix) };
            let after = self.grammar.after_text(self.table, before, value);
            if !has_words {
                self.current.state = self.table.choice(&[before, after]);
            } else if after != NOT_ALLOWED {
                self.current.state = after;
            } else if let Some(expected) = self.expected_content(None) {
                match self.table.has(before, has::VALUE) {
                    true => self.report(
                        "",
                        "invalid-value",
                        format!("The value {} is invalid{expected}", quoted(&self.text)),
                    ),
                    false => self.report("", "unexpected-text", format!("Text is not allowed here{expected}")),
                }
            }
        }
        self.text.clear();
    }

    fn close(&mut self) {
        self.end_start_tag();
        self.end_text();
        if !self.table.is_nullable(self.current.state)
            && let Some(expected) = self.expected_content(None)
        {
            self.report(
                "",
                "incomplete-element",
                format!("Element '{}' is incomplete{expected}", self.current.name.local),
            );
        }
        let matched = self.table.ended(self.current.state);
        self.namespaces.truncate(self.current.outer_namespaces);
        self.current = self.ancestors.pop().expect("events are balanced");
        self.current.state = self.table.derive(self.current.state, matched);
    }
}

impl EventSink for Run<'_> {
    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        self.entities = unparsed_entities(&doctype.text);
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        if self.is_active() {
            self.open(name);
            self.account();
        } else {
            self.skipped_levels += 1;
        }
        self.elements += 1;
        Ok(())
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        if self.is_active() {
            self.namespaces.push((prefix.into(), uri.into()));
        }
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.is_active() {
            self.attributes.push((name.clone(), self.text.len()..self.text.len() + value.len()));
            self.text.push_str(value);
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        if self.is_active() {
            self.close();
            self.account();
        } else {
            self.skipped_levels = self.skipped_levels.saturating_sub(1);
        }
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if self.is_active() {
            self.end_start_tag();
            self.has_words = self.has_words || !text.trim_ascii_start().is_empty();
            if self.has_words && self.ancestors.is_empty() {
                self.stop(Violation::FORMAT, ONE_ROOT);
            } else if self.table.has(self.current.state, has::VALUE) {
                self.text.push_str(text);
            }
        }
        Ok(())
    }
}
