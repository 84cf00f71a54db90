//! Loads the documents of a schema, each once, and within the limits of a bundle.

use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::{BUNDLE_BYTES_MAX, BUNDLE_DOCUMENTS_MAX, LISTS_BYTES_MAX};
use crate::text::decode;
use phoenixmldb_xdm::catalog::{self, Catalogs, Identifier};
use phoenixmldb_xdm::limits::CATALOG_BYTES_MAX;
use phoenixmldb_xdm::reference::join;
use std::collections::BTreeMap;

/// Returns the bytes of the document at an absolute URI, or the reason why it cannot. It is only asked for URIs with the
/// scheme of a root. A caller that must distinguish transient failures records them in the closure.
pub type Loader<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<u8>, String>;

pub(crate) struct Sources<'a> {
    loader: Loader<'a>,
    texts: BTreeMap<String, String>,
    roots: BTreeMap<String, Element>,
    schema_bytes: usize,
    list_bytes: usize,
    /// Whether the documents that are added now are code lists.
    reads_lists: bool,
    /// The document that was read last without being added, with its URI.
    peeked: Option<(String, Vec<u8>)>,
    catalogs: Catalogs,
    catalog_bytes: usize,
    unfrozen_catalogs: Vec<(String, Vec<u8>)>,
    /// Whether a catalog has mapped an address.
    has_mapped: bool,
    /// The main document of the schema that is being loaded. Its catalogs apply after those of the referring document.
    main: String,
}

pub(crate) fn scheme(uri: &str) -> Option<&str> {
    uri.split_once(':').map(|(scheme, _)| scheme).filter(|scheme| !scheme.contains('/'))
}

/// The URI that a reference stands for; `None` if it leads out of the database.
pub(crate) fn resolve(base: &str, reference: &str) -> Option<String> {
    // Schemas that were written on Windows have backslashes, which other validators accept there.
    let reference = reference.trim().replace('\\', "/").replace(' ', "%20");
    match (scheme(&reference), scheme(base)) {
        (Some(own), base) => (Some(own) == base).then(|| reference.clone()),
        (None, _) if reference.starts_with("//") => None,
        (None, Some(base)) if reference.starts_with('/') => Some(format!("{base}://{reference}")),
        (None, _) => Some(join(base, &reference)),
    }
}

/// The message for a reference that leads out of the database.
pub(crate) fn outside(reference: &str) -> String {
    format!(
        "{reference} is outside the database; store a copy, and refer to it by a relative path, or {}",
        catalog::advice(reference)
    )
}

impl<'a> Sources<'a> {
    pub(crate) fn new(loader: Loader<'a>) -> Self {
        Self {
            loader,
            texts: BTreeMap::new(),
            roots: BTreeMap::new(),
            schema_bytes: 0,
            list_bytes: 0,
            reads_lists: false,
            peeked: None,
            catalogs: Catalogs::default(),
            catalog_bytes: 0,
            unfrozen_catalogs: Vec::new(),
            has_mapped: false,
            main: String::new(),
        }
    }

    /// Begins the schema whose main document is at `uri`.
    pub(crate) fn of_schema(&mut self, uri: &str) -> &mut Self {
        uri.clone_into(&mut self.main);
        self
    }

    /// The stored document to which a catalog maps an address. A faulty catalog makes it unavailable, which is harmless for an
    /// optional reference.
    pub(crate) fn mapped(&mut self, base: &str, address: &str) -> Result<Option<String>, SchemaError> {
        self.mapped_by(base, Identifier { uri: address, public: None })
    }

    /// The same for a reference that may have a public identifier.
    pub(crate) fn mapped_by(&mut self, base: &str, wanted: Identifier<'_>) -> Result<Option<String>, SchemaError> {
        let mut catalogs = std::mem::take(&mut self.catalogs);
        let main = self.main.clone();
        let read = &mut |file: &str| self.read_catalog(&resolve(base, file)?);
        let found = catalogs.resolve(wanted, &[base, &main], read);
        self.catalogs = catalogs;
        self.has_mapped |= matches!(found, Ok(Some(_)));
        // Once one catalog matters, all are frozen, so that every lookup has the same result in the bundle.
        if self.has_mapped {
            for (uri, content) in std::mem::take(&mut self.unfrozen_catalogs) {
                self.peeked = Some((uri.clone(), content));
                self.text(&uri)?;
            }
        }
        let found = found
            .map_err(|error| SchemaError::new(&error.uri, Some(error.line), SchemaError::UNAVAILABLE, error.message))?;
        Ok(found.and_then(|copy| resolve(base, &copy)))
    }

    /// A catalog that could not be frozen counts as missing, as it will in the bundle.
    fn read_catalog(&mut self, uri: &str) -> Option<Vec<u8>> {
        let content = (self.loader)(uri).ok().filter(|content| catalog::is_catalog(content))?;
        let bytes = self.catalog_bytes + decode(&content).ok()?.len();
        self.catalog_bytes = Some(bytes).filter(|bytes| *bytes <= CATALOG_BYTES_MAX)?;
        self.unfrozen_catalogs.push((uri.to_owned(), content.clone()));
        Some(content)
    }

    /// Reads a document without adding it to the bundle.
    pub(crate) fn peek(&mut self, uri: &str) -> Option<&[u8]> {
        let content = self.fetch(uri).ok()?;
        Some(&self.peeked.insert((uri.to_owned(), content)).1)
    }

    fn fetch(&mut self, uri: &str) -> Result<Vec<u8>, String> {
        let peeked = self.peeked.take().filter(|(peeked, _)| peeked == uri);
        peeked.map_or_else(|| (self.loader)(uri), |(_, content)| Ok(content))
    }

    pub(crate) fn into_texts(self) -> BTreeMap<String, String> {
        self.texts
    }

    pub(crate) fn text(&mut self, uri: &str) -> Result<&str, SchemaError> {
        if !self.texts.contains_key(uri) {
            let error = |code, message| SchemaError::new(uri, None, code, message);
            if self.texts.len() == BUNDLE_DOCUMENTS_MAX {
                let message = format!("the schema consists of more than {BUNDLE_DOCUMENTS_MAX} documents");
                return Err(error(SchemaError::LIMIT, message));
            }
            let bytes = self.fetch(uri).map_err(|reason| error(SchemaError::UNAVAILABLE, reason))?;
            let text = decode(&bytes).map_err(|reason| error(SchemaError::MALFORMED, reason))?;
            self.count(uri, text.len())?;
            self.texts.insert(uri.to_owned(), text);
        }
        Ok(&self.texts[uri])
    }

    fn count(&mut self, uri: &str, bytes: usize) -> Result<(), SchemaError> {
        let (total, max, what) = match self.reads_lists {
            true => (&mut self.list_bytes, LISTS_BYTES_MAX, "that the rules read"),
            false => (&mut self.schema_bytes, BUNDLE_BYTES_MAX, "of the schema"),
        };
        *total += bytes;
        if *total > max {
            let message = format!("the documents {what} exceed {} MiB in total; remove what is not needed", max >> 20);
            return Err(SchemaError::new(uri, None, SchemaError::LIMIT, message));
        }
        Ok(())
    }

    /// The root element of an XML document.
    pub(crate) fn xml(&mut self, uri: &str) -> Result<Element, SchemaError> {
        if let Some(root) = self.roots.get(uri) {
            return Ok(root.clone());
        }
        let root = Element::parse(uri, self.text(uri)?.as_bytes())?;
        self.count(uri, root.content_bytes().saturating_sub(self.texts[uri].len()))?;
        self.roots.insert(uri.to_owned(), root.clone());
        Ok(root)
    }

    /// Loads the document that an element refers to, and returns its URI. A missing document is an error of that element.
    pub(crate) fn locate(&mut self, from: &Element, reference: &str) -> Result<String, SchemaError> {
        let uri = match resolve(from.uri(), reference) {
            Some(uri) if self.texts.contains_key(&uri) || self.peek(&uri).is_some() => uri,
            Some(missing) => self.mapped(from.uri(), &missing).ok().flatten().unwrap_or(missing),
            None => self
                .mapped(from.uri(), reference)?
                .ok_or_else(|| from.error(SchemaError::UNAVAILABLE, outside(reference)))?,
        };
        self.text(&uri).map_err(|error| match error.code.as_str() {
            SchemaError::UNAVAILABLE => from.error(&error.code, format!("cannot read {reference}: {}", error.message)),
            _ => error,
        })?;
        Ok(uri)
    }

    /// As [`Self::referenced`], for a document that rules read as data.
    pub(crate) fn list(&mut self, from: &Element, reference: &str) -> Result<Element, SchemaError> {
        self.reads_lists = true;
        let root = self.referenced(from, reference);
        self.reads_lists = false;
        root
    }

    /// The root of the XML document that an element refers to.
    pub(crate) fn referenced(&mut self, from: &Element, reference: &str) -> Result<Element, SchemaError> {
        let uri = self.locate(from, reference)?;
        self.xml(&uri)
    }
}
