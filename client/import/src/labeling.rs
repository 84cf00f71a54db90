//! Which label an imported document gets.

use crate::source::Metadata;
use phoenixmldb_types::Label;
use phoenixmldb_types::label::LABEL_KEY;

/// The metadata key with the permissions that a document had in MarkLogic, as `role:capability,…`.
pub(crate) const PERMISSIONS_KEY: &str = "marklogic:permissions";

/// The label that a document has from an export comes first, then that of a role, then the default.
#[derive(Clone, Default, Debug)]
pub struct Labeling {
    /// Roles of MarkLogic with their labels. The first one that may read a document decides.
    pub roles: Vec<(String, Label)>,
    /// For all other documents.
    pub default: Option<Label>,
}

impl Labeling {
    pub(crate) fn labels(&self) -> impl Iterator<Item = &Label> {
        self.roles.iter().map(|(_, label)| label).chain(&self.default).filter(|label| !label.is_none())
    }

    /// `None`: a new document gets no label, and an existing one keeps its own. Error: the document must not be stored.
    pub(crate) fn label_of(&self, metadata: Option<&Metadata>) -> Result<Option<String>, String> {
        let value = |key: &str| metadata.and_then(|metadata| metadata.get(key));
        if let Some(own) = value(LABEL_KEY) {
            return Ok(Some(own.clone()));
        }
        let permissions = value(PERMISSIONS_KEY).into_iter().flat_map(|list| list.split(','));
        let readers = Vec::from_iter(
            permissions
                .filter_map(|one| one.rsplit_once(':'))
                .filter(|(_, it)| it.eq_ignore_ascii_case("read"))
                .map(|(role, _)| role),
        );
        let mapped = self.roles.iter().find(|(role, _)| readers.contains(&role.as_str())).map(|(_, label)| label);
        match mapped.or(self.default.as_ref()) {
            None if !self.roles.is_empty() => {
                let readers = if readers.is_empty() { "none".to_owned() } else { readers.join(", ") };
                Err(format!(
                    "no mapped role may read it (its readers: {readers}); add --map-role ROLE=LABEL, or --label for all such documents"
                ))
            }
            label => Ok(label.map(ToString::to_string)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_that_no_mapped_role_may_read_is_not_published() {
        let roles =
            [("guest", ""), ("staff", "internal")].map(|(role, label)| (role.to_owned(), Label::parse(label).unwrap()));
        let mut labeling = Labeling { roles: roles.into(), default: None };
        let label = |labeling: &Labeling, key: &str, value: &str| {
            labeling.label_of(Some(&[(key.to_owned(), value.to_owned())].into()))
        };
        assert_eq!(label(&labeling, PERMISSIONS_KEY, "staff:read,guest:read"), Ok(Some(String::new())));
        assert_eq!(label(&labeling, PERMISSIONS_KEY, "guest:update,staff:READ"), Ok(Some("internal".into())));
        assert!(label(&labeling, PERMISSIONS_KEY, "board:read").unwrap_err().contains("its readers: board"));
        assert!(labeling.label_of(None).is_err());
        labeling.default = Some(Label::parse("private").unwrap());
        assert_eq!(label(&labeling, PERMISSIONS_KEY, "board:read"), Ok(Some("private".into())));
        assert_eq!(label(&labeling, LABEL_KEY, "embargo"), Ok(Some("embargo".into())));
    }
}
