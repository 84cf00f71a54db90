//! Compiles the attributes that hold XPath expressions and value templates.

use super::Compiler;
use super::element::Element;
use crate::compile::plan::{Op, Plan};
use crate::compile::xpath::{first_written, only_existence};
use crate::syntax::ast::Expr;
use crate::syntax::{parse_enclosed_xpath, parse_extended_xpath, parse_xpath};
use crate::xslt::plan::ValueTemplate;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xdm::error::{Error, Result, quoted};

pub(super) enum TemplatePart {
    Text(String),
    Expr(Expr),
}

pub(super) fn parsed(element: &Element, text: &str) -> Result<Expr> {
    let parse = if element.context().is_schematron { parse_extended_xpath } else { parse_xpath };
    parse(text, element.span)
}

/// Quotes the expression, because the location of an error only identifies its element.
pub(super) fn in_expression(mut error: Box<Error>, element: &Element, text: &str) -> Box<Error> {
    error.message = format!("{}, in {}", error.message, quoted(text));
    element.locate(error)
}

pub(super) fn template_parts(element: &Element, template: &str) -> Result<Vec<TemplatePart>> {
    let mut parts = Vec::new();
    let mut text = String::new();
    let mut rest = template;
    while let Some(at) = rest.find(['{', '}']) {
        text.push_str(&rest[..at]);
        let (brace, after) = rest[at..].split_at(1);
        if let Some(after) = after.strip_prefix(brace) {
            text.push_str(brace);
            rest = after;
        } else if brace == "}" || !after.contains('}') {
            let code = if brace == "}" { "XTSE0370" } else { "XTSE0350" };
            return Err(element.error(
                code,
                format!("unmatched {brace} in {}; write {brace}{brace} for a literal brace", quoted(template)),
            ));
        } else {
            let (expr, after) =
                parse_enclosed_xpath(after, element.span).map_err(|error| in_expression(error, element, template))?;
            if !text.is_empty() {
                parts.push(TemplatePart::Text(std::mem::take(&mut text)));
            }
            parts.push(TemplatePart::Expr(expr));
            rest = after;
        }
    }
    text.push_str(rest);
    if !text.is_empty() || parts.is_empty() {
        parts.push(TemplatePart::Text(text));
    }
    Ok(parts)
}

impl Compiler<'_> {
    /// `adapt` sees the plan before it is optimized.
    pub(super) fn xpath_with(&mut self, element: &Element, text: &str, adapt: fn(&mut Plan)) -> Result<Plan> {
        self.budget.charge(text.len() as u64)?;
        let plan = parsed(element, text).and_then(|expr| self.xpath.compile(&expr, element.context()));
        let mut plan = plan.map_err(|error| in_expression(error, element, text))?;
        adapt(&mut plan);
        self.xpath.optimize(&mut plan);
        Ok(plan)
    }

    /// Compiles an attribute that the grammar requires.
    pub(super) fn expr(&mut self, element: &Element, attribute: &str) -> Result<Plan> {
        self.xpath_with(element, element.token(attribute).unwrap_or_default(), |_| ())
    }

    pub(super) fn optional_expr(&mut self, element: &Element, attribute: &str) -> Result<Option<Plan>> {
        element.has(attribute).then(|| self.expr(element, attribute)).transpose()
    }

    pub(super) fn test(&mut self, element: &Element) -> Result<Plan> {
        self.xpath_with(element, element.token("test").unwrap_or_default(), only_existence)
    }

    pub(super) fn value_template(&mut self, element: &Element, text: &str, only_first: bool) -> Result<ValueTemplate> {
        let parts = template_parts(element, text)?;
        if let [TemplatePart::Text(text)] = &parts[..] {
            return Ok(ValueTemplate::Fixed(text.into()));
        }
        let compile = |part| match part {
            TemplatePart::Text(text) => Ok(Op::Const(Sequence::string(text)).into()),
            TemplatePart::Expr(expr) => {
                let mut plan = self
                    .xpath
                    .compile(&expr, element.context())
                    .map_err(|error| in_expression(error, element, text))?;
                if only_first {
                    first_written(&mut plan);
                }
                self.xpath.optimize(&mut plan);
                Ok(plan)
            }
        };
        parts.into_iter().map(compile).collect::<Result<_>>().map(ValueTemplate::Parts)
    }

    pub(super) fn optional_template(&mut self, element: &Element, attribute: &str) -> Result<Option<ValueTemplate>> {
        element.attribute(attribute).map(|text| self.value_template(element, text, element.is_version_1())).transpose()
    }

    pub(super) fn attribute_template(&mut self, element: &Element, attribute: &str) -> Result<ValueTemplate> {
        Ok(self.optional_template(element, attribute)?.unwrap_or_else(|| ValueTemplate::Fixed("".into())))
    }
}
