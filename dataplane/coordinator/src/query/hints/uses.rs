//! Checks whether the values on some paths suit what a query does with them.

use crate::query::hints::finding::{Finding, Kind};
use crate::query::hints::outline::{Nodes, Path};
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Array,
    Object,
}

impl Operand<'_> {
    fn finding(&self, kind: Kind, message: String, help: String) -> Finding {
        Finding::new(kind, self.span, message, help)
    }

    /// Whether some of the nodes are scalars, and others are not.
    pub(super) fn is_mixed(&self) -> bool {
        self.nodes.sum(|counts| counts.arrays + counts.objects) < self.nodes.sum(|counts| counts.all)
    }

    /// What the nodes are, with a sentence that says so; `None` if the query may well select only scalars.
    fn shape(&self) -> Option<(Shape, String)> {
        let nodes = &self.nodes;
        let all = nodes.sum(|counts| counts.all);
        let arrays = nodes.sum(|counts| counts.arrays);
        let objects = nodes.sum(|counts| counts.objects);
        let may_avoid_them =
            self.is_mixed() && (nodes.is_filtered || !nodes.is_named || arrays == 0 && objects * 2 <= all);
        if nodes.is_atomized || arrays + objects == 0 || may_avoid_them {
            return None;
        }
        let (shape, noun, count) =
            if arrays > 0 { (Shape::Array, "array", arrays) } else { (Shape::Object, "object", objects) };
        let share = if count < all { format!("{count} of {all} places in ") } else { String::new() };
        Some((shape, format!("{} is a JSON {noun} in {share}{}", nodes.name(), nodes.source)))
    }

    /// Whether the text of a node can consist of several values. With one, a query gets what it expects.
    fn joins_values(&self, path: &Path) -> bool {
        let paths = &self.nodes.outline.paths;
        match path.children[..] {
            [] => false,
            [only] => paths[only].repeats || self.joins_values(&paths[only]),
            _ => true,
        }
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

    /// `is_searched`: the query looks for a part of the text, which is a reasonable way to search an object.
    pub(super) fn as_text(&self, is_searched: bool) -> Option<Finding> {
        let (shape, fact) = self.shape()?;
        let joined = self.nodes.iter().find(|path| self.joins_values(path))?;
        let (parts, help) = match shape {
            Shape::Array if self.is_mixed() => {
                ("items", format!("write {} for the items and the single values", self.with_step("(_, .[not(_)])")))
            }
            Shape::Array => ("items", format!("write {} for the items", self.with_step("_"))),
            Shape::Object if is_searched => return None,
            Shape::Object => {
                let member = &self.nodes.outline.paths[joined.children[0]].local;
                ("members", format!("select one member, such as {member}, or write {} for all", self.with_step("*")))
            }
        };
        Some(self.finding(Kind::JsonAsText, format!("{fact}, so its {parts} are joined into one string"), help))
    }

    /// As the argument of `count`. Over many documents, that counts those that have the member, which may be intended.
    pub(super) fn counted(&self) -> Option<Finding> {
        let (shape, fact) =
            self.shape().filter(|_| !self.nodes.is_several && !self.is_mixed() && !self.nodes.is_filtered)?;
        let help = format!("write count({}) for its length", self.with_step("_"));
        (shape == Shape::Array)
            .then(|| self.finding(Kind::JsonCounted, format!("{fact}, and counts as one item"), help))
    }

    /// As the target of `replace value of node`.
    pub(super) fn overwritten(&self, is_value_structured: bool) -> Option<Finding> {
        let message = match self.shape() {
            Some((_, fact)) => format!("{fact}, and replace value of node turns it into a string"),
            None if is_value_structured && self.nodes.iter().all(|path| path.is_json) => {
                "replace value of node stores an array or an object as a string".to_owned()
            }
            None => return None,
        };
        let help = format!("to store a JSON value, write dbxml:json-set({}, VALUE)", self.text);
        Some(self.finding(Kind::JsonOverwritten, message, help))
    }

    pub(super) fn is_structured(&self) -> bool {
        self.shape().is_some()
    }

    pub(super) fn as_condition(&self) -> Option<Finding> {
        let nodes = &self.nodes;
        let is_boolean = nodes.iter().all(|path| path.is_json && path.counts.booleans == path.counts.all);
        (is_boolean && nodes.is_named && !nodes.is_atomized && nodes.iter().any(|path| path.has_false)).then(|| {
            let message =
                format!("{} is a JSON Boolean, and this condition also holds where it is false", nodes.name());
            let help =
                format!("write {0} = true() or {0} = false() for the value, or exists({0}) for the member", self.text);
            self.finding(Kind::JsonBoolean, message, help)
        })
    }

    /// `remedy` is the expression that sorts by number.
    pub(super) fn as_sort_key(&self, remedy: &str) -> Option<Finding> {
        let nodes = &self.nodes;
        let values = nodes.sum(|counts| counts.all - counts.empty);
        // A few values such as "n/a" do not make a path textual.
        let is_numeric = nodes.sum(|counts| counts.numbers) * 10 >= values * 9;
        let is_xml = nodes.iter().all(|path| !path.is_json);
        (is_xml && is_numeric && nodes.iter().any(|path| path.sorts_differently)).then(|| {
            let message = format!("{} contains numbers, but is sorted as text, so 10 precedes 9", nodes.name());
            self.finding(Kind::StringOrder, message, format!("write {remedy}"))
        })
    }

    pub(super) fn as_number(&self, is_aggregated: bool) -> Option<Finding> {
        let nodes = &self.nodes;
        let all = nodes.sum(|counts| counts.all);
        let others = all - nodes.sum(|counts| counts.numbers);
        if others == 0 || others == all && nodes.sum(|counts| counts.empty) == 0 {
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
