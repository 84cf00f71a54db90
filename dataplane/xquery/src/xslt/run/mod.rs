//! Evaluates instructions: one branch for each kind.
//!
//! Memory: an output retains what is written to it, and a finished tree is charged until it is dropped. Everything
//! else that an instruction holds is given back when it ends, or, for a variable, when its block ends.

mod accumulators;
mod compatibility;
mod conditional;
mod constructors;
mod documents;
mod errors;
mod evaluate;
mod grouping;
mod keys;
mod loops;
mod merging;
mod numbering;
mod operations;
mod output;
mod patterns;
mod results;
mod shared;
mod sorting;
mod state;
mod templates;
mod tree_writer;

pub(super) use accumulators::Phase;
pub(super) use constructors::{copy_of, snapshot};
pub(super) use evaluate::evaluate_alone;
pub(super) use results::transform;
pub(super) use shared::Shared;
pub(crate) use state::State;

use super::lexical::recoded;
use super::plan::{Block, Declarations, Instruction, Kind, SimpleContent, TypeCheck, Value, ValueTemplate};
use crate::compile::plan::Plan;
use crate::eval::{Env, Evaluator, Focus, convert};
use output::Output;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{EventSink, Item, Node, QueryBudget, Sequence, Str, Tree, size};
use state::{Context, Jump};
use std::sync::Arc;

/// An evaluator together with the stylesheet that it runs.
pub(super) struct Transformer<'a> {
    evaluator: &'a mut Evaluator,
    declared: &'a Declarations,
}

/// The string value of simple content. The usual single item is not copied.
enum Text {
    Shared(Str),
    Node(Node),
    Joined(String),
}

impl std::ops::Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Self::Shared(text) => text,
            Self::Node(node) => node.string_value(),
            Self::Joined(text) => text,
        }
    }
}

pub(super) fn checked(value: Sequence, check: Option<&TypeCheck>, budget: &QueryBudget) -> Result<Sequence> {
    let Some(TypeCheck { wanted, code, subject }) = check else { return Ok(value) };
    if matches!(value, Sequence::Range(..)) && !wanted.matches(&value) {
        budget.hold(size::places(value.len()))?;
    }
    convert(value, wanted).map_err(|mut error| {
        error.message = format!("{subject}: {}", error.message);
        recoded(error, code)
    })
}

const fn alone(item: Item) -> Option<Focus> {
    Some(Focus { item, position: 1, size: 1 })
}

impl Evaluator {
    #[inline]
    fn xslt_state(&mut self) -> &mut State {
        self.xslt.get_or_insert_default()
    }
}

impl Transformer<'_> {
    pub(super) fn with<T>(evaluator: &mut Evaluator, run: impl FnOnce(&mut Transformer<'_>) -> Result<T>) -> Result<T> {
        let declared = evaluator.program.stylesheet.clone();
        let declared =
            declared.ok_or_else(|| fail("XPDY0002", "an XSLT function was called outside of its stylesheet"))?;
        run(&mut Transformer { evaluator, declared: &declared })
    }

    fn budget(&self) -> &Arc<QueryBudget> {
        &self.evaluator.dynamic.budget
    }

    fn state(&mut self) -> &mut State {
        self.evaluator.xslt_state()
    }

    fn context(&mut self) -> &mut Context {
        &mut self.state().context
    }

    /// Charges for memory that is needed as long as a tree exists or, without one, until the transformation ends.
    fn retain(&mut self, tree: Option<&Arc<Tree>>, bytes: u64) -> Result<()> {
        let state = self.evaluator.xslt.get_or_insert_default();
        let retained = match tree {
            Some(tree) => &mut state.of_tree(tree).retained,
            None => &mut state.retained,
        };
        retained.grow(&self.evaluator.dynamic.budget, bytes)
    }

    /// Runs with one part of the context replaced.
    #[inline]
    fn setting<V, T>(
        &mut self,
        part: impl Fn(&mut Context) -> &mut V,
        value: V,
        run: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = std::mem::replace(part(self.context()), value);
        let result = run(self);
        *part(self.context()) = outer;
        result
    }

    /// Runs code that must not depend on where it is first needed.
    fn isolated<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        self.setting(|context| context, Context::default(), run)
    }

    /// Runs instructions that change the focus, and so have no current template rule.
    fn refocused<T>(&mut self, env: &mut Env, run: impl FnOnce(&mut Self, &mut Env) -> T) -> T {
        let outer = env.focus.take();
        let result = self.setting(|context| &mut context.rule, None, |this| run(this, env));
        env.focus = outer;
        result
    }

    fn for_each(
        &mut self,
        items: &Sequence,
        env: &mut Env,
        mut run: impl FnMut(&mut Self, &mut Env) -> Result<()>,
    ) -> Result<()> {
        let size = items.len();
        self.refocused(env, |this, env| {
            for (index, item) in items.iter().enumerate() {
                this.evaluator.charge(1)?;
                env.focus = Some(Focus { item, position: index + 1, size });
                run(this, env)?;
            }
            Ok(())
        })
    }

    #[inline]
    fn on_stack<T>(&mut self, run: impl FnOnce(&mut Transformer<'_>) -> Result<T>) -> Result<T> {
        let declared = self.declared;
        self.evaluator.on_stack(|evaluator| run(&mut Transformer { evaluator, declared }))
    }

    fn eval(&mut self, plan: &Plan, env: &mut Env) -> Result<Sequence> {
        self.evaluator.eval(plan, env)
    }

    fn run(&mut self, block: &[Instruction], env: &mut Env, out: &mut Output) -> Result<()> {
        if block.is_empty() {
            return Ok(());
        }
        let held = self.budget().held_bytes();
        let first_item = out.item_count();
        let mut has_variables = false;
        self.evaluator.charge(block.len())?;
        self.on_stack(|this| {
            for Instruction { kind, span } in block {
                let before = this.budget().held_bytes();
                this.instruction(kind, span.start, env, out).map_err(|error| error.at(span.start, span.end))?;
                if matches!(kind, Kind::Variable(..)) {
                    has_variables = true;
                } else {
                    this.budget().shrink_to(before);
                    out.account(this.budget())?;
                }
            }
            Ok(())
        })?;
        if has_variables {
            for instruction in block {
                if let Kind::Variable(slot, _) = instruction.kind {
                    env.slots[slot] = Sequence::Empty;
                }
            }
            out.adopt_variables(first_item, self.budget().held_bytes().saturating_sub(held));
            self.budget().shrink_to(held);
        }
        Ok(())
    }

    fn branch<'b>(&mut self, branches: &'b [(Plan, Block)], otherwise: &'b Block, env: &mut Env) -> Result<&'b Block> {
        for (test, block) in branches {
            if self.evaluator.truth(test, env).map_err(|error| error.at(test.span.start, test.span.end))? {
                return Ok(block);
            }
        }
        Ok(otherwise)
    }

    /// The result of a block as a sequence. Blocks that amount to an expression need no output.
    fn items(&mut self, mut block: &[Instruction], env: &mut Env) -> Result<Sequence> {
        loop {
            let Some((Instruction { kind, span }, rest)) = block.split_first() else { return Ok(Sequence::Empty) };
            block = match (kind, rest) {
                (Kind::Sequence(plan), []) => return self.eval(plan, env),
                (Kind::Document { content, base_uri }, []) => {
                    return self.build(content, env, Output::document(base_uri.clone()));
                }
                (Kind::Choose { branches, otherwise }, []) => self.branch(branches, otherwise, env)?,
                (Kind::Variable(slot, value), _) => {
                    env.slots[*slot] = self
                        .on_stack(|this| this.variable(value, env))
                        .map_err(|error| error.at(span.start, span.end))?;
                    rest
                }
                _ => return self.build(block, env, Output::items()),
            };
        }
    }

    fn build(&mut self, block: &[Instruction], env: &mut Env, mut out: Output) -> Result<Sequence> {
        self.run(block, env, &mut out)?;
        out.finish(self.budget())
    }

    fn temporary(&mut self, block: &[Instruction], env: &mut Env) -> Result<Sequence> {
        self.setting(|context| &mut context.is_final_output, false, |this| this.items(block, env))
    }

    fn value(&mut self, value: &Value, env: &mut Env) -> Result<Sequence> {
        let items = match &value.content[..] {
            [Instruction { kind: Kind::Sequence(plan), .. }] => self.eval(plan, env),
            content => self.temporary(content, env),
        };
        if value.check.is_none() { items } else { checked(items?, value.check.as_ref(), self.budget()) }
    }

    fn variable(&mut self, value: &Value, env: &mut Env) -> Result<Sequence> {
        if !self.declared.defers_errors {
            return self.value(value, env);
        }
        let focus = env.focus.clone();
        match self.value(value, env) {
            Err(error) if self.is_recoverable(&error) => {
                env.focus = focus;
                Ok(super::schematron::deferred(&error))
            }
            result => result,
        }
    }

    /// Adds a computed value to the output, which takes over its memory.
    fn append(&mut self, out: &mut Output, compute: impl FnOnce(&mut Self) -> Result<Sequence>) -> Result<()> {
        let held = self.budget().held_bytes();
        let value = compute(self)?;
        self.evaluator.keep(held, &value);
        out.adopt(self.budget().held_bytes().saturating_sub(held));
        self.budget().shrink_to(held);
        out.sequence(&value, self.budget())
    }

    fn joined(&self, value: Sequence, separator: &Str) -> Result<Text> {
        Ok(match value {
            Sequence::Empty | Sequence::Null => Text::Shared(Str::new()),
            Sequence::One(Item::Node(node)) => Text::Node(node),
            Sequence::One(Item::Atomic(value)) => Text::Shared(self.budget().text_of(&value)?),
            value => {
                let mut out = Output::simple_content(separator.clone());
                out.sequence(&value, self.budget())?;
                Text::Joined(out.into_text())
            }
        })
    }

    fn simple_content(&mut self, simple: &SimpleContent, env: &mut Env) -> Result<Text> {
        let computed;
        let separator = match &simple.separator {
            ValueTemplate::Fixed(separator) => separator,
            template @ ValueTemplate::Parts(_) => {
                computed = self.string(template, env)?;
                &computed
            }
        };
        if let [Instruction { kind: Kind::Sequence(plan), .. }] = &simple.content[..] {
            let value = self.eval(plan, env)?;
            return self.joined(value, separator);
        }
        let mut out = Output::simple_content(separator.clone());
        self.run(&simple.content, env, &mut out)?;
        Ok(Text::Joined(out.into_text()))
    }

    fn expand(&mut self, template: &ValueTemplate, env: &mut Env) -> Result<Text> {
        static SPACE: std::sync::LazyLock<Str> = std::sync::LazyLock::new(|| " ".into());
        let parts = match template {
            ValueTemplate::Fixed(text) => return Ok(Text::Shared(text.clone())),
            ValueTemplate::Parts(parts) => parts,
        };
        let mut text = String::new();
        for part in parts {
            let value = self.eval(part, env)?;
            let part = self.joined(value, &SPACE)?;
            if parts.len() == 1 {
                return Ok(part);
            }
            self.evaluator.hold_written(part.len() as u64)?;
            text.push_str(&part);
        }
        Ok(Text::Joined(text))
    }

    fn string(&mut self, template: &ValueTemplate, env: &mut Env) -> Result<Str> {
        Ok(match self.expand(template, env)? {
            Text::Shared(text) => text,
            text @ (Text::Node(_) | Text::Joined(_)) => Str::from(&*text),
        })
    }

    fn optional_string(&mut self, template: &Option<ValueTemplate>, env: &mut Env) -> Result<Option<Str>> {
        template.as_ref().map(|template| self.string(template, env)).transpose()
    }

    #[inline]
    fn instruction(&mut self, kind: &Kind, id: u32, env: &mut Env, out: &mut Output) -> Result<()> {
        match kind {
            Kind::Text(text) => out.text(text),
            Kind::ValueOf(content) => out.text(&self.simple_content(content, env)?),
            Kind::Variable(slot, value) => self.variable(value, env).map(|value| env.slots[*slot] = value),
            Kind::Choose { branches, otherwise } => {
                self.branch(branches, otherwise, env).and_then(|block| self.run(block, env, out))
            }
            Kind::ApplyTemplates { select, mode, params } => {
                self.apply_templates(select.as_deref(), *mode, params, env, out)
            }
            Kind::CallTemplate { template, params, is_tail } => {
                self.call_template(*template, params, *is_tail, env, out)
            }
            Kind::Element(element) => self.element(element, env, out),
            Kind::LiteralAttribute(name, ValueTemplate::Fixed(value)) => out.attribute(name, value),
            Kind::LiteralAttribute(name, value) => out.attribute(name, &self.expand(value, env)?),
            Kind::TextTemplate(template) => out.text(&self.expand(template, env)?),
            Kind::Unescaped(content) => out.unescaped_text(&self.simple_content(content, env)?),
            Kind::Sequence(plan) => self.append(out, |this| this.eval(plan, env)),
            Kind::Block(block) | Kind::OnEmpty(block) | Kind::OnNonEmpty(block) => self.run(block, env, out),
            Kind::ForEach { select, body } => {
                let items = self.sorted(select, env)?;
                self.for_each(&items, env, |this, env| this.run(body, env, out))
            }
            Kind::PerformSort(sorted) => self.append(out, |this| this.sorted(sorted, env)),
            Kind::ForEachGroup(grouping) => self.for_each_group(grouping, env, out),
            Kind::Merge(merge) => self.merge(merge, env, out),
            Kind::Iterate(iterate) => self.iterate(iterate, env, out),
            Kind::NextIteration(params) => {
                self.prepare_call(params, env).map(|call| self.state().jump = Some(Jump::NextIteration(call)))
            }
            Kind::Break(block) => self.run(block, env, out).map(|()| self.state().jump = Some(Jump::Break)),
            Kind::AnalyzeString(analysis) => self.analyze_string(analysis, env, out),
            Kind::NextMatch { only_imports, params } => self.next_match(*only_imports, params, env, out),
            Kind::Attribute(name, content) => {
                let name = self.node_name(name, false, env)?;
                out.attribute(&name, &self.simple_content(content, env)?)
            }
            Kind::AttributeSet(index) => self.declared.attribute_sets[*index]
                .iter()
                .try_for_each(|part| self.run(&part.code, &mut Env::new(part.slots, env.focus.clone()), out)),
            Kind::Comment(content) => {
                let text = constructors::comment_text(&self.simple_content(content, env)?);
                out.leaf(|builder| builder.comment(&text))
            }
            Kind::ProcessingInstruction(target, content) => self.processing_instruction(target, content, env, out),
            Kind::Namespace(prefix, content) => self.namespace(prefix, content, env, out),
            Kind::Document { content, base_uri } => self.document_node(content, base_uri.clone(), env, out),
            Kind::Copy(copy) => self.copy(copy, env, out),
            Kind::CopyOf(copy) => self.copy_of(copy, env, out),
            Kind::Number(number) => out.text(&self.number(number, env)?),
            Kind::Message(message) => self.message(message, env),
            Kind::Try { body, catches } => self.try_catch(body, catches, env, out),
            Kind::Map(content) => self.append(out, |this| this.map(content, env)),
            Kind::MapEntry(key, content) => self.append(out, |this| this.map_entry(key, content, env)),
            Kind::WherePopulated(content) => self.where_populated(content, env, out),
            Kind::Conditional(block) => self.conditional(block, env, out),
            Kind::ResultDocument(document) => self.result_document(document, env),
            Kind::SourceDocument(source) => self.source_document(source, env, out),
            Kind::Evaluate(evaluate) => self.append(out, |this| this.evaluate(evaluate, id, env)),
        }
    }

    /// Evaluates a block whose items may or may not be added to `out` later.
    fn tentative(&mut self, block: &[Instruction], env: &mut Env, is_serialized: bool) -> Result<Sequence> {
        let mut buffer = Output::items();
        buffer.is_serialized = is_serialized;
        self.build(block, env, buffer)
    }
}
