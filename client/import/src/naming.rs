//! Which name a document gets, and which texts can be none.

use crate::limits::NAMES_KNOWN_MAX;
use crate::position::Origin;
use crate::template::Template;
use phoenixmldb_types::DocumentName;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

/// What the user wants of the names.
#[derive(Default)]
pub(crate) struct Naming {
    /// What all names begin with.
    pub prefix: String,
    /// Whether what can be no name is replaced by the nearest one.
    pub rename: bool,
    /// Names from the content, in place of the files' names.
    pub template: Option<Template>,
    /// Names that the template has made, as hashes: a second document of the same name would replace the first.
    known: HashSet<u64>,
    hasher: RandomState,
}

/// The name that `--rename` gives. Earlier releases had to replace `:` and `%`, and a repeated import must find the
/// same documents.
fn renamed(text: &str) -> DocumentName {
    DocumentName::nearest(&text.replace([':', '%'], "_"))
}

impl Naming {
    #[must_use]
    pub(crate) fn new(prefix: &str, rename: bool, template: Option<Template>) -> Self {
        Self { prefix: prefix.to_owned(), rename, template, ..Self::default() }
    }

    /// The name that a text stands for: itself with its letters composed, or the nearest one if that is wanted. Error:
    /// the text can be no name.
    pub(crate) fn accept(&self, text: &str) -> Result<DocumentName, String> {
        match DocumentName::parse(text) {
            _ if self.rename => Ok(renamed(text)),
            Ok(name) => Ok(name.in_normal_form().unwrap_or(name)),
            Err(error) => Err(format!("{error}; add --rename to import it as {:?}", renamed(text).as_str())),
        }
    }

    /// The name of a document by its content. `None`: it has the name of its file.
    pub(crate) fn by_content(&mut self, content: &[u8], origin: Option<Origin>) -> Result<Option<String>, String> {
        let Some(template) = &self.template else { return Ok(None) };
        let name = self.accept(&(self.prefix.clone() + &template.name(content, origin)?))?;
        if self.known.len() == NAMES_KNOWN_MAX {
            return Err(format!("--name reached its limit of {NAMES_KNOWN_MAX} documents; import the rest separately"));
        }
        if !self.known.insert(self.hasher.hash_one(name.as_str())) {
            return Err(format!("{:?} is already the name of an earlier document in this import", name.as_str()));
        }
        Ok(Some(name.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::atomic::Moment;

    #[test]
    fn what_can_be_no_name_is_refused_with_the_nearest_one() {
        let mut naming = Naming::default();
        assert_eq!(naming.accept("re\u{301}sume\u{301}.xml").unwrap().as_str(), "r\u{E9}sum\u{E9}.xml");
        let refused = naming.accept("what?.xml").unwrap_err();
        assert!(refused.contains("\"what?.xml\" is not valid") && refused.contains("\"what_.xml\""), "{refused}");
        naming.rename = true;
        assert_eq!(naming.accept("what?.xml").unwrap().as_str(), "what_.xml");
    }

    #[test]
    fn no_two_documents_get_one_name() {
        let template = Some(Template::parse("{/a}", Moment::DEFAULT).unwrap());
        let mut naming = Naming { prefix: "p/".into(), template, ..Naming::default() };
        assert_eq!(naming.by_content(b"<a>1</a>", None), Ok(Some("p/1".to_owned())));
        assert_eq!(naming.by_content(b"<a>2</a>", None), Ok(Some("p/2".to_owned())));
        assert!(naming.by_content(b"<a> 1 </a>", None).unwrap_err().contains("\"p/1\""));
        assert_eq!(Naming::default().by_content(b"<a>1</a>", None), Ok(None));
    }
}
