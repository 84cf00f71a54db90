//! How much of its documents a fragment looks at. Some need no more than the names: they count documents, ask whether
//! there are any, or list URIs.
//!
//! Sound rather than complete: whatever is not known to leave the content alone is taken to read it.

use super::combine::Combine;
use super::locality::inner;
use super::{Source, VARIABLE};
use crate::compile::builtins;
use crate::context::FN_NAMESPACE;
use crate::functions::signature::Depends;
use crate::syntax::ast::{Argument, Clause, Expr, ExprKind, Name};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;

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

/// What an expression may give.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gives {
    /// Whole documents of the fragment, among others.
    Documents,
    /// Nothing that leads to a document of the fragment.
    Others,
}

impl Source<'_> {
    /// What the module needs of the documents in the fragment's variable.
    pub(super) fn needs(&self) -> Needs {
        let Some(body) = self.module.body().map(inner) else { return Needs::Content };
        // A prolog can fail, which takes running it.
        if self.module.prolog.is_empty()
            && let Some((_, over, _)) = self.aggregate(body)
            && matches!(&inner(over).kind, ExprKind::Variable(name) if name.local == VARIABLE)
            && let Some(counting) = self.counting(body)
        {
            return Needs::Number(counting);
        }
        let mut names = Names { source: self, documents: vec![VARIABLE.to_owned()] };
        match names.gives(body, Gives::Others) {
            Some(Gives::Others) => Needs::Uri,
            Some(Gives::Documents) | None => Needs::Content,
        }
    }

    pub(super) fn counting(&self, body: &Expr) -> Option<Counting> {
        let ExprKind::Call { name, .. } = &body.kind else { return None };
        match (self.aggregate(body)?.0, &*name.local) {
            (Combine::Sum, "count") => Some(Counting::Count),
            (Combine::Any, _) => Some(Counting::Exists),
            (Combine::All, _) => Some(Counting::Empty),
            _ => None,
        }
    }
}

/// Follows the documents through an expression.
struct Names<'a> {
    source: &'a Source<'a>,
    /// Local names of variables that may hold documents. A variable of the same name that hides one of them counts as
    /// well.
    documents: Vec<String>,
}

impl Names<'_> {
    /// What an expression gives; `None` when it may look into a document. `focus` is what the context item is.
    fn gives(&mut self, expr: &Expr, focus: Gives) -> Option<Gives> {
        match &inner(expr).kind {
            ExprKind::Integer(_) | ExprKind::Decimal(_) | ExprKind::Double(_) | ExprKind::String(_) => {
                Some(Gives::Others)
            }
            ExprKind::Variable(name) if self.documents.iter().any(|known| name.local == known.as_str()) => {
                Some(Gives::Documents)
            }
            ExprKind::Variable(_) => Some(Gives::Others),
            ExprKind::ContextItem => Some(focus),
            ExprKind::Sequence(parts) | ExprKind::SquareArray(parts) => self.any(parts, focus),
            ExprKind::Call { name, args } => self.call(name, args, focus),
            ExprKind::SimpleMap(parts) => parts.iter().try_fold(focus, |focus, part| self.gives(part, focus)),
            ExprKind::Path(path) if !path.absolute && path.steps.iter().all(|step| !step.descend) => {
                path.steps.iter().try_fold(focus, |focus, step| self.gives(&step.expr, focus))
            }
            ExprKind::If { condition, then, otherwise } => {
                self.truth(condition, focus)?;
                self.either([then, otherwise], focus)
            }
            ExprKind::Or(parts) | ExprKind::And(parts) => {
                parts.iter().try_for_each(|part| self.truth(part, focus))?;
                Some(Gives::Others)
            }
            ExprKind::Concat(parts) => {
                parts.iter().try_for_each(|part| self.value(part, focus))?;
                Some(Gives::Others)
            }
            ExprKind::Binary(_, left, right) => {
                self.value(left, focus)?;
                self.value(right, focus)?;
                Some(Gives::Others)
            }
            ExprKind::Flwor { clauses, result } => {
                clauses.iter().try_for_each(|clause| self.clause(clause, focus))?;
                self.gives(result, focus)
            }
            // Not known to leave the content alone.
            _ => None,
        }
    }

    fn clause(&mut self, clause: &Clause, focus: Gives) -> Option<()> {
        let (variable, value) = match clause {
            Clause::For(bound) if bound.declared_type.is_none() => (&bound.variable, &bound.input),
            Clause::Let(bound) if bound.declared_type.is_none() => (&bound.variable, &bound.value),
            Clause::Where(condition) => return self.truth(condition, focus),
            Clause::OrderBy { specs, .. } => return specs.iter().try_for_each(|spec| self.value(&spec.key, focus)),
            // A declared type can ask for the kind of the root element.
            Clause::For(_) | Clause::Let(_) | Clause::Window(_) | Clause::GroupBy(_) | Clause::Count(_) => return None,
        };
        if self.gives(value, focus)? == Gives::Documents {
            self.documents.push(variable.local.to_string());
        }
        Some(())
    }

    fn call(&mut self, name: &Name, args: &[Argument], focus: Gives) -> Option<Gives> {
        let name = self.source.function(name)?;
        let args = args.iter().map(|arg| match arg {
            Argument::Expr(arg) => Some(arg),
            Argument::Placeholder(_) => None,
        });
        let args: Vec<&Expr> = args.collect::<Option<_>>()?;
        let given = args.iter().map(|arg| self.gives(arg, focus)).collect::<Option<Vec<_>>>()?;
        let is_standard = *name.uri == *FN_NAMESPACE;
        let needs_no_content = ["document-uri", "count", "exists", "empty", "not", "boolean"];
        if is_standard && needs_no_content.iter().any(|known| name.local == *known) {
            return Some(Gives::Others);
        }
        if given.contains(&Gives::Documents) {
            return None;
        }
        if *name.uri == *SCHEMA_NAMESPACE {
            return Some(Gives::Others);
        }
        let entry = builtins::find(&name, args.len()).filter(|_| is_standard)?.entry;
        let reads_focus = entry.depends_on(Depends::Focus) && args.len() < entry.params.len();
        let is_closed = ![Depends::Documents, Depends::Call, Depends::Outside].iter().any(|on| entry.depends_on(*on));
        (is_closed && !(reads_focus && focus == Gives::Documents)).then_some(Gives::Others)
    }

    fn any(&mut self, parts: &[Expr], focus: Gives) -> Option<Gives> {
        parts.iter().try_fold(Gives::Others, |found, part| {
            let gives = self.gives(part, focus)?;
            Some(if found == Gives::Documents { found } else { gives })
        })
    }

    fn either(&mut self, parts: [&Expr; 2], focus: Gives) -> Option<Gives> {
        let [one, other] = parts;
        let (one, other) = (self.gives(one, focus)?, self.gives(other, focus)?);
        Some(if one == Gives::Documents { one } else { other })
    }

    /// An expression that only has to be true or false. Nodes are true whatever is in them.
    fn truth(&mut self, expr: &Expr, focus: Gives) -> Option<()> {
        self.gives(expr, focus).map(drop)
    }

    /// An expression whose typed value is read.
    fn value(&mut self, expr: &Expr, focus: Gives) -> Option<()> {
        (self.gives(expr, focus)? == Gives::Others).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{documents_variable, needs};
    use super::*;

    fn of(query: &str) -> Needs {
        let variable = format!("$Q{{{}}}{}", documents_variable().uri, VARIABLE);
        needs(&query.replace("$D", &variable))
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
        // The prolog may fail.
        assert_eq!(of("declare variable $x := 1; count($D)"), Needs::Uri);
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
