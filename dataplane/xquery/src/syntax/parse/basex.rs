//! The syntax that BaseX adds to XQuery 3.1, parsed into the standard expressions that it abbreviates.

use crate::foreign::USE_DIALECT;
use crate::syntax::ast::{
    Argument, Clause, Expr, ExprKind, InlineFunction, LetBinding, Name, Param, Qualifier, Span, StringPart,
};
use crate::syntax::cursor::Cursor;
use phoenixmldb_xdm::error::Result;

/// A variable that the parser binds itself.
fn temporary(span: Span) -> Name {
    Name { qualifier: Qualifier::Uri("urn:phoenixmldb:temporary".into()), local: "value".into(), span }
}

fn temporary_value(span: Span) -> Expr {
    Expr::new(ExprKind::Variable(temporary(span)), span)
}

fn conditional(condition: Expr, then: Expr, otherwise: Expr) -> ExprKind {
    ExprKind::If { condition: Box::new(condition), then: Box::new(then), otherwise: Box::new(otherwise) }
}

/// `let $value := VALUE return if (exists($value)) then $value else FALLBACK`.
pub(super) fn otherwise(value: Expr, fallback: Expr, span: Span) -> Expr {
    let qualifier = Qualifier::Uri(crate::context::FN_NAMESPACE.into());
    let name = Name { qualifier, local: "exists".into(), span };
    let exists = Expr::new(ExprKind::Call { name, args: vec![Argument::Expr(temporary_value(span))] }, span);
    let result = Box::new(Expr::new(conditional(exists, temporary_value(span), fallback), span));
    let binding = LetBinding { is_score: false, variable: temporary(span), declared_type: None, value, span };
    Expr::new(ExprKind::Flwor { clauses: vec![Clause::Let(Box::new(binding))], result }, span)
}

impl Cursor<'_> {
    /// A survey also parses the extensions in standard modules, to report them.
    pub(super) const fn parses_extensions(&self) -> bool {
        self.is_basex || self.findings.is_some()
    }

    /// Accepts an extension that has been recognized. `standard` is its replacement.
    pub(super) fn extended(&mut self, what: &str, standard: &str) -> Result<()> {
        if self.is_basex {
            return Ok(());
        }
        self.tolerate(self.error("XPST0003", format!("{what} is syntax of BaseX; write {standard}, or {USE_DIALECT}")))
    }

    /// Whether the next `?` or `!` belongs to `??`, `?:` or `!!`.
    pub(super) fn sees_conditional_operator(&self) -> bool {
        self.parses_extensions() && ["??", "?:", "!!"].iter().any(|symbol| self.rest().starts_with(symbol))
    }

    /// Parses `?: FALLBACK` and `?? THEN !! ELSE` after their first operand.
    pub(super) fn conditional_operators(&mut self, mut first: Expr) -> Result<Expr> {
        let start = first.span.start as usize;
        while self.eat("?:")? {
            self.extended("the operator ?:", "if (exists($a)) then $a else $b")?;
            self.chained()?;
            let fallback = self.nested(|this| this.binary(1))?;
            first = otherwise(first, fallback, self.span(start));
        }
        if !self.eat("??")? {
            return Ok(first);
        }
        self.extended("the operator ??", "if ($a) then $b else $c")?;
        let then = self.expr_single()?;
        self.expect("!!")?;
        let kind = conditional(first, then, self.expr_single()?);
        Ok(Expr::new(kind, self.span(start)))
    }

    /// Parses the branches of an `if`, which may have braces and may lack `else`.
    pub(super) fn lenient_branches(&mut self, condition: Expr) -> Result<ExprKind> {
        let has_braces = self.sees("{")?;
        let then = if has_braces {
            self.extended("if with braces", "then (…) else (…)")?;
            self.enclosed()?
        } else {
            self.expect_word("then")?;
            self.expr_single()?
        };
        let otherwise = if !self.eat_word("else")? {
            self.extended("if without else", "else ()")?;
            Expr::empty(self.span(self.pos))
        } else if has_braces && self.sees("{")? {
            self.enclosed()?
        } else {
            self.expr_single()?
        };
        Ok(conditional(condition, then, otherwise))
    }

    /// Parses any number of `update { … }`, each of which changes a copy of every node of its input.
    pub(super) fn update_operators(&mut self, mut input: Expr, start: usize) -> Result<Expr> {
        loop {
            if self.eat_word("update")? {
                self.extended("the operator update", "$node transform with { … }")?;
            } else if !(self.is_basex && self.eat_words(&["transform", "with"])?) {
                return Ok(input);
            }
            self.chained()?;
            let modify = Box::new(if self.sees("{")? { self.enclosed()? } else { self.expr_single()? });
            let span = self.span(start);
            let copy = ExprKind::TransformWith { input: Box::new(Expr::new(ExprKind::ContextItem, span)), modify };
            input = Expr::new(ExprKind::SimpleMap(vec![input, Expr::new(copy, span)]), span);
        }
    }

    /// Parses a primary expression that standard XQuery lacks, if one comes next.
    pub(super) fn extended_primary(&mut self) -> Result<Option<ExprKind>> {
        if self.byte() == b'{' {
            self.extended("a map without the keyword", "map { … }")?;
            return Ok(Some(ExprKind::Map(self.map_entries()?)));
        }
        if self.byte() == b'`' && !self.rest().starts_with("``[") {
            self.extended("a string template", "``[…]``")?;
            return self.string_template().map(Some);
        }
        if !self.sees_extended_keyword()? {
            return Ok(None);
        }
        Ok(Some(match self.ncname()? {
            "updating" => {
                self.extended("an updating call", "invoke updating")?;
                ExprKind::InvokeUpdating { function: Box::new(self.primary()?), args: self.arguments()? }
            }
            "fn" | "function" => {
                self.extended("this short form of a function", "function($item) { … }")?;
                ExprKind::InlineFunction(Box::new(self.short_function()?))
            }
            _ => {
                self.extended("a non-deterministic call", "the call without the keyword")?;
                self.primary()?.kind
            }
        }))
    }

    /// Whether a word begins such an expression, rather than a name test.
    pub(super) fn sees_extended_keyword(&mut self) -> Result<bool> {
        let beginnings =
            [["updating", "$"], ["non-deterministic", "$"], ["nondeterministic", "$"], ["fn", "{"], ["function", "{"]];
        for beginning in beginnings {
            if self.sees_all(&beginning)? {
                return Ok(true);
            }
        }
        // A standard module can have a function of that name.
        Ok(self.is_basex && self.sees_all(&["fn", "("])?)
    }

    /// Without parameters, the argument is the context item of the body.
    fn short_function(&mut self) -> Result<InlineFunction> {
        if self.sees("(")? {
            let params = self.params()?;
            let result = self.type_declaration()?;
            return Ok(InlineFunction { annotations: Vec::new(), params, result, body: self.enclosed()? });
        }
        let body = self.enclosed()?;
        let span = body.span;
        Ok(InlineFunction {
            annotations: Vec::new(),
            params: vec![Param { name: temporary(span), declared_type: None }],
            result: None,
            body: Expr::new(ExprKind::SimpleMap(vec![temporary_value(span), body]), span),
        })
    }

    fn string_template(&mut self) -> Result<ExprKind> {
        self.pos += 1;
        let mut parts = Vec::new();
        let mut text = String::new();
        loop {
            let character = self.char().ok_or_else(|| self.expected("\"`\""))?;
            let is_escaped = "{}`".contains(character) && self.byte_at(1) == self.byte();
            if is_escaped || !"{`".contains(character) {
                text.push(character);
                self.pos += character.len_utf8() + usize::from(is_escaped);
                continue;
            }
            parts.extend((!text.is_empty()).then(|| StringPart::Text(std::mem::take(&mut text).into())));
            if character == '`' {
                self.pos += 1;
                return Ok(ExprKind::StringConstructor(parts));
            }
            parts.push(StringPart::Expr(self.enclosed()?));
        }
    }
}
