//! Explains a failed `oneOf` or `anyOf` by its closest branch.
//!
//! The library collects the errors of every branch, which multiply where choices nest. So violations are listed with a variant of
//! the schema, in which a branch is entered only if its constant members match. Verdicts never depend on that variant. Drafts 4 and
//! 6 lack `if`, so a branch becomes:
//!
//! ```text
//!  {"allOf": [GUARD, {"anyOf": [{"not": GUARD}, BRANCH]}]}
//! ```

use super::modules::{Module, Modules};
use super::value::all;
use crate::limits::{GUARD_BYTES_MAX, GUARD_STEPS_MAX, GUARD_SUBSCHEMAS_MAX, GUARDS_MAX};
use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind::{AnyOf, Constant, Enum, Not, OneOfNotValid, Type};
use phoenixmldb_xdm::reference::join;
use serde_json::{Map, Value, json};
use std::collections::HashMap;

/// Tells a guard from the schema's own uses of `not`.
const GUARD_TITLE: &str = "urn:phoenixmldb:guard";

/// The variant of a schema and the number of its guards. `None` if it would have none.
pub(super) fn guarded(modules: &Modules) -> Option<(Modules, usize)> {
    let each = || modules.0.iter().map(|module| &**module);
    let mut references = each().flat_map(|module| all(&module.value)).filter_map(|value| value["$ref"].as_str());
    let mut rewriter = Rewriter {
        modules: each().flat_map(|module| [(module.alias.as_str(), module), (module.base(), module)]).collect(),
        has_pointers_into_branches: references.any(|text| text.contains("/oneOf/") || text.contains("/anyOf/")),
        guards: 0,
        steps: 0,
    };
    let rewritten = |module| {
        let mut copy = Module::clone(module);
        rewriter.rewrite(module, &mut copy.value);
        copy.into()
    };
    let variant = Modules(each().map(rewritten).collect());
    (rewriter.guards > 0).then_some((variant, rewriter.guards))
}

struct Rewriter<'a> {
    modules: HashMap<&'a str, &'a Module>,
    /// Moving the content of a branch would break such references.
    has_pointers_into_branches: bool,
    guards: usize,
    steps: usize,
}

impl<'a> Rewriter<'a> {
    fn rewrite(&mut self, module: &'a Module, schema: &mut Value) {
        if let Value::Array(schemas) = schema {
            return schemas.iter_mut().for_each(|each| self.rewrite(module, each));
        }
        // References within an embedded resource have another base.
        if schema["$id"].as_str().is_some_and(|id| !id.starts_with('#') && module.value["$id"] != id) {
            return;
        }
        for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
            match (keyword.as_str(), value) {
                // A violation of `not` quotes its subschema.
                ("const" | "enum" | "default" | "examples" | "not", _) => {}
                (
                    "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies" | "dependentSchemas",
                    Value::Object(schemas),
                ) => schemas.values_mut().for_each(|each| self.rewrite(module, each)),
                ("oneOf" | "anyOf", Value::Array(branches)) => {
                    for branch in branches {
                        self.rewrite(module, branch);
                        if let Some(guard) = self.guard(module, branch) {
                            self.guards += 1;
                            let mut wrapper = json!({"allOf": [guard, {"anyOf": [{"not": guard}, null]}]});
                            wrapper["allOf"][1]["anyOf"][1] = branch.take();
                            *branch = wrapper;
                        }
                    }
                }
                (_, other) => self.rewrite(module, other),
            }
        }
    }

    /// A schema with only the constant members of a branch, which therefore accepts whatever the branch accepts.
    fn guard(&mut self, module: &'a Module, branch: &Value) -> Option<Value> {
        if self.guards == GUARDS_MAX || self.has_pointers_into_branches && branch.get("$ref").is_none() {
            return None;
        }
        let (mut constants, mut bytes) = (Map::new(), 0);
        for (module, part) in self.conjuncts(module, branch) {
            for (name, member) in part["properties"].as_object().into_iter().flatten() {
                if self.steps > GUARD_STEPS_MAX {
                    return None;
                }
                let found = self.conjuncts(module, member).into_iter().find_map(|(_, part)| constant(part));
                if let Some((keyword, value, value_bytes)) = found {
                    bytes += name.len() + value_bytes;
                    if bytes <= GUARD_BYTES_MAX {
                        constants.insert(name.clone(), json!({keyword: value}));
                    }
                }
            }
        }
        (!constants.is_empty()).then(|| json!({"title": GUARD_TITLE, "properties": constants}))
    }

    /// Subschemas that a value must match to match `schema`. The siblings of a `$ref` are left out, as early drafts ignore them.
    fn conjuncts<'v>(&mut self, module: &'v Module, schema: &'v Value) -> Vec<(&'v Module, &'v Value)>
    where
        'a: 'v,
    {
        let (mut waiting, mut found) = (vec![(module, schema)], Vec::new());
        for _ in 0..GUARD_SUBSCHEMAS_MAX {
            let Some((module, schema)) = waiting.pop().filter(|_| self.steps <= GUARD_STEPS_MAX) else { break };
            self.steps += 1;
            if let Some(reference) = schema["$ref"].as_str() {
                self.steps += (module.base().len() + reference.len()) / GUARD_BYTES_MAX;
                waiting.extend(self.target(module, reference));
            } else {
                let parts = schema["allOf"].as_array().into_iter().flatten().take(GUARD_SUBSCHEMAS_MAX);
                waiting.extend(parts.map(|part| (module, part)));
                found.push((module, schema));
            }
        }
        found
    }

    fn target<'v>(&self, from: &'v Module, reference: &str) -> Option<(&'v Module, &'v Value)>
    where
        'a: 'v,
    {
        let (path, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        let module = if path.is_empty() { from } else { *self.modules.get(join(from.base(), path).as_str())? };
        Some((module, module.value.pointer(pointer)?))
    }
}

/// The keyword that allows only one scalar, with its value and its size.
fn constant(schema: &Value) -> Option<(&'static str, &Value, usize)> {
    let (keyword, only) = match schema["enum"].as_array().map(Vec::as_slice) {
        Some([only]) => ("enum", only),
        _ => ("const", schema.get("const")?),
    };
    let bytes = size_of::<Value>() + only.as_str().map_or(0, str::len);
    (!only.is_object() && !only.is_array()).then(|| (keyword, &schema[keyword], bytes))
}

/// The errors that a branch would have without its guard, if it has passed that.
fn unguarded<'e>(errors: &'e [ValidationError<'static>]) -> &'e [ValidationError<'static>] {
    if let [only] = errors
        && let AnyOf { context } = only.kind()
        && let [negation, own] = &context[..]
        && matches!(negation.first().map(ValidationError::kind), Some(Not { schema }) if schema["title"] == GUARD_TITLE)
    {
        return own;
    }
    errors
}

/// The errors of the alternative that a value was most likely meant to match. None if several are equally close.
pub(super) fn closest_branch<'e>(error: &'e ValidationError<'_>) -> &'e [ValidationError<'static>] {
    let (AnyOf { context } | OneOfNotValid { context }) = error.kind() else { return &[] };
    let depth = |error: &ValidationError<'_>| error.instance_path().as_str().matches('/').count();
    // Alternatives are told apart by their type, or by a member with a fixed value.
    let is_other_kind = |inner: &ValidationError<'_>| match inner.kind() {
        Type { .. } => depth(inner) == depth(error),
        Constant { .. } => depth(inner) <= depth(error) + 1,
        Enum { options } => depth(inner) <= depth(error) + 1 && options.as_array().is_some_and(|all| all.len() == 1),
        _ => false,
    };
    let mut branches = Vec::from_iter(
        context.iter().map(|errors| unguarded(errors)).filter(|errors| !errors.iter().any(is_other_kind)),
    );
    branches.sort_by_key(|errors| errors.len());
    match branches[..] {
        [first, second, ..] if first.len() == second.len() => &[],
        [closest, ..] => closest,
        [] => &[],
    }
}
