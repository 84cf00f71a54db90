//! Resolves the function names of a module in the BaseX dialect.

use super::plan::{FunctionRef, Op, OpenArgs, Plan};
use super::{Compiler, builtins, types};
use crate::context::FN_NAMESPACE;
use crate::syntax::ast::Name;
use crate::{basex, foreign};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, QName, Sequence};

impl Compiler {
    /// The function of a library that a name stands for, and the arguments that precede those of the call.
    fn library_function(&self, name: &QName, arity: usize) -> Option<(usize, OpenArgs)> {
        let find = |suffix, arity| self.seen(self.functions.get(&(basex::implementation(name, suffix)?, arity)));
        if let Some(index) = find("", arity) {
            return Some((index, Vec::new()));
        }
        let base = self.context.base_uri.clone().unwrap_or_else(|| "file:///".into());
        Some((find(".from", arity.checked_add(1)?)?, vec![Some(Op::Const(Sequence::string(base)).into())]))
    }

    /// `None` in a standard module, and for a function that the application declares itself.
    fn basex_name(&self, name: &Name, arity: usize) -> Result<Option<QName>> {
        if !self.context.is_basex {
            return Ok(None);
        }
        let key = (types::resolve(name, &self.context.default_function_namespace, &self.context)?, arity);
        Ok(self.seen(self.functions.get(&key)).is_none().then_some(key.0))
    }

    /// An expression that fails if it is evaluated, for a function that only BaseX has.
    fn unsupported(&mut self, written: &Name, name: &QName, arity: usize) -> Option<Op> {
        let prefix = foreign::prefix_of(&name.uri).filter(|_| basex::is_built_in(&name.uri))?;
        if builtins::find(name, arity).is_some() {
            return None;
        }
        let message = format!("{written}#{arity} is not supported: {}", foreign::replacement(prefix, &name.local));
        let error = fail(foreign::UNSUPPORTED, message).at(written.span.start, written.span.end);
        let args = [Atomic::from(error.code.clone()).into(), Sequence::string(error.message.as_str())];
        drop(self.tolerate(error));
        // Unlike `Op::Fail`, this call is never removed for being unused.
        let raise = builtins::find(&QName::new("", FN_NAMESPACE, "error"), args.len())?;
        Some(Op::CallBuiltin(raise, args.map(|value| Plan::from(Op::Const(value))).into(), self.context()))
    }

    /// `None`: the name has its standard meaning, and `args` are unchanged.
    pub(super) fn basex_call(&mut self, written: &Name, args: &mut OpenArgs) -> Result<Option<Op>> {
        let Some(name) = self.basex_name(written, args.len())? else { return Ok(None) };
        let Some((index, mut all)) = self.library_function(&name, args.len()) else {
            return Ok(self.unsupported(written, &name, args.len()));
        };
        all.append(args);
        if all.iter().any(Option::is_none) {
            return Ok(Some(Op::CallDynamic(Box::new(Op::FunctionRef(FunctionRef::User(index)).into()), all)));
        }
        self.updates |= self.updating_functions[index];
        Ok(Some(Op::CallUser(index, all.into_iter().flatten().collect())))
    }

    /// The same for `name#arity`.
    pub(super) fn basex_reference(&mut self, written: &Name, arity: usize) -> Result<Option<Op>> {
        let Some(name) = self.basex_name(written, arity)? else { return Ok(None) };
        match self.library_function(&name, arity) {
            Some((index, hidden)) if hidden.is_empty() => Ok(Some(Op::FunctionRef(FunctionRef::User(index)))),
            Some(_) if arity > 0 => self.basex_call(written, &mut vec![None; arity]),
            _ => Ok(self.unsupported(written, &name, arity)),
        }
    }
}
