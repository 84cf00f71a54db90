//! Continues after syntax errors, so that a survey can list all of them.

use crate::foreign;
use crate::limits::SURVEY_FINDINGS_MAX;
use crate::syntax::ast::{Expr, ExprKind};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::{Error, Result};

impl Cursor<'_> {
    /// Records an error in a survey, and otherwise fails with it.
    pub(in crate::syntax) fn tolerate(&mut self, error: Box<Error>) -> Result<()> {
        match &mut self.findings {
            Some(findings) if findings.len() < SURVEY_FINDINGS_MAX => findings.push(*error),
            _ => return Err(error),
        }
        Ok(())
    }

    /// Records an error in the declaration that contains `start`, and moves to the next line that begins one.
    pub(super) fn skip_declaration(&mut self, start: usize, error: Box<Error>) -> Result<()> {
        self.tolerate(error)?;
        let mut lines = self.text[start..].split_inclusive('\n');
        self.pos = start + lines.next().map_or(0, str::len);
        let continues = |line: &&str| !matches!(line.split_whitespace().next(), Some("declare" | "import"));
        self.pos += lines.take_while(continues).map(str::len).sum::<usize>();
        Ok(())
    }

    /// Parses the body of a declaration, or leaves it empty so that its uses are not reported too.
    pub(super) fn body_or_nothing(&mut self, parse: fn(&mut Self) -> Result<Expr>) -> Result<Expr> {
        let start = self.pos;
        parse(self).or_else(|error| {
            self.skip_declaration(start, error)?;
            Ok(Expr::empty(self.span(start)))
        })
    }

    /// Whether a survey has skipped the end of a construct that began when it had this many findings.
    pub(super) fn has_findings_beyond(&self, count: usize) -> bool {
        self.findings.as_ref().is_some_and(|findings| findings.len() > count)
    }

    /// Parses an update statement of eXist-db, if one comes next, as the sequence of its operands.
    pub(super) fn update_statement(&mut self) -> Result<Option<Expr>> {
        let start = self.pos;
        for (verb, replacement) in foreign::UPDATE_STATEMENTS {
            if !self.eat_words(&["update", verb])? {
                continue;
            }
            let message = format!("update {verb} is syntax of eXist-db; write {replacement}");
            self.tolerate(self.error("XPST0003", message))?;
            let mut operands = vec![self.expr_single()?];
            if verb != "delete" {
                self.ncname()?;
                operands.push(self.expr_single()?);
            }
            return Ok(Some(Expr::new(ExprKind::Sequence(operands), self.span(start))));
        }
        Ok(None)
    }
}
