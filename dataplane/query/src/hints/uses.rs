//! Checks whether the values on some paths suit what a query does with them.

use crate::hints::finding::{Finding, Kind};
use crate::hints::outline::Nodes;
use phoenixmldb_protocol::uris::document_uri;
use phoenixmldb_xquery::syntax::ast::Span;
use phoenixmldb_xquery::syntax::string_literal;

/// An expression that yields stored nodes.
pub(super) struct Operand<'a> {
    pub(super) nodes: Nodes<'a>,
    pub(super) span: Span,
    /// As the query has it, or only the name if that is long.
    pub(super) text: String,
}

impl Operand<'_> {
    fn finding(&self, kind: Kind, message: String, help: String) -> Finding {
        Finding::new(kind, self.span, message, help)
    }

    /// The expression with `/step` where it selects the parts: before a position, which is meant for them.
    fn with_step(&self, step: &str) -> String {
        let is_position = |inside: &str| inside == "last()" || inside.trim().parse::<u64>().is_ok();
        let position = self.text.strip_suffix(']').and_then(|text| text.rsplit_once('['));
        match position {
            Some((base, inside)) if is_position(inside) => format!("{base}/{step}[{inside}]"),
            // As in `tags[. = "a"]` and `tags/string()`, where the step belongs to the enclosing path.
            _ if self.text == "." || self.text.ends_with("()") => {
                format!("{0}/{step} instead of {0}", self.nodes.name())
            }
            _ => format!("{}/{step}", self.text),
        }
    }

    /// As the argument of `count`. Over many documents, that counts those that have the member, which may be intended.
    pub(super) fn counted(&self) -> Option<Finding> {
        let nodes = &self.nodes;
        let arrays = nodes.sum(|counts| counts.arrays);
        let is_one_array = arrays > 0 && arrays == nodes.sum(|counts| counts.all) && !nodes.is_several;
        (is_one_array && !nodes.is_filtered && !nodes.is_atomized).then(|| {
            let message = format!("{} is a JSON array in {}, and counts as one item", nodes.name(), nodes.source);
            self.finding(Kind::JsonCounted, message, format!("write count({}) for its length", self.with_step("_")))
        })
    }

    /// `remedy` gives the expression that sorts by the results of a function.
    pub(super) fn as_sort_key(&self, remedy: impl Fn(&str) -> String) -> Option<Finding> {
        let nodes = &self.nodes;
        let values = nodes.sum(|counts| counts.all - counts.empty);
        // A few values such as "n/a" do not make a path textual.
        let is_numeric = nodes.sum(|counts| counts.numbers) * 10 >= values * 9;
        let is_xml = nodes.iter().all(|path| !path.is_json);
        let are_times = nodes.sum(|counts| counts.times) == values;
        let (what, function) = if is_xml && is_numeric && nodes.iter().any(|path| path.sorts_differently) {
            ("numbers, but is sorted as text, so 10 precedes 9", "number")
        } else if nodes.iter().all(|path| path.is_json && path.has_numeric_strings) {
            ("numbers in JSON strings, which are sorted as text, so \"10\" precedes \"9\"", "number")
        } else if are_times && nodes.iter().any(|path| path.has_mixed_offsets) {
            ("times with different offsets, but is sorted as text", "xs:dateTime")
        } else {
            return None;
        };
        let message = format!("{} contains {what}", nodes.name());
        Some(self.finding(Kind::StringOrder, message, format!("write {}", remedy(function))))
    }

    pub(super) fn as_number(&self, is_aggregated: bool) -> Option<Finding> {
        let nodes = &self.nodes;
        let all = nodes.sum(|counts| counts.all);
        let others = all - nodes.sum(|counts| counts.numbers);
        // The outline does not say what the items of an array are.
        if nodes.sum(|counts| counts.arrays) > 0
            || others == 0
            || others == all && nodes.sum(|counts| counts.empty) == 0
        {
            return None;
        }
        let is_unfit = |index: &&usize| {
            let counts = nodes.outline.paths[**index].counts;
            counts.numbers < counts.all
        };
        let steps = nodes.outline.steps(&[], *nodes.paths.iter().find(is_unfit)?);
        let uri = string_literal(&document_uri(&nodes.source.container, &nodes.source.prefix));
        let function = if nodes.source.is_document() { "doc" } else { "collection" };
        // The documents decide the namespaces, whatever defaults their container has.
        let example = format!(
            "declare default element namespace \"\"; \
             head({function}({uri})[{steps}[not(. castable as xs:double)]]) ! document-uri(.)"
        );
        let what = if others == nodes.sum(|counts| counts.empty) { "empty" } else { "not a number" };
        let message = format!("{} is {what} in {others} of {all} places", nodes.name());
        let help = if is_aggregated {
            format!("to skip those, write {}[. castable as xs:double]", self.text)
        } else {
            format!("write number({}), which is NaN for those", self.text)
        };
        Some(self.finding(Kind::NotNumeric(example), message, help))
    }
}
