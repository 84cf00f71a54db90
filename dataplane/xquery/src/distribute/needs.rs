//! How much of its documents a fragment reads. Some need only the names: they count documents, ask whether there are
//! any, or list URIs.
//!
//! Soundness: with [`Needs::Uri`], replacing the content of the documents changes neither a result nor an error.

use super::document_query::Compiled;
use super::usage::{Reading, Usage};
use crate::compile::plan::{Op, Plan};
use phoenixmldb_xdm::Atomic;

/// What a fragment has to know of each document.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// Only how many documents there are. [`Counting::of`] gives the result of the fragment.
    Number(Counting),
    /// The URI. The document may have any content, and none as well.
    Uri,
    /// What is in the document.
    Content,
}

/// What a fragment says about the number of its documents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Counting {
    /// How many there are.
    Count,
    /// Whether there are any.
    Exists,
    /// Whether there are none.
    Empty,
}

impl Counting {
    /// Recognises a fragment that only counts items, and returns the expression that gives them too.
    pub(super) fn of_fragment(compiled: &Compiled) -> Option<(Self, &Plan)> {
        match &compiled.program.body.op {
            // Unlike a variable, a declared context item is evaluated even if nothing reads it, and it may fail.
            _ if compiled.program.context_item.is_some() => None,
            Op::Count(operand) => Some((Self::Count, operand)),
            Op::Exists(operand, true) => Some((Self::Exists, operand)),
            Op::Exists(operand, false) => Some((Self::Empty, operand)),
            _ => None,
        }
    }

    /// The result of the fragment over this many documents.
    #[must_use]
    pub fn of(self, documents: u64) -> Atomic {
        match self {
            Self::Count => Atomic::integer(i64::try_from(documents).unwrap_or(i64::MAX)),
            Self::Exists => Atomic::Boolean(documents > 0),
            Self::Empty => Atomic::Boolean(documents == 0),
        }
    }
}

pub(super) fn needs(compiled: &Compiled) -> Needs {
    if let Some((counting, operand)) = Counting::of_fragment(compiled)
        && matches!(operand.op, Op::Local(slot) if slot == compiled.documents)
    {
        return Needs::Number(counting);
    }
    let mut usage = Usage::new(&compiled.program, Reading::Fragment(compiled.documents));
    let is_known = usage.read(&compiled.program.body).is_some();
    if is_known && usage.parts.is_empty() { Needs::Uri } else { Needs::Content }
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use super::*;

    fn of(query: &str) -> Needs {
        analyzed(query).needs
    }

    #[test]
    fn counting_documents_needs_only_their_number() {
        for (query, counting, of_three) in [
            ("count($D)", Counting::Count, "3"),
            ("fn:count( ($D) )", Counting::Count, "3"),
            ("exists($D)", Counting::Exists, "true"),
            ("empty($D)", Counting::Empty, "false"),
        ] {
            assert_eq!(of(query), Needs::Number(counting), "{query}");
            assert_eq!(counting.of(3).to_str(), of_three);
        }
        assert_eq!(of("declare variable $x external; count($D)"), Needs::Number(Counting::Count));
        assert_eq!(of("declare context item := error(); count($D)"), Needs::Uri);
    }

    #[test]
    fn listing_uris_needs_no_content() {
        for query in [
            "$D ! document-uri(.)",
            "$D ! document-uri()",
            "$D/document-uri(.)",
            "for $d in $D return document-uri($d)",
            "for $d in $D let $u := document-uri($d) where ends-with($u, '7.xml') return ($u, string-length($u))",
            "for $d in $D order by document-uri($d) descending return [(document-uri($d)), (substring-after($d ! document-uri(.), '//'))]",
            "count($D ! document-uri(.))",
            "$D ! (if (document-uri(.) = 'a') then 1 else 'b' || 2)",
            "for $d in $D return 1",
            "$D[ends-with(document-uri(.), '.xml')] ! <uri>{document-uri(.)}</uri>",
            "declare function local:uri($d as node()) { document-uri($d) }; $D ! local:uri(.)",
            "$D ! tokenize(document-uri(.), '/')",
        ] {
            assert_eq!(of(query), Needs::Uri, "{query}");
        }
    }

    #[test]
    fn everything_else_needs_the_content() {
        for query in [
            "$D",
            "count($D//a)",
            "sum($D, ())",
            "$D/a",
            "$D ! string()",
            "$D ! string(.)",
            "$D ! (document-uri(.), .)",
            "$D ! document-uri(a)",
            "$D ! dbxml:metadata('dbxml:size')",
            "$D ! dbxml:metadata(., 'dbxml:size')",
            "for $d in $D return $d",
            "for $d in $D let $e := $d return string-length($e)",
            "for $d in $D let $e := ($d, 1) return $e = 1",
            "for $d as document-node(element(a)) in $D return 1",
            "for $d in $D return [document-uri($d), $d]",
            "for $d in $D order by $d return document-uri($d)",
            "$D ! function-lookup(xs:QName('fn:string'), 0)()",
            "$D ! for-each(1, string#0)",
            "$D ! name()",
            "declare function local:f($d) { $d/a }; $D ! local:f(.)",
            "$D ! (. instance of document-node(element(a)))",
            "$D ! <uri>{.}</uri>",
            "$D ! has-children()",
        ] {
            assert_eq!(of(query), Needs::Content, "{query}");
        }
    }
}
