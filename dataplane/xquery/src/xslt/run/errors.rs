//! Recovery from errors, and diagnostics: `xsl:try`, `xsl:message`, `xsl:assert` and warnings.

use super::Transformer;
use super::output::Output;
use crate::approval::is_unapproved;
use crate::eval::Env;
use crate::xslt::lexical;
use crate::xslt::plan::{Block, Catch, Message};
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::serialize::{self, Method, Parameters};
use phoenixmldb_xdm::{Atomic, ErrorCode, Flattened, Item, Limit, Node, NodeKind, Sequence};

impl Transformer<'_> {
    pub(super) fn is_recoverable(&mut self, error: &Error) -> bool {
        // A pattern that is denied a document must not silently stop matching.
        let is_fatal = Limit::of(error).is_some() || error.is(ErrorCode("XTDE0640")) || is_unapproved(error);
        !is_fatal && !self.state().has_failed
    }

    #[inline(never)]
    pub(super) fn try_catch(&mut self, body: &Block, catches: &[Catch], env: &mut Env, out: &mut Output) -> Result<()> {
        let held = self.budget().held_bytes();
        let focus = env.focus.clone();
        let attempt = self.tentative(body, env, out.is_serialized);
        let error = match attempt.and_then(|value| out.check(&value, self.budget()).map(|()| value)) {
            Ok(value) => {
                out.adopt(self.budget().held_bytes().saturating_sub(held));
                return out.sequence(&value, self.budget());
            }
            Err(error) => self.evaluator.placed(error, 0),
        };
        let catch = catches.iter().find(|catch| catch.errors.iter().any(|test| test.accepts(&error.code)));
        let Some(catch) = catch.filter(|_| self.is_recoverable(&error)) else { return Err(error) };
        env.focus = focus;
        self.budget().shrink_to(held);
        self.state().jump = None;
        let at = error.location.as_ref();
        let values = [
            Atomic::from(error.code.clone()).into(),
            Sequence::string(error.message.as_str()),
            error.value.clone().unwrap_or_default(),
            at.and_then(|at| at.module.clone()).map(Item::string).into(),
            at.map(|at| Item::integer(at.line.into())).into(),
            at.map(|at| Item::integer(at.column.into())).into(),
        ];
        for (slot, value) in catch.variables.iter().zip(values) {
            env.slots[*slot] = value;
        }
        self.run(&catch.body, env, out)
    }

    #[inline(never)]
    pub(super) fn message(&mut self, message: &Message, env: &mut Env) -> Result<()> {
        if let Some(assertion) = &message.assertion {
            match self.state().results.checks_assertions.then(|| self.evaluator.truth(assertion, env)) {
                None | Some(Ok(true)) => return Ok(()),
                Some(Err(error)) if !self.is_recoverable(&error) => return Err(error),
                Some(Ok(false) | Err(_)) => {}
            }
        }
        let terminates = match self.optional_string(&message.terminate, env)? {
            Some(text) => lexical::boolean(&text)
                .ok_or_else(|| fail("XTDE0030", format!("terminate must be yes or no, not {}", quoted(&text))))?,
            None => message.assertion.is_some(),
        };
        let document = self.message_document(&message.content, env)?;
        if self.state().results.keeps_messages {
            self.retain(None, document.tree.bytes() as u64)?;
            self.state().results.messages.push(document.clone());
        } else if let Some(log) = self.state().log.clone() {
            self.retain(None, log.push(document.string_value()))?;
        } else {
            self.evaluator.dynamic.resolver.trace(&|| document.string_value().to_owned());
        }
        if !terminates {
            return Ok(());
        }
        let text = Some(document.string_value())
            .filter(|text| !text.is_empty())
            .unwrap_or("the stylesheet has ended the transformation");
        let mut error = fail(if message.assertion.is_some() { "XTMM9001" } else { "XTMM9000" }, text);
        if let Some(Ok(code)) =
            self.optional_string(&message.error_code, env)?.map(|code| lexical::name(&code, "", &message.context))
        {
            error.code = code;
        }
        error.value = Some(document.into());
        Err(error)
    }

    /// A message must not make a transformation fail, so whatever does not fit into a document becomes text.
    fn message_document(&mut self, content: &Block, env: &mut Env) -> Result<Node> {
        let items = match self.items(content, env) {
            Err(error) if self.is_recoverable(&error) => Sequence::string(error.to_string()),
            items => items?,
        };
        let mut out = Output::document(None);
        for item in Flattened::new(items) {
            if matches!(item, Item::Function(_))
                || item.as_node().is_some_and(|node| node.kind() == NodeKind::Attribute)
            {
                let adaptive = Parameters { method: Method::Adaptive, ..Parameters::default() };
                out.text(&serialize::sequence_within(&item.into(), &adaptive, self.budget())?)?;
                out.account(self.budget())?;
            } else {
                out.sequence(&item.into(), self.budget())?;
            }
        }
        Ok(out
            .finish(self.budget())?
            .first()
            .and_then(|item| item.as_node().cloned())
            .expect("the output is a document"))
    }

    pub(super) fn warn(&mut self, warning: String) -> Result<()> {
        if self.state().results.keeps_messages {
            self.retain(None, warning.len() as u64)?;
            self.state().results.warnings.push(warning);
        } else if let Some(log) = self.state().log.clone() {
            self.retain(None, log.push(&warning))?;
        } else {
            self.evaluator.dynamic.resolver.trace(&|| format!("warning: {warning}"));
        }
        Ok(())
    }
}
