//! Reads one object of the configuration file. Keys that the reader does not know are errors.

use crate::error::{ConfigError, wrong};
use serde_json::{Map, Value};

pub(crate) struct Section<'a> {
    pub(crate) path: String,
    pub(crate) object: &'a Map<String, Value>,
    /// The keys that were asked for so far.
    known: Vec<&'static str>,
}

impl<'a> Section<'a> {
    pub(crate) fn new(path: &str, value: &'a Value) -> Result<Self, ConfigError> {
        let name = if path.is_empty() { "top level" } else { path };
        let object = value.as_object().ok_or_else(|| wrong(name, "must be an object"))?;
        Ok(Self { path: path.to_owned(), object, known: Vec::new() })
    }

    pub(crate) fn key(&mut self, key: &'static str) -> (String, Option<&'a Value>) {
        self.known.push(key);
        let path = if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        (path, self.object.get(key))
    }

    pub(crate) fn knows(&self, key: &str) -> bool {
        self.known.contains(&key)
    }

    pub(crate) fn get<T>(
        &mut self,
        key: &'static str,
        what: &str,
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>, ConfigError> {
        let (path, value) = self.key(key);
        let Some(value) = value else { return Ok(None) };
        read(value).map(Some).ok_or_else(|| wrong(path, format!("{value} is not {what}")))
    }

    pub(crate) fn text<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, ConfigError> {
        let (path, value) = self.key(key);
        let Some(value) = value else { return Ok(None) };
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => return Err(wrong(path, format!("{value} is not a string"))),
        };
        read(&text).map(Some).map_err(|rule| wrong(path, rule))
    }

    /// A list of strings, which is empty if the key is missing.
    pub(crate) fn strings(&mut self, key: &'static str) -> Result<Vec<String>, ConfigError> {
        let read = |value: &Value| value.as_array()?.iter().map(|entry| entry.as_str().map(str::to_owned)).collect();
        Ok(self.get(key, "a list of strings", read)?.unwrap_or_default())
    }

    pub(crate) fn number(&mut self, key: &'static str) -> Result<Option<u64>, ConfigError> {
        self.get(key, "a non-negative integer", Value::as_u64)
    }

    /// Checks that every key was asked for. Error: an unknown key, with the known one that is most like it.
    pub(crate) fn finish(self) -> Result<(), ConfigError> {
        let Some(unknown) = self.object.keys().find(|key| !self.known.contains(&key.as_str())) else { return Ok(()) };
        let nearest = self.known.iter().max_by_key(|known| common(known, unknown));
        let path = if self.path.is_empty() { unknown.clone() } else { format!("{}.{unknown}", self.path) };
        let hint = nearest.map(|known| format!("; did you mean {known:?}?")).unwrap_or_default();
        Err(wrong(path, format!("unknown key{hint}")))
    }
}

/// Whether a section is switched off by `"enabled": false`.
pub(crate) fn is_off(section: &Value) -> bool {
    section.get("enabled") == Some(&Value::Bool(false))
}

/// How many pairs of neighbouring letters two words share: enough to find the key that was meant.
fn common(a: &str, b: &str) -> usize {
    let pairs = |text: &str| {
        let text: Vec<char> = text.to_lowercase().chars().collect();
        text.windows(2).map(|pair| (pair[0], pair[1])).collect::<Vec<_>>()
    };
    let others = pairs(b);
    pairs(a).iter().filter(|pair| others.contains(pair)).count()
}

pub(crate) fn small(path: &str, value: Option<u64>) -> Result<Option<u32>, ConfigError> {
    value.map(|value| u32::try_from(value).map_err(|_| wrong(path, format!("{value} is too large")))).transpose()
}

pub(crate) fn port(path: &str, value: Option<u64>) -> Result<Option<u16>, ConfigError> {
    let read = |value| u16::try_from(value).ok().filter(|port| *port > 0);
    value.map(|value| read(value).ok_or_else(|| wrong(path, format!("{value} is not between 1 and 65535")))).transpose()
}

/// Merges a section with the one of the same name inside `cluster`. Error: they have different values for one key.
pub(crate) fn both(
    key: &str,
    outer: Option<&Value>,
    inner: Option<&Value>,
) -> Result<Option<(String, Value)>, ConfigError> {
    let path = format!("cluster.{key}");
    let (outer, inner) = match (outer, inner) {
        (None, None) => return Ok(None),
        (Some(outer), None) => return Ok(Some((key.to_owned(), outer.clone()))),
        (None, Some(inner)) => return Ok(Some((path, inner.clone()))),
        (Some(outer), Some(inner)) => (outer, inner),
    };
    let mut whole = outer.as_object().ok_or_else(|| wrong(key, "must be an object"))?.clone();
    for (name, value) in inner.as_object().ok_or_else(|| wrong(&path, "must be an object"))? {
        if whole.get(name).is_some_and(|known| known != value) {
            return Err(wrong(format!("{path}.{name}"), format!("conflicts with {key}.{name}; set only one of them")));
        }
        whole.insert(name.clone(), value.clone());
    }
    Ok(Some((key.to_owned(), Value::Object(whole))))
}
