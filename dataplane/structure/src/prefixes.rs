//! Chooses a prefix for each namespace, so that the paths of a description can be used in a query.

use crate::paths::Path;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use std::collections::BTreeMap;

pub(crate) struct Prefixes<'a> {
    /// The default namespaces of the container, by prefix. The empty prefix is that of elements.
    declared: &'a BTreeMap<String, String>,
    /// The namespaces that the steps so far need, by prefix.
    pub(crate) used: BTreeMap<String, String>,
    /// The same by namespace, without the empty prefix.
    chosen: BTreeMap<String, String>,
}

impl<'a> Prefixes<'a> {
    pub(crate) const fn new(declared: &'a BTreeMap<String, String>) -> Self {
        Self { declared, used: BTreeMap::new(), chosen: BTreeMap::new() }
    }

    pub(crate) fn step(&mut self, path: &Path, is_attribute: bool) -> String {
        let Path { local, uri, .. } = path;
        let axis = if is_attribute { "@" } else { "" };
        let default = self.declared.get("").filter(|_| !is_attribute).map_or("", String::as_str);
        match uri.as_str() {
            _ if local.is_empty() => format!("{axis}*"),
            "" if default.is_empty() => format!("{axis}{local}"),
            "" => format!("Q{{}}{local}"),
            XML_NAMESPACE => format!("{axis}xml:{local}"),
            _ if uri == default => {
                self.used.insert(String::new(), uri.clone());
                local.clone()
            }
            _ => format!("{axis}{}:{local}", self.prefix(path)),
        }
    }

    fn prefix(&mut self, path: &Path) -> String {
        if let Some(known) = self.chosen.get(&path.uri) {
            return known.clone();
        }
        let declared = self.declared.iter().find(|(prefix, uri)| !prefix.is_empty() && **uri == path.uri);
        // The first element of a vocabulary often has its name: TEI, html, svg, mods.
        let is_word = path.local.len() <= 5 && path.local.bytes().all(|byte| byte.is_ascii_alphabetic());
        let of_name = if is_word { path.local.to_ascii_lowercase() } else { String::new() };
        let numbered = (self.used.len() + 1..).map(|number| format!("ns{number}"));
        let is_free = |prefix: &String| {
            let is_taken = self.used.contains_key(prefix) || self.declared.contains_key(prefix);
            !(prefix.is_empty() || prefix.starts_with("xml") || is_taken)
        };
        let prefix = declared.map(|(prefix, _)| prefix.clone());
        let prefix = prefix.or_else(|| [path.prefix.clone(), of_name].into_iter().chain(numbered).find(is_free));
        let prefix = prefix.unwrap_or_default();
        self.used.insert(prefix.clone(), path.uri.clone());
        self.chosen.insert(path.uri.clone(), prefix.clone());
        prefix
    }
}
