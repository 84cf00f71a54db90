//! Variables and the context item of a prolog. The host provides them, or they are evaluated when they are first read
//! (XQuery 3.1 §4.16, §4.17).

use super::context::{Env, GlobalState};
use super::{Evaluator, Focus};
use crate::compile::plan::Program;
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::types::{ItemType, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, QName, Sequence};

/// What is converted to the declared type of a variable in place of an item from the host; `None` if the item keeps its type.
///
/// An untyped value is converted, such as one from a command line. So are exact numbers and the strings of dates and times, because a
/// client that sends JSON cannot choose their types.
fn adapted(item: Item, declared: &SequenceType) -> Option<Item> {
    use AtomicType::{Date, DateTime, Double, Duration, Float, Time};
    let wanted = if let ItemType::Atomic(wanted) = declared.item { Some(wanted.primitive()) } else { None };
    match (&item, wanted) {
        (Item::Atomic(Atomic::Untyped(_)), _)
        | (Item::Atomic(Atomic::Integer(..) | Atomic::Decimal(_)), Some(Double | Float)) => Some(item),
        (Item::Atomic(Atomic::String(text, ..)), Some(Date | DateTime | Time | Duration)) => {
            Some(Item::Atomic(Atomic::Untyped(text.clone())))
        }
        _ => None,
    }
}

impl Evaluator {
    /// Sets the initial focus: from the host, or from the declaration in the prolog. Error: XPTY0004.
    pub(crate) fn set_context_item(&mut self, program: &Program) -> Result<()> {
        let as_focus = |item: Item| Focus { item, position: 1, size: 1 };
        self.initial = self.dynamic.context_item.clone().map(as_focus);
        if let Some(declared) = &program.context_item {
            // Declarations in library modules have no value and do not say where the item comes from.
            let elsewhere = declared.value.is_none();
            let given = if declared.external || elsewhere { self.initial.take() } else { None };
            let value = match (given, &declared.value) {
                (Some(focus), _) => Some(Sequence::from(focus.item)),
                (None, Some((plan, slots))) => {
                    self.initial = None;
                    Some(self.eval(plan, &mut Env::new(*slots, None))?)
                }
                (None, None) => None,
            };
            if let Some(value) = value {
                if let Some(other) = declared.item_types.iter().find(|wanted| !wanted.matches(&value)) {
                    return Err(fail("XPTY0004", format!("the context item does not match the type {other}")));
                }
                self.initial = value.single().map(as_focus);
            }
        }
        Ok(())
    }

    /// The value of an external variable with a declared type.
    fn supplied(&self, mut value: Sequence, name: &QName, wanted: &SequenceType) -> Result<Sequence> {
        let mismatch = format_args!("the value supplied for ${name} does not match the type {wanted}");
        if let Some(items) = value.iter().map(|item| adapted(item, wanted)).collect::<Option<Vec<Item>>>() {
            value = self.converted(items.into(), wanted).map_err(|mut error| {
                error.message = format!("{mismatch}: {}", error.message);
                error
            })?;
        }
        if wanted.matches(&value) { Ok(value) } else { Err(fail("XPTY0004", mismatch.to_string())) }
    }

    pub(super) fn global(&mut self, index: usize) -> Result<Sequence> {
        match &self.globals[index] {
            GlobalState::Set(value) => return Ok(value.clone()),
            GlobalState::Evaluating => {
                let name = &self.program.globals[index].name;
                let code = if self.program.stylesheet.is_some() { "XTDE0640" } else { "XQDY0054" };
                return Err(fail(code, format!("the value of ${name} depends on itself")));
            }
            GlobalState::Unset => {}
        }
        let program = self.program.clone();
        let global = &program.globals[index];
        let given = if global.external { self.dynamic.variables.get(&global.name).cloned() } else { None };
        let value = match (given, &global.value) {
            (Some(Sequence::Null), _) if global.declared_type.as_ref().is_none_or(|it| it.occurrence.accepts(0)) => {
                Sequence::Null
            }
            (Some(value), _) => match &global.declared_type {
                Some(wanted) => self.supplied(value, &global.name, wanted).map_err(Error::about_no_document)?,
                None => value,
            },
            (None, Some((plan, slots))) => {
                self.globals[index] = GlobalState::Evaluating;
                let mut env = Env::new(*slots, self.initial.clone());
                let value =
                    self.eval(plan, &mut env).and_then(|value| self.bound(value, global.declared_type.as_ref()));
                self.globals[index] = GlobalState::Unset;
                match value.map_err(|error| self.placed(error, global.module))? {
                    // A caller that omits a variable has not asked for null.
                    Sequence::Null if global.external => Sequence::Empty,
                    value => value,
                }
            }
            (None, None) => return Err(fail("XPDY0002", format!("no value was supplied for ${}", global.name))),
        };
        self.globals[index] = GlobalState::Set(value.clone());
        Ok(value)
    }
}
