//! Recognizes the syntax that MarkLogic adds to XQuery, to report it and to survey the code within and behind it.

use crate::marklogic;
use crate::syntax::ast::{
    CatchClause, Clause, Declaration, Expr, ExprKind, ItemType, LetBinding, Name, NameTest, Qualifier,
};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::{Result, fail};
use std::collections::HashSet;

impl Cursor<'_> {
    /// Reports an extension that begins at `start` and has been read.
    pub(super) fn marklogic_syntax(&mut self, start: usize, what: &str, advice: &str) -> Result<()> {
        let span = self.span(start);
        self.tolerate(fail("XPST0003", format!("{what} is syntax of MarkLogic; {advice}")).at(span.start, span.end))
    }

    /// Parses `($error) { … }` after `catch`.
    pub(super) fn catch_with_variable(&mut self) -> Result<CatchClause> {
        let start = self.pos;
        self.expect("(")?;
        let variable = self.variable()?;
        self.expect(")")?;
        self.marklogic_syntax(
            start,
            "catch with a variable",
            "write catch * { … }, with $err:code and $err:description",
        )?;
        let span = self.span(start);
        // The variable is bound, so that its uses are not reported too.
        let binding = LetBinding { is_score: false, variable, declared_type: None, value: Expr::empty(span), span };
        let body =
            ExprKind::Flwor { clauses: vec![Clause::Let(Box::new(binding))], result: Box::new(self.enclosed()?) };
        Ok(CatchClause { errors: vec![NameTest::Any], body: Expr::new(body, self.span(start)) })
    }

    /// In a survey, the counterpart of the constructor that comes next, such as `object-node { … }`.
    pub(super) fn sees_marklogic_constructor(&mut self) -> Result<Option<&'static str>> {
        if self.findings.is_none() {
            return Ok(None);
        }
        let start = self.pos;
        let advice = self.ncname_here().and_then(marklogic::node_kind);
        let is_constructor = advice.is_some() && self.sees("{")?;
        self.pos = start;
        Ok(advice.filter(|_| is_constructor))
    }

    /// Parses such a constructor, if one comes next.
    pub(super) fn marklogic_constructor(&mut self) -> Result<Option<ExprKind>> {
        let Some(advice) = self.sees_marklogic_constructor()? else { return Ok(None) };
        let start = self.pos;
        let kind = self.ncname()?;
        self.marklogic_syntax(start, &format!("{kind} {{ … }}"), advice)?;
        Ok(Some(match kind {
            "object-node" => ExprKind::Map(self.map_entries()?),
            _ => ExprKind::CurlyArray(Box::new(self.enclosed()?)),
        }))
    }

    /// In a survey, reads the rest of a type that only MarkLogic has, if `name` begins one.
    pub(super) fn marklogic_type(&mut self, name: &Name) -> Result<Option<ItemType>> {
        if self.findings.is_none() {
            return Ok(None);
        }
        let message = match marklogic::node_kind(&name.local) {
            Some(advice) if name.qualifier == Qualifier::None && self.sees("(")? => {
                self.arguments()?;
                Some(format!("{name}() is a type of MarkLogic; {advice}"))
            }
            _ => marklogic::unknown_type(name),
        };
        let Some(message) = message else { return Ok(None) };
        self.tolerate(fail("XPST0051", message).at(name.span.start, name.span.end))?;
        Ok(Some(ItemType::Item))
    }

    /// In a survey, whether a semicolon ends the body of a main module.
    pub(super) fn sees_further_statement(&mut self) -> Result<bool> {
        Ok(self.findings.is_some() && self.sees(";")?)
    }

    /// Joins the statements that follow `first` into one body, and adds the new declarations of their prologs.
    pub(super) fn further_statements(&mut self, first: Expr, prolog: &mut Vec<Declaration>) -> Result<Expr> {
        if !self.sees_further_statement()? {
            return Ok(first);
        }
        let text = self.text;
        let written = |declaration: &Declaration| &text[declaration.span.start as usize..declaration.span.end as usize];
        let mut declared: HashSet<&str> = prolog.iter().map(written).collect();
        let start = first.span.start as usize;
        let mut bodies = vec![first];
        while self.sees_further_statement()? {
            self.pos += 1;
            let advice = "write a comma, or run each statement as a query of its own";
            self.marklogic_syntax(self.pos - 1, "a semicolon after a statement", advice)?;
            self.version()?;
            prolog.extend(self.prolog()?.into_iter().filter(|declaration| declared.insert(written(declaration))));
            bodies.push(self.main_body()?);
        }
        Ok(Expr::new(ExprKind::Sequence(bodies), self.span(start)))
    }
}
