//! The members of `application.json` that decide which files are sent. Only the server validates the manifest.

use serde_json::Value;

pub(super) struct Manifest {
    /// Code in the BaseX dialect can read any file of its folder, so all of them are sent.
    pub(super) is_basex: bool,
    excluded: Vec<String>,
}

impl Manifest {
    /// Ignores whatever is malformed, so that the server gets to report it.
    pub(super) fn parse(bytes: &[u8]) -> Self {
        let value: Value = serde_json::from_str(&encoding_rs::UTF_8.decode(bytes).0).unwrap_or_default();
        let paths = value["exclude"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let excluded = paths.map(|path| path.trim_start_matches("./").trim_matches('/').to_owned()).collect();
        Self { is_basex: value["dialect"] == "basex", excluded }
    }

    /// Must not match a path that the server would deploy.
    pub(super) fn excludes(&self, path: &str) -> bool {
        let mut rests = self.excluded.iter().filter_map(|excluded| path.strip_prefix(excluded));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_top_level_member_selects_the_dialect() {
        let text = "\u{feff}{ \"dialect\": \"base\\u0078\" }";
        assert!(Manifest::parse(text.as_bytes()).is_basex);
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            assert!(Manifest::parse(&text.encode_utf16().flat_map(unit).collect::<Vec<_>>()).is_basex);
        }
        for text in [r#"{"containers": {"c": {"namespaces": {"dialect": "basex"}}}}"#, "[]", ""] {
            assert!(!Manifest::parse(text.as_bytes()).is_basex, "{text}");
        }
    }
}
