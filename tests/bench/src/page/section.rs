//! The content of one section, and access to the report that it is made from.

use crate::chart::Chart;
use anyhow::{Context, Result};
use serde_json::Value;

/// Blocks of Markdown before and after some charts.
pub(super) struct Section {
    pub(super) before: Vec<String>,
    pub(super) charts: Vec<Chart>,
    pub(super) after: Vec<String>,
}

impl From<Vec<String>> for Section {
    fn from(blocks: Vec<String>) -> Self {
        Self { before: blocks, charts: Vec::new(), after: Vec::new() }
    }
}

pub(super) fn number(value: &Value, path: &str) -> Result<f64> {
    value.pointer(path).and_then(Value::as_f64).with_context(|| format!("there is no number at {path}"))
}

pub(super) fn text<'a>(value: &'a Value, path: &str) -> Result<&'a str> {
    value.pointer(path).and_then(Value::as_str).with_context(|| format!("there is no string at {path}"))
}

pub(super) fn items<'a>(value: &'a Value, path: &str) -> Result<&'a Vec<Value>> {
    value.pointer(path).and_then(Value::as_array).with_context(|| format!("there is no array at {path}"))
}
