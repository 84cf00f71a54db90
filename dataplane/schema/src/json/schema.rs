//! Compiles a JSON Schema, and validates with it.

use super::choices::{closest_branch, guarded};
use super::meter::{Meter, Metered, MeteredJson, Stop};
use super::modules::Modules;
use super::value::{self, all, number_of};
use crate::context::Context;
use crate::error::SchemaError;
use crate::findings::{Finding, Findings};
use crate::limits::{
    FREE_STACK_BYTES, JSON_ERRORS_MAX, JSON_SCHEMA_OBJECTS_MAX, LARGE_STACK_BYTES, PATTERN_BACKTRACKS_MAX,
    VIOLATIONS_MAX,
};
use crate::patterns::Patterns;
use crate::report::Violation;
use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternOptions, ReferencingError, ValidationError, Validator};
use serde_json::Value;
use std::collections::VecDeque;

/// The stack that the library is allowed for each subschema in a chain.
const SUBSCHEMA_STACK_BYTES: usize = 2 << 10;

pub(crate) struct JsonSchema {
    /// `None` only while it is dropped.
    validator: Option<Validator<MeteredJson>>,
    /// The [`guarded`] variant, which lists the violations.
    explainer: Option<Validator<MeteredJson>>,
    reserve_bytes: usize,
    may_backtrack: bool,
}

impl Drop for JsonSchema {
    fn drop(&mut self) {
        // Dropping follows chains of references recursively.
        stacker::maybe_grow(self.reserve_bytes, LARGE_STACK_BYTES, || (self.validator, self.explainer) = (None, None));
    }
}

impl JsonSchema {
    pub(crate) fn compile(modules: &Modules) -> Result<Self, SchemaError> {
        let (mut objects, mut patterns, mut may_backtrack) = (0, Patterns::default(), false);
        for module in &modules.0 {
            for object in all(&module.value).filter(|value| value.is_object()) {
                let too_large = |message| module.error(Some(object), SchemaError::LIMIT, message);
                objects += 1;
                if objects > JSON_SCHEMA_OBJECTS_MAX {
                    return Err(too_large(format!("the schema has more than {JSON_SCHEMA_OBJECTS_MAX} objects")));
                }
                let of_keys =
                    object["patternProperties"].as_object().into_iter().flatten().map(|(key, _)| key.as_str());
                for pattern in of_keys.chain(object["pattern"].as_str()) {
                    may_backtrack |= regex_syntax::parse(pattern).is_err();
                    // These classes are ASCII in ECMAScript, and large in the regex crate.
                    patterns.add(&pattern.replace("\\w", "[0-9A-Z_a-z]").replace("\\d", "[0-9]")).map_err(too_large)?;
                }
            }
        }
        let validator = build(modules)?;
        let (explainer, guards) =
            guarded(modules).and_then(|(variant, guards)| Some((build(&variant).ok()?, guards))).unzip();
        // A guard puts its branch two levels deeper.
        let reserve_bytes = FREE_STACK_BYTES / 2 + (objects + 2 * guards.unwrap_or(0)) * SUBSCHEMA_STACK_BYTES;
        Ok(Self { validator: Some(validator), explainer, reserve_bytes, may_backtrack })
    }

    /// Validates a well-formed text.
    pub(crate) fn validate(&self, text: &str, context: &Context, findings: &mut Findings) {
        let document = match value::parse(text) {
            Ok(document) => document,
            Err(finding) => return findings.add(finding),
        };
        findings.elements = all(&document).count();
        let meter = Meter {
            budget: context.budget_for(findings.elements as u64),
            reserve_bytes: self.reserve_bytes,
            may_backtrack: self.may_backtrack,
            errors_left: u64::MAX,
        };
        let mut outcome = self.check(&document, &meter, findings);
        if matches!(outcome, Err(Stop::Stack)) {
            outcome = stacker::grow(LARGE_STACK_BYTES, || self.check(&document, &meter, findings));
        }
        match outcome {
            Ok(()) => {}
            Err(Stop::Budget(error)) => findings.abort(error),
            Err(Stop::Stack) => {
                findings.reject(Violation::LIMIT, "validation did not finish: references nest too deeply")
            }
            Err(Stop::Errors) => {
                findings.reject(Violation::LIMIT, format!("the document fails more than {JSON_ERRORS_MAX} subschemas"));
            }
            Err(Stop::Fault(message)) => findings.reject(SchemaError::FAULT, message),
        }
    }

    fn check(&self, document: &Value, meter: &Meter, findings: &mut Findings) -> Result<(), Stop> {
        let validator = self.validator.as_ref().expect("it is not dropped yet");
        if meter.run(|| validator.is_valid(Metered(document)))? {
            return Ok(());
        }
        let validator = self.explainer.as_ref().unwrap_or(validator);
        let meter = Meter { errors_left: JSON_ERRORS_MAX, ..meter.clone() };
        let listed = meter.run(|| Vec::from_iter(validator.iter_errors(Metered(document)).take(VIOLATIONS_MAX + 1)));
        let errors = if matches!(listed, Err(Stop::Errors)) {
            findings.is_truncated = true;
            Vec::from_iter(meter.run(|| validator.validate(Metered(document)).err())?)
        } else {
            listed?
        };
        if errors.is_empty() {
            findings.reject("schema", "the document does not match the schema");
        }
        // The explanations come last, so that they displace no other violation from the report.
        let mut waiting = VecDeque::from_iter(&errors);
        let mut unlisted = errors.len();
        while let Some(error) =
            waiting.pop_front().filter(|_| unlisted > 0 || findings.violations.len() < VIOLATIONS_MAX)
        {
            unlisted = unlisted.saturating_sub(1);
            waiting.extend(closest_branch(error));
            let pointer = error.instance_path().as_str();
            findings.add(Finding {
                path: if pointer.is_empty() { "/" } else { pointer }.to_owned(),
                element: document.pointer(pointer).and_then(|value| number_of(document, value)),
                code: error.kind().keyword().to_owned(),
                reason: reason(error),
            });
        }
        Ok(())
    }
}

fn build(modules: &Modules) -> Result<Validator<MeteredJson>, SchemaError> {
    let root = &modules.0[0];
    jsonschema::options_for::<MeteredJson>()
        .with_base_uri(root.alias.clone())
        .with_retriever(modules.clone())
        .with_pattern_options(PatternOptions::fancy_regex().backtrack_limit(PATTERN_BACKTRACKS_MAX))
        .build(&root.value)
        .map_err(|error| translate(modules, &error))
}

fn reason(error: &ValidationError<'_>) -> String {
    match &**error.instance() {
        Value::Object(_) => error.masked_with("the object").to_string(),
        Value::Array(_) => error.masked_with("the array").to_string(),
        _ => error.to_string(),
    }
}

fn translate(modules: &Modules, error: &ValidationError<'_>) -> SchemaError {
    if let ValidationErrorKind::Referencing(
        ReferencingError::PointerToNowhere { pointer: end } | ReferencingError::NoSuchAnchor { anchor: end },
    ) = error.kind()
    {
        return modules.reference_error(end, SchemaError::INVALID, error.to_string());
    }
    // The library names the wrong value and its pointer, but not its document.
    let found = modules.0.iter().find_map(|module| {
        [error.instance_path(), error.schema_path()].into_iter().find_map(|pointer| {
            let at = module.value.pointer(pointer.as_str()).filter(|at| *at == &**error.instance())?;
            Some(module.error(Some(at), SchemaError::INVALID, format!("#{pointer}: {}", reason(error))))
        })
    });
    found.unwrap_or_else(|| modules.0[0].error(None, SchemaError::INVALID, reason(error)))
}
