//! Compiles sequence constructors: one branch for each instruction.

use super::element::{Child, Element, leading};
use super::{Compiler, grammar, variables};
use crate::compile::plan::{Op, Plan};
use crate::xslt::lexical::EXSLT_NAMESPACE;
use crate::xslt::plan::{Block, Catch, Evaluate, Instruction, Kind, Message, SourceDocument};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::error::{ERROR_NAMESPACE, Result};

pub(super) fn selected(plan: Plan) -> Block {
    vec![Instruction { span: plan.span, kind: Kind::Sequence(plan) }]
}

impl Compiler<'_> {
    pub(super) fn content(&mut self, element: &Element) -> Result<Block> {
        self.block(element, &element.children)
    }

    /// Error: `code` if the element has both.
    pub(super) fn select_or_content(&mut self, element: &Element, code: &'static str) -> Result<Block> {
        self.select_or_block(element, &element.children, code)
    }

    pub(super) fn select_or_block(
        &mut self,
        element: &Element,
        children: &[Child],
        code: &'static str,
    ) -> Result<Block> {
        if !element.has("select") {
            return self.block(element, children);
        }
        if children.iter().any(|child| !child.is("fallback")) {
            return Err(element.error(code, "use either a select attribute or content, not both"));
        }
        self.expr(element, "select").map(selected)
    }

    pub(super) fn block(&mut self, parent: &Element, children: &[Child]) -> Result<Block> {
        let mark = self.xpath.scopes().mark();
        let mut block = Block::with_capacity(children.len());
        for child in children.iter().filter(|child| !child.is("fallback")) {
            if matches!(block.last(), Some(Instruction { kind: Kind::OnEmpty(_), .. })) {
                return Err(parent.error("XTSE0010", "xsl:on-empty must be the last instruction"));
            }
            block.push(match child {
                Child::Text(text) => Instruction { kind: self.text(parent, text)?, span: parent.span },
                Child::Element(element) => Instruction { kind: self.instruction(element)?, span: element.span },
            });
        }
        let scopes = self.xpath.scopes();
        scopes.release(mark);
        let block = variables::defer(block, |slot| scopes.readers(slot));
        if block.iter().any(|instruction| matches!(instruction.kind, Kind::OnEmpty(_) | Kind::OnNonEmpty(_))) {
            return Ok(vec![Instruction { kind: Kind::Conditional(block), span: parent.span }]);
        }
        Ok(block)
    }

    fn instruction(&mut self, element: &Element) -> Result<Kind> {
        if element.scope.extension_namespaces.contains(&element.name.uri) {
            let is_document = element.name.uri == EXSLT_NAMESPACE && element.name.local == "document";
            return if is_document { self.result_document(element) } else { self.fallback(element) };
        }
        if !element.is_xslt() {
            return self.literal_element(element);
        }
        Ok(match element.name.local.as_str() {
            "analyze-string" => self.analyze_string(element)?,
            "apply-imports" => Kind::NextMatch { only_imports: true, params: self.with_params(element)? },
            "apply-templates" => self.apply_templates(element)?,
            "assert" | "message" => self.message(element)?,
            "attribute" => {
                Kind::Attribute(Box::new(self.node_name(element)?), self.simple_content(element, "XTSE0840")?)
            }
            "break" | "next-iteration" => self.jump(element)?,
            "call-template" => self.call_template(element)?,
            "choose" => self.choose(element)?,
            "comment" => Kind::Comment(self.simple_content(element, "XTSE0940")?),
            "copy" => self.copy(element)?,
            "copy-of" => self.copy_of(element)?,
            "document" => Kind::Document { content: self.content(element)?, base_uri: element.base_uri() },
            "element" => self.computed_element(element)?,
            "evaluate" => self.evaluate(element)?,
            "for-each" => self.for_each(element)?,
            "for-each-group" => self.for_each_group(element)?,
            "fork" => Kind::Block(self.content(element)?),
            "if" => {
                Kind::Choose { branches: vec![(self.test(element)?, self.content(element)?)], otherwise: Block::new() }
            }
            "iterate" => self.iterate(element)?,
            "map" => Kind::Map(self.content(element)?),
            "map-entry" => {
                Kind::MapEntry(Box::new(self.expr(element, "key")?), self.select_or_content(element, "XTSE3280")?)
            }
            "merge" => self.merge(element)?,
            "namespace" => {
                Kind::Namespace(self.attribute_template(element, "name")?, self.simple_content(element, "XTSE0910")?)
            }
            "next-match" => Kind::NextMatch { only_imports: false, params: self.with_params(element)? },
            "number" => self.number(element)?,
            "on-empty" => Kind::OnEmpty(self.select_or_content(element, "XTSE3185")?),
            "on-non-empty" => Kind::OnNonEmpty(self.select_or_content(element, "XTSE3185")?),
            "perform-sort" => self.perform_sort(element)?,
            "processing-instruction" => Kind::ProcessingInstruction(
                self.attribute_template(element, "name")?,
                self.simple_content(element, "XTSE0880")?,
            ),
            "result-document" => self.result_document(element)?,
            "sequence" if element.has("select") && !element.has_content() => {
                Kind::Sequence(self.expr(element, "select")?)
            }
            "sequence" => Kind::Block(self.select_or_content(element, "XTSE3185")?),
            "source-document" => Kind::SourceDocument(Box::new(SourceDocument {
                href: self.attribute_template(element, "href")?,
                accumulators: self.used_accumulators(element)?,
                body: self.content(element)?,
                base_uri: element.base_uri(),
            })),
            "text" => self.text_instruction(element)?,
            "try" => self.try_catch(element)?,
            "value-of" if element.is_set("disable-output-escaping") => {
                Kind::Unescaped(self.simple_content(element, "XTSE0870")?)
            }
            "value-of" => Kind::ValueOf(self.simple_content(element, "XTSE0870")?),
            "variable" if element.has("static") || element.has("visibility") => {
                return Err(element.error("XTSE0090", "only a global variable can be static or have a visibility"));
            }
            "variable" => {
                let value = Box::new(self.value(element)?);
                let slot = self.xpath.scopes().bind(element.declared_name()?);
                if element.context().is_schematron {
                    self.xpath.scopes().mark_fallible(slot);
                }
                Kind::Variable(slot, value)
            }
            "where-populated" => Kind::WherePopulated(self.content(element)?),
            _ if element.is_forwards_compatible() && element.elements().any(|child| child.is("fallback")) => {
                self.fallback(element)?
            }
            "include" => return Err(element.error("XTSE0170", "the element is allowed only at the top level")),
            "import" => return Err(element.error("XTSE0190", "the element is allowed only at the top level")),
            known if grammar::is_element(known) => {
                return Err(element.error("XTSE0010", "the element is not allowed here"));
            }
            _ => return Err(element.error("XTSE0010", "XSLT 3.0 has no such instruction")),
        })
    }

    fn fallback(&mut self, element: &Element) -> Result<Kind> {
        let fallbacks: Vec<Block> = element
            .elements()
            .filter(|child| child.is("fallback"))
            .map(|child| self.content(child))
            .collect::<Result<_>>()?;
        if fallbacks.is_empty() {
            let message = format!(
                "the extension instruction {} is not supported; give it an xsl:fallback",
                element.name.lexical()
            );
            return Ok(Kind::Sequence(Op::Fail("XTDE1450", message).into()));
        }
        Ok(Kind::Block(fallbacks.into_iter().flatten().collect()))
    }

    fn choose(&mut self, element: &Element) -> Result<Kind> {
        let (whens, rest) = leading(&element.children, "when");
        if whens.is_empty() || rest.len() > 1 {
            return Err(
                element.error("XTSE0010", "expected one or more xsl:when, followed by at most one xsl:otherwise")
            );
        }
        let branches =
            whens.into_iter().map(|when| Ok((self.test(when)?, self.content(when)?))).collect::<Result<_>>()?;
        let otherwise = rest.first().and_then(Child::element).map(|otherwise| self.content(otherwise)).transpose()?;
        Ok(Kind::Choose { branches, otherwise: otherwise.unwrap_or_default() })
    }

    fn message(&mut self, element: &Element) -> Result<Kind> {
        let mut content = self.optional_expr(element, "select")?.map(selected).unwrap_or_default();
        content.extend(self.content(element)?);
        Ok(Kind::Message(Box::new(Message {
            assertion: element.is("assert").then(|| self.test(element)).transpose()?,
            content,
            terminate: self.optional_template(element, "terminate")?,
            error_code: self.optional_template(element, "error-code")?,
            context: element.context().clone(),
        })))
    }

    fn try_catch(&mut self, element: &Element) -> Result<Kind> {
        let (body, handlers) =
            element.children.split_at(element.children.iter().take_while(|child| !child.is("catch")).count());
        if handlers.is_empty() || !handlers.iter().all(|child| child.is("catch") || child.is("fallback")) {
            return Err(element.error("XTSE0010", "the element must end with one or more xsl:catch"));
        }
        let body = self.select_or_block(element, body, "XTSE3140")?;
        let mut catches = Vec::new();
        for catch in element.elements().filter(|child| child.is("catch")) {
            let tests = catch.token("errors").unwrap_or("*").split_ascii_whitespace();
            let errors = tests.map(|token| catch.name_test(token, "")).collect::<Result<_>>()?;
            let mark = self.xpath.scopes().mark();
            let variables = ["code", "description", "value", "module", "line-number", "column-number"]
                .map(|local| self.xpath.scopes().bind(QName::new("err", ERROR_NAMESPACE, local)));
            catches.push(Catch { errors, variables, body: self.select_or_content(catch, "XTSE3150")? });
            self.xpath.scopes().release(mark);
        }
        Ok(Kind::Try { body, catches })
    }

    fn evaluate(&mut self, element: &Element) -> Result<Kind> {
        let params = element.elements().filter(|child| child.is("with-param"));
        Ok(Kind::Evaluate(Box::new(Evaluate {
            params: params.map(|param| Ok((param.declared_name()?, self.value(param)?))).collect::<Result<_>>()?,
            xpath: self.expr(element, "xpath")?,
            check: element.type_check("XPTY0004")?,
            base_uri: self.optional_template(element, "base-uri")?,
            with_params: self.optional_expr(element, "with-params")?,
            context_item: self.optional_expr(element, "context-item")?,
            namespace_context: self.optional_expr(element, "namespace-context")?,
            context: element.context().clone(),
        })))
    }
}
