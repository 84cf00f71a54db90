//! Explains a name that matches nothing.

use crate::hints::finding::{Finding, Kind};
use crate::hints::outline::{DOCUMENT, Nodes, Path};
use crate::limits::HINTED_NAMES_MAX;
use phoenixmldb_xquery::syntax::ast::Span;
use phoenixmldb_xquery::syntax::string_literal;
use std::collections::BTreeSet;

pub(super) struct Absent<'a> {
    pub(super) context: &'a Nodes<'a>,
    /// The elements and attributes that the step has looked at.
    pub(super) candidates: &'a [usize],
    pub(super) local: &'a str,
    /// `None` for any namespace.
    pub(super) uri: Option<&'a str>,
    pub(super) has_prefix: bool,
    pub(super) is_attribute: bool,
    /// The query asks whether there is such a node, so only a near miss is worth a hint.
    pub(super) is_optional: bool,
    pub(super) span: Span,
}

/// A name without case and separators, among which are the escapes of JSON keys.
fn letters(name: &str) -> String {
    name.replace("_x0020_", "").chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// The name that `typed` is most likely a misspelling of.
pub(super) fn nearest<T>(typed: &str, known: impl Iterator<Item = T>, name: impl Fn(&T) -> &str) -> Option<T> {
    let typed = letters(typed);
    let length = typed.chars().count();
    let edits_max = match length {
        0..=2 => 0,
        3..=7 => 1,
        _ => 2,
    };
    let near = known.filter_map(|known| {
        let letters = letters(name(&known));
        let may_be_near = !letters.is_empty() && letters.chars().count().abs_diff(length) <= edits_max;
        let edits = may_be_near.then(|| strsim::osa_distance(&typed, &letters))?;
        (edits <= edits_max).then_some((edits, known))
    });
    near.min_by_key(|(edits, _)| *edits).map(|(_, known)| known)
}

impl Absent<'_> {
    fn path(&self, index: usize) -> &Path {
        &self.context.outline.paths[index]
    }

    fn written(&self) -> String {
        format!("{}{}", if self.is_attribute { "@" } else { "" }, self.local)
    }

    /// The name of a candidate, as the query has to write it.
    fn spelled(&self, index: usize) -> String {
        let Path { local, uri, is_attribute, .. } = self.path(index);
        let is_implied = uri.is_empty() || !self.has_prefix && self.uri.is_none_or(|tested| tested == uri);
        format!("{}{}{local}", if *is_attribute { "@" } else { "" }, if is_implied { "" } else { "*:" })
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let message = format!("{} matches nothing in {}", self.written(), self.context.source);
        let same_name = |index: &&usize| self.path(**index).local == self.local;
        let mut namesakes = self.candidates.iter().filter(same_name);
        if let Some(index) = namesakes.find(|index| self.path(**index).is_attribute == self.is_attribute) {
            return Some(self.in_other_namespace(*index, &message));
        }
        if let Some(help) = self.literal() {
            return Some(Finding::new(Kind::NoMatch { is_routine: false }, self.span, message, help));
        }
        let suggestion = if self.is_optional { Some(self.misspelled()?) } else { self.suggestion() };
        let kind = Kind::NoMatch { is_routine: suggestion.is_none() && self.context.source.is_document() };
        let help = suggestion.map_or_else(|| self.alternatives(), |path| format!("did you mean {path}?"));
        Some(Finding::new(kind, self.span, message, help))
    }

    /// In XQuery, the literals of JSON are names of elements.
    fn literal(&self) -> Option<String> {
        match self.local {
            _ if self.is_attribute || self.has_prefix => None,
            "true" | "false" => Some(format!("write {}() for the Boolean value", self.local)),
            "null" => Some("write () for no value, and MEMBER/@type = \"null\" to test for a JSON null".to_owned()),
            _ => None,
        }
    }

    fn in_other_namespace(&self, index: usize, message: &str) -> Finding {
        let Path { local, uri, .. } = self.path(index);
        let axis = if self.is_attribute { "@" } else { "" };
        let wildcard = format!("write {axis}*:{local}");
        if uri.is_empty() {
            let message = format!("{message}, where it is in no namespace");
            return Finding::new(Kind::Namespace(String::new()), self.span, message, wildcard);
        }
        // A default namespace would also apply to the steps before this one.
        let mut ancestors = std::iter::successors(Some(index), |index| Some(self.path(*index).parent))
            .take_while(|index| *index != DOCUMENT);
        let suits_default = !self.has_prefix && !self.is_attribute && ancestors.all(|it| self.path(it).uri == *uri);
        let literal = string_literal(uri);
        let help = if suits_default {
            format!("{wildcard}, or begin the query with: declare default element namespace {literal};")
        } else {
            format!("{wildcard}, or write {axis}ns:{local} and begin the query with: declare namespace ns = {literal};")
        };
        let kind = Kind::Namespace(if suits_default { uri.clone() } else { String::new() });
        Finding::new(kind, self.span, format!("{message}, where it is in the namespace {uri}"), help)
    }

    fn suggestion(&self) -> Option<String> {
        let other_kind = self.candidates.iter().find(|index| self.path(**index).local == self.local);
        other_kind.map(|index| self.spelled(*index)).or_else(|| self.deeper()).or_else(|| self.misspelled())
    }

    /// Finds a name further down, also if it is written with dots, as other databases write paths.
    fn deeper(&self) -> Option<String> {
        let Nodes { outline, paths, .. } = self.context;
        let below = outline.descendants(paths)?;
        let named = |local: &str| below.iter().copied().find(|index| self.path(*index).local == local);
        if let Some(index) = named(self.local) {
            return Some(outline.steps(paths, index));
        }
        let (_, last) = self.local.rsplit_once('.')?;
        let slashed = self.local.replace('.', "/");
        let ends = below.iter().filter(|index| self.path(**index).local == last && !self.path(**index).is_by_name);
        ends.take(HINTED_NAMES_MAX * HINTED_NAMES_MAX).find_map(|index| {
            let has_path = outline.steps(&[], *index).replace("/_/", "/").ends_with(&slashed);
            let top = std::iter::successors(Some(*index), |index| Some(self.path(*index).parent))
                .take_while(|index| *index != DOCUMENT)
                .filter(|index| slashed.split('/').next() == Some(self.path(*index).local.as_str()))
                .last()?;
            has_path.then(|| outline.steps(&[self.path(top).parent], *index))
        })
    }

    fn misspelled(&self) -> Option<String> {
        let others = self.candidates.iter().map(|index| (*index, self.path(*index).local.as_str()));
        let others = others.filter(|(_, local)| *local != self.local);
        nearest(self.local, others, |(_, local)| local).map(|(index, _)| self.spelled(index))
    }

    fn alternatives(&self) -> String {
        let names = BTreeSet::from_iter(self.candidates.iter().map(|index| self.spelled(*index)));
        if names.is_empty() {
            return format!("{} has only a value, and no children", self.context.name());
        }
        let more = names.len().saturating_sub(HINTED_NAMES_MAX);
        let listed = Vec::from_iter(names.into_iter().take(HINTED_NAMES_MAX)).join(", ");
        format!("the names here are {listed}{}", if more > 0 { format!(" and {more} more") } else { String::new() })
    }
}
