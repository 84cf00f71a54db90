//! Validates the events of one document. The content of an element is reported once, because further violations would mostly be
//! consequences of the first.

use super::model::{Automaton, Content, StateId};
use super::{AttributeType, Dtd, ElementType};
use crate::checks::{IgnoredIds, MISSING_ID_ADVICE};
use crate::findings::{Finding, Findings, ONE_ROOT, expectation, step};
use crate::ids::Ids;
use crate::report::Violation;
use crate::text::one_line;
use hashbrown::{HashMap, HashSet};
use phoenixmldb_xdm::error::quoted;
use phoenixmldb_xdm::external_subset::Presence;
use phoenixmldb_xdm::names::{is_name_char, is_name_start};
use phoenixmldb_xdm::{Doctype, EventSink, QName, QueryBudget, SinkError, Str};
use std::collections::BTreeSet;
use std::mem::take;

/// An element whose end tag has not come yet.
struct Frame<'a> {
    name: QName,
    declared: &'a ElementType,
    content: &'a Content,
    states: Vec<StateId>,
    /// In document order, and among the siblings of its name.
    number: usize,
    position: usize,
    /// How many children of each type it has so far.
    children: HashMap<u32, usize>,
    is_reported: bool,
}

pub(super) struct Run<'a> {
    dtd: &'a Dtd,
    budget: Option<&'a QueryBudget>,
    ignored: IgnoredIds,
    findings: &'a mut Findings,
    open: Vec<Frame<'a>>,
    is_in_tag: bool,
    /// The declared attributes of the current start tag.
    present: HashSet<&'a Str>,
    /// The prefixes that it binds although the DTD does not allow that, and those that its names use.
    undeclared_prefixes: BTreeSet<Str>,
    used_prefixes: Vec<Str>,
    ids: Ids,
    /// The unparsed entities of the internal subset.
    own_entities: std::collections::HashSet<String>,
    elements: usize,
    /// The depth within an element that is not declared.
    skipped_levels: usize,
    is_stopped: bool,
}

fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c == ':' || is_name_char(c))
}

fn is_name(text: &str) -> bool {
    is_token(text) && text.starts_with(|c| c == ':' || is_name_start(c))
}

fn written(name: &QName) -> Str {
    if name.prefix.is_empty() { name.local.clone() } else { name.lexical().into() }
}

/// Quoted and sorted, with those first that begin most like `found`.
fn alternatives<'n>(names: impl Iterator<Item = &'n Str>, found: &str) -> Vec<String> {
    let shared = |name: &str| found.bytes().zip(name.bytes()).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    let sorted = BTreeSet::from_iter(names.map(|name| (usize::MAX - shared(name), name)));
    sorted.into_iter().map(|(_, name)| format!("'{name}'")).collect()
}

impl<'a> Run<'a> {
    pub(super) fn new(
        dtd: &'a Dtd,
        budget: Option<&'a QueryBudget>,
        ignored: IgnoredIds,
        findings: &'a mut Findings,
    ) -> Self {
        Self {
            dtd,
            budget,
            ignored,
            findings,
            open: Vec::new(),
            is_in_tag: false,
            present: HashSet::new(),
            undeclared_prefixes: BTreeSet::new(),
            used_prefixes: Vec::new(),
            ids: Ids::default(),
            own_entities: std::collections::HashSet::new(),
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

    fn reject_fragment(&mut self) {
        self.findings.reject(Violation::FORMAT, ONE_ROOT);
        self.is_stopped = true;
    }

    fn charge(&mut self, steps: u64) {
        if let Some(Err(error)) = self.budget.filter(|_| !self.is_stopped).map(|budget| budget.charge(steps)) {
            self.findings.abort(error);
            self.is_stopped = true;
        }
    }

    /// `last_step` leads from the current element to the place.
    fn finding(&mut self, last_step: &str, code: &str, reason: String) -> Finding {
        let path = String::from_iter(self.open.iter().map(|frame| step(&frame.name.local, frame.position))) + last_step;
        self.charge(path.len() as u64);
        Finding {
            path: one_line(&path),
            element: self.open.last().map(|frame| frame.number),
            code: code.to_owned(),
            reason,
        }
    }

    fn report(&mut self, last_step: &str, code: &str, reason: String) {
        let finding = self.finding(last_step, code, reason);
        self.findings.add(finding);
    }

    /// What the current element expects next. `None` if its content has been reported before.
    fn expected_content(&mut self, found: &str) -> Option<String> {
        let names = &self.dtd.vocabulary.names;
        let Some(frame) = self.open.last_mut() else { return Some(String::new()) };
        // Mixed content has no order that an earlier mistake could have upset.
        if std::mem::replace(&mut frame.is_reported, true) && !matches!(frame.content, Content::Mixed(_) | Content::Any)
        {
            return None;
        }
        let (children, may_end) = match frame.content {
            Content::Any => return Some(String::new()),
            Content::Empty => (Vec::new(), true),
            Content::Mixed(children) => (children.to_vec(), true),
            Content::Elements(model) => (model.expected(&frame.states).collect(), Automaton::may_end(&frame.states)),
        };
        let mut all = alternatives(children.iter().map(|child| &names[*child as usize]), found);
        all.extend(matches!(frame.content, Content::Mixed(_)).then(|| "text".to_owned()));
        all.extend(may_end.then(|| format!("the end of '{}'", written(&frame.name))));
        Some(expectation(all))
    }

    /// Moves the current element past a child. Returns whether that is allowed, and its position.
    fn admit(&mut self, child: u32) -> (bool, usize) {
        let Some(parent) = self.open.last_mut() else { return (true, 1) };
        let count = parent.children.entry(child).or_default();
        *count += 1;
        let position = *count;
        let is_allowed = match parent.content {
            Content::Empty => false,
            Content::Any => true,
            Content::Mixed(children) => children.binary_search(&child).is_ok(),
            Content::Elements(model) => {
                let states = model.after(&parent.states, child);
                let is_allowed = !states.is_empty();
                if is_allowed {
                    parent.states = states;
                }
                self.charge(model.steps());
                is_allowed
            }
        };
        (is_allowed, position)
    }

    fn open(&mut self, name: &QName) {
        if self.open.is_empty() && self.elements > 0 {
            return self.reject_fragment();
        }
        self.end_start_tag();
        self.charge(1);
        let vocabulary = &self.dtd.vocabulary;
        let own = written(name);
        let known = vocabulary.numbers.get(&own).and_then(|number| {
            let declared = &vocabulary.types[*number as usize];
            Some((*number, declared, declared.content.as_ref()?))
        });
        let (is_allowed, position) = known.map_or((false, 1), |(number, ..)| self.admit(number));
        if !is_allowed && let Some(expected) = self.expected_content(&own) {
            let verdict = if known.is_some() { "is not allowed here" } else { "is not declared" };
            let reason = format!("Element '{own}' {verdict}{expected}");
            let finding = self.finding(&step(&name.local, position), "unexpected-element", reason);
            self.findings.add(Finding { element: Some(self.elements), ..finding });
        }
        let Some((_, declared, content)) = known else {
            self.skipped_levels = 1;
            return;
        };
        self.open.push(Frame {
            name: name.clone(),
            declared,
            content,
            states: if let Content::Elements(model) = content { model.initial.clone() } else { Vec::new() },
            number: self.elements,
            position,
            children: HashMap::new(),
            is_reported: false,
        });
        self.is_in_tag = true;
        self.used_prefixes.push(name.prefix.clone());
    }

    fn end_start_tag(&mut self) {
        let Some(frame) = self.open.last().filter(|_| take(&mut self.is_in_tag)) else { return };
        let declared = frame.declared;
        if let Some(missing) = declared.required.iter().find(|name| !self.present.contains(name)) {
            let reason = format!("Element '{}' lacks an attribute; expected '{missing}'", written(&frame.name));
            self.report("", "missing-attribute", reason);
        }
        self.present.clear();
        // Where the DTD or an update has supplied a binding, the data model declares it on the elements that need it.
        for prefix in self.used_prefixes.drain(..) {
            self.undeclared_prefixes.remove(&prefix);
        }
        for prefix in take(&mut self.undeclared_prefixes) {
            self.report_undeclared(declared, &format!("xmlns:{prefix}"));
        }
    }

    fn report_undeclared(&mut self, declared: &ElementType, name: &str) {
        if self.is_active() {
            let expected = expectation(alternatives(declared.attributes.keys(), name));
            let reason = format!("Attribute '{name}' is not allowed here{expected}");
            self.report(&format!("/@{name}"), "unexpected-attribute", reason);
        }
    }

    fn check_attribute(&mut self, name: &str, value: &str) {
        let Some(declared) = self.open.last().map(|frame| frame.declared) else { return };
        self.charge(1);
        let Some((name, attribute)) = declared.attributes.get_key_value(name) else {
            return match name.strip_prefix("xmlns:") {
                Some(prefix) => drop(self.undeclared_prefixes.insert(prefix.into())),
                None => self.report_undeclared(declared, name),
            };
        };
        self.present.insert(name);
        let own_step = || format!("/@{name}");
        if let Some(expected) = self.objection(&attribute.kind, &attribute.presence, value) {
            return self.report(
                &own_step(),
                "invalid-value",
                format!("The value {} is invalid{expected}", quoted(value)),
            );
        }
        match attribute.kind {
            AttributeType::Id if !self.ids.define(value.trim_ascii()) && !self.ignored.duplicates => {
                self.report(&own_step(), "duplicate-id", format!("An earlier element has the ID {}", quoted(value)));
            }
            AttributeType::IdRef | AttributeType::IdRefs if !self.ignored.missing => {
                for id in value.split_ascii_whitespace() {
                    if !self.ids.is_known(id) && self.is_active() {
                        let reason = format!("No element has the ID {}{MISSING_ID_ADVICE}", quoted(id));
                        let finding = self.finding(&own_step(), "missing-id", reason);
                        self.ids.expect(id, finding);
                    }
                }
            }
            _ => {}
        }
    }

    /// What was expected instead of a value. `None` if it is valid.
    fn objection(&self, kind: &AttributeType, presence: &Presence, value: &str) -> Option<String> {
        let one = value.trim_ascii();
        let all = |holds: &dyn Fn(&str) -> bool| !one.is_empty() && value.split_ascii_whitespace().all(holds);
        let is_entity = |name: &str| self.dtd.subset.has_unparsed_entity(name) || self.own_entities.contains(name);
        if let Presence::Fixed(fixed) = presence {
            let has_same_tokens = || fixed.split_ascii_whitespace().eq(value.split_ascii_whitespace());
            if fixed != value && (matches!(kind, AttributeType::Text) || !has_same_tokens()) {
                return Some(expectation(vec![quoted(fixed)]));
            }
        }
        let (is_valid, expected) = match kind {
            AttributeType::Text => return None,
            AttributeType::Id | AttributeType::IdRef => (is_name(one), "an XML name"),
            AttributeType::IdRefs => (all(&is_name), "a list of XML names"),
            AttributeType::Entity => (is_entity(one), "a declared unparsed entity"),
            AttributeType::Entities => (all(&is_entity), "a list of declared unparsed entities"),
            AttributeType::Token => (is_token(one), "a name token"),
            AttributeType::Tokens => (all(&is_token), "a list of name tokens"),
            AttributeType::OneOf(values) => {
                let found = values.binary_search_by(|known| known.as_str().cmp(one));
                return found.is_err().then(|| expectation(alternatives(values.iter(), one)));
            }
        };
        (!is_valid).then(|| expectation(vec![expected.to_owned()]))
    }

    /// Checks text, a comment or a processing instruction. An empty element must have none of them.
    fn check_content(&mut self, what: &str, has_words: bool) {
        if !self.is_active() {
            return;
        }
        self.end_start_tag();
        let is_allowed = match self.open.last().map(|frame| frame.content) {
            None if has_words => return self.reject_fragment(),
            None | Some(Content::Any | Content::Mixed(_)) => true,
            Some(Content::Elements(_)) => !has_words,
            Some(Content::Empty) => false,
        };
        if !is_allowed && let Some(expected) = self.expected_content("") {
            self.report("", "unexpected-text", format!("{what} is not allowed here{expected}"));
        }
    }

    fn close(&mut self) {
        self.end_start_tag();
        let Some(frame) = self.open.last() else { return };
        if matches!(frame.content, Content::Elements(_)) && !Automaton::may_end(&frame.states) {
            let name = written(&frame.name);
            if let Some(expected) = self.expected_content("") {
                self.report("", "incomplete-element", format!("Element '{name}' is incomplete{expected}"));
            }
        }
        self.open.pop();
    }
}

impl EventSink for Run<'_> {
    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        self.own_entities = crate::text::declared_unparsed_entities(&doctype.text);
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        if self.is_active() {
            self.open(name);
        } else {
            self.skipped_levels += 1;
        }
        self.elements += 1;
        Ok(())
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        if self.is_active() {
            self.check_attribute(&if prefix.is_empty() { "xmlns".to_owned() } else { format!("xmlns:{prefix}") }, uri);
        }
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.is_active() {
            self.used_prefixes.push(name.prefix.clone());
            self.check_attribute(&written(name), value);
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        if self.is_active() {
            self.close();
        } else {
            self.skipped_levels = self.skipped_levels.saturating_sub(1);
        }
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if !text.is_empty() {
            self.check_content("Text", !text.trim_ascii_start().is_empty());
        }
        Ok(())
    }

    fn comment(&mut self, _: &str) -> Result<(), SinkError> {
        self.check_content("A comment", false);
        Ok(())
    }

    fn processing_instruction(&mut self, _: &str, _: &str) -> Result<(), SinkError> {
        self.check_content("A processing instruction", false);
        Ok(())
    }
}
