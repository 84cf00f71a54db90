//! Chooses a prefix for each namespace, so that the paths of a description can be used in a query.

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

    /// `written` is the prefix that the documents use, if any.
    pub(crate) fn step(&mut self, local: &str, uri: &str, written: &str, is_attribute: bool) -> String {
        let axis = if is_attribute { "@" } else { "" };
        let default = self.declared.get("").filter(|_| !is_attribute).map_or("", String::as_str);
        match uri {
            _ if local.is_empty() => format!("{axis}*"),
            "" if default.is_empty() => format!("{axis}{local}"),
            "" => format!("Q{{}}{local}"),
            XML_NAMESPACE => format!("{axis}xml:{local}"),
            _ if uri == default => {
                self.used.insert(String::new(), uri.to_owned());
                local.to_owned()
            }
            _ => format!("{axis}{}:{local}", self.prefix(local, uri, written)),
        }
    }

    fn prefix(&mut self, local: &str, uri: &str, written: &str) -> String {
        if let Some(known) = self.chosen.get(uri) {
            return known.clone();
        }
        let declared = self.declared.iter().find(|(prefix, bound)| !prefix.is_empty() && *bound == uri);
        // The first element of a vocabulary often has its name: TEI, html, svg, mods.
        let is_word = local.len() <= 5 && local.bytes().all(|byte| byte.is_ascii_alphabetic());
        let of_name = if is_word { local.to_ascii_lowercase() } else { String::new() };
        let numbered = (self.used.len() + 1..).map(|number| format!("ns{number}"));
        let is_free = |prefix: &String| {
            let is_taken = self.used.contains_key(prefix) || self.declared.contains_key(prefix);
            !(prefix.is_empty() || prefix.starts_with("xml") || is_taken)
        };
        let prefix = declared.map(|(prefix, _)| prefix.clone());
        let prefix = prefix.or_else(|| [written.to_owned(), of_name].into_iter().chain(numbered).find(is_free));
        let prefix = prefix.unwrap_or_default();
        self.used.insert(prefix.clone(), uri.to_owned());
        self.chosen.insert(uri.to_owned(), prefix.clone());
        prefix
    }
}
