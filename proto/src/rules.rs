//! The rules of a container in the JSON form that the HTTP API and the CLI share.

use crate::v1::{ContainerRules, IgnoredChecks, ValidationMode};
use phoenixmldb_types::ValidationMode as Mode;
use serde_json::{Value, json};

impl From<Option<Mode>> for ValidationMode {
    fn from(mode: Option<Mode>) -> Self {
        match mode {
            None => Self::Unspecified,
            Some(Mode::Strict) => Self::Strict,
            Some(Mode::Warn) => Self::Warn,
        }
    }
}

impl IgnoredChecks {
    /// The form in which a response has the list.
    #[must_use]
    pub fn unless_empty(names: Vec<String>) -> Option<Self> {
        (!names.is_empty()).then_some(Self { names })
    }
}

impl ContainerRules {
    /// The validation mode, if one is specified.
    #[must_use]
    pub fn mode(&self) -> Option<Mode> {
        match self.validation_mode() {
            ValidationMode::Unspecified => None,
            ValidationMode::Strict => Some(Mode::Strict),
            ValidationMode::Warn => Some(Mode::Warn),
        }
    }

    /// Adds the rules that are set to the JSON object of a container.
    pub fn add_to(&self, container: &mut Value) {
        let members = [
            ("xmlSchema", json!(self.xml_schema)),
            ("jsonSchema", json!(self.json_schema)),
            ("schematron", json!(self.schematron)),
            ("schematronPhase", json!(self.schematron_phase)),
            ("ignoredChecks", json!(self.ignored_checks.as_ref().map(|checks| &checks.names))),
            ("validationMode", json!(self.mode())),
            ("schemaDigest", json!(Some(&self.schema_digest).filter(|digest| !digest.is_empty()))),
            ("namespaces", json!(Some(&self.namespaces).filter(|all| !all.is_empty()))),
        ];
        for (name, value) in members.into_iter().filter(|(_, value)| !value.is_null()) {
            container[name] = value;
        }
    }
}
