//! Serialization parameters — Serialization 3.1 §3.

use crate::Str;
use crate::error::{Result, fail, quoted};
use crate::names::QName;
use crate::serialize::csv_layout::Layout;
use hashbrown::{HashMap, HashSet};
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use std::borrow::Cow;

/// The output method: the form in which a sequence is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named like the method")]
pub enum Method {
    Xml,
    Html,
    Xhtml,
    Text,
    Json,
    Adaptive,
    Csv,
}

impl Method {
    /// The method as parameters name it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Xml => "xml",
            Self::Html => "html",
            Self::Xhtml => "xhtml",
            Self::Text => "text",
            Self::Json => "json",
            Self::Adaptive => "adaptive",
            Self::Csv => "csv",
        }
    }
}

/// Serialization parameters. The defaults are those of the xml method, but without an XML declaration.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each is named like the parameter")]
pub struct Parameters {
    pub method: Method,
    pub version: Option<String>,
    pub html_version: Option<String>,
    pub encoding: String,
    pub indent: bool,
    pub omit_declaration: bool,
    pub standalone: Option<bool>,
    pub doctype_public: Option<String>,
    pub doctype_system: Option<String>,
    pub cdata_section_elements: HashSet<QName>,
    pub suppress_indentation: HashSet<QName>,
    pub item_separator: Option<Str>,
    pub undeclare_prefixes: bool,
    pub escape_uri_attributes: bool,
    pub include_content_type: bool,
    pub media_type: Option<String>,
    pub byte_order_mark: bool,
    pub normalization_form: Option<String>,
    pub character_map: HashMap<char, Str>,
    pub allow_duplicate_names: bool,
    /// `None`: nodes of JSON documents are written as JSON, and other nodes as XML.
    pub json_node_output_method: Option<Method>,
    /// `field-delimiter` and `escape-formulas`, which are not standard parameters.
    pub csv: Layout,
    /// Not a standard parameter, and no query can set it: the host writes each item with [`super::auto::item`].
    pub is_auto: bool,
    /// Like `is_auto`, for the host only: it tries [`super::auto::json_node`] for each item.
    pub json_nodes: bool,
    /// Like `is_auto`, for the host only: it tries [`super::auto::with_value_types`] for each item.
    pub value_types: bool,
}

impl Default for Parameters {
    fn default() -> Self {
        Self {
            method: Method::Xml,
            version: None,
            html_version: None,
            encoding: "UTF-8".to_owned(),
            indent: false,
            omit_declaration: true,
            standalone: None,
            doctype_public: None,
            doctype_system: None,
            cdata_section_elements: HashSet::new(),
            suppress_indentation: HashSet::new(),
            item_separator: None,
            undeclare_prefixes: false,
            escape_uri_attributes: true,
            include_content_type: true,
            media_type: None,
            byte_order_mark: false,
            normalization_form: None,
            character_map: HashMap::new(),
            allow_duplicate_names: false,
            json_node_output_method: None,
            csv: Layout::default(),
            is_auto: false,
            json_nodes: false,
            value_types: false,
        }
    }
}

fn method(value: &str) -> Result<Method> {
    Ok(match value {
        "xml" => Method::Xml,
        "html" => Method::Html,
        "xhtml" => Method::Xhtml,
        "text" => Method::Text,
        "json" => Method::Json,
        "adaptive" => Method::Adaptive,
        "csv" => Method::Csv,
        other => return Err(fail("SEPM0016", format!("{} is not a valid output method", quoted(other)))),
    })
}

impl Parameters {
    /// Whether they need nothing but the markup itself.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.method == Method::Xml
            && !self.indent
            && self.omit_declaration
            && self.standalone.is_none()
            && self.doctype_system.is_none()
            && self.doctype_public.is_none()
            && self.cdata_section_elements.is_empty()
            && self.item_separator.is_none()
            && !self.undeclare_prefixes
            && self.character_map.is_empty()
            && self.normalization_form.is_none()
            && matches!(self.version.as_deref(), None | Some("1.0"))
            && self.encoding.eq_ignore_ascii_case("utf-8")
    }

    /// Sets a parameter from its text. Lists contain names as `Q{uri}local` or local names. Errors: SEPM0016, SEPM0017.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let trimmed = value.trim();
        let truth = || match trimmed {
            "yes" | "true" | "1" => Ok(true),
            "no" | "false" | "0" => Ok(false),
            other => Err(fail("SEPM0016", format!("parameter {name} must be yes or no, not {}", quoted(other)))),
        };
        match name {
            "method" => {
                let local = trimmed.strip_prefix("Q{}").unwrap_or(trimmed);
                self.method = method(local)?;
            }
            "version" => self.version = Some(trimmed.to_owned()),
            "html-version" => match trimmed.parse::<f64>() {
                Ok(_) => self.html_version = Some(trimmed.to_owned()),
                Err(_) => {
                    return Err(fail("SEPM0016", format!("html-version must be a number, not {}", quoted(trimmed))));
                }
            },
            "encoding" => self.encoding = trimmed.to_owned(),
            "indent" => self.indent = truth()?,
            "omit-xml-declaration" => self.omit_declaration = truth()?,
            "standalone" => self.standalone = if trimmed == "omit" { None } else { Some(truth()?) },
            "doctype-public" => {
                let valid = |c: char| c.is_ascii_alphanumeric() || " \r\n-'()+,./:=?;!*#@$_%".contains(c);
                if !trimmed.chars().all(valid) {
                    return Err(fail("SEPM0016", format!("{} is not a valid public identifier", quoted(trimmed))));
                }
                self.doctype_public = Some(trimmed.to_owned());
            }
            "doctype-system" => {
                if trimmed.contains('"') && trimmed.contains('\'') {
                    return Err(fail("SEPM0016", "a system identifier must not contain both single and double quotes"));
                }
                self.doctype_system = Some(trimmed.to_owned());
            }
            "cdata-section-elements" => self.cdata_section_elements.extend(names(trimmed)),
            "suppress-indentation" => self.suppress_indentation.extend(names(trimmed)),
            "item-separator" => self.item_separator = Some(Str::from(value)),
            "undeclare-prefixes" => self.undeclare_prefixes = truth()?,
            "escape-uri-attributes" => self.escape_uri_attributes = truth()?,
            "include-content-type" => self.include_content_type = truth()?,
            "media-type" => self.media_type = Some(trimmed.to_owned()),
            "byte-order-mark" => self.byte_order_mark = truth()?,
            "normalization-form" => self.normalization_form = Some(trimmed.to_owned()).filter(|form| form != "none"),
            "allow-duplicate-names" => self.allow_duplicate_names = truth()?,
            "json-node-output-method" => self.json_node_output_method = Some(method(trimmed)?),
            "field-delimiter" => {
                let wrong = |valid| fail("SEPM0016", format!("field-delimiter must be {valid}, not {}", quoted(value)));
                self.csv.delimiter = Layout::parse_delimiter(value).map_err(wrong)?;
            }
            "escape-formulas" => self.csv.escapes_formulas = truth()?,
            // The engine reads parameter documents, because that takes a resolver.
            "parameter-document" | "use-character-maps" => {}
            other => return Err(fail("SEPM0017", format!("unknown serialization parameter {other}"))),
        }
        Ok(())
    }

    /// Checks combinations of parameters. Errors: SEPM0009, SESU0007, SESU0011, SESU0013.
    pub fn check(&self) -> Result<()> {
        let version = self.version.as_deref();
        if self.method == Method::Xml && !matches!(version, None | Some("1.0" | "1.1")) {
            return Err(fail("SESU0013", format!("XML version {} is not supported", version.unwrap_or_default())));
        }
        let xml = matches!(self.method, Method::Xml | Method::Xhtml);
        if xml && self.undeclare_prefixes && version != Some("1.1") {
            return Err(fail("SEPM0010", "undeclare-prefixes requires version 1.1"));
        }
        let has_document_type = self.doctype_system.is_some() && version.is_some_and(|version| version != "1.0");
        if xml && self.omit_declaration && (self.standalone.is_some() || has_document_type) {
            return Err(fail("SEPM0009", "standalone cannot be specified when the XML declaration is omitted"));
        }
        if let Some(version) = self.html_version.as_deref().or(version)
            && self.method == Method::Html
            && !matches!(version.parse::<f64>(), Ok(v) if (3.2..=5.1).contains(&v))
        {
            return Err(fail("SESU0013", format!("HTML version {version} is not supported")));
        }
        if encoding_rs::Encoding::for_label_no_replacement(self.encoding.as_bytes()).is_none() {
            return Err(fail("SESU0007", format!("encoding {} is not supported", self.encoding)));
        }
        if !matches!(self.normalization_form.as_deref(), None | Some("NFC" | "NFD" | "NFKC" | "NFKD")) {
            return Err(fail("SESU0011", "the normalization form is not supported"));
        }
        Ok(())
    }

    /// Applies the character map to a text and normalises the text between mapped characters (§4, §11). Mapped
    /// characters are not escaped later.
    pub(super) fn parts<'t>(&'t self, text: &'t str) -> impl Iterator<Item = Part<'t>> {
        let mut rest = text;
        std::iter::from_fn(move || {
            let first = rest.chars().next()?;
            if let Some(by) = self.character_map.get(&first) {
                rest = &rest[first.len_utf8()..];
                return Some(Part::Mapped(by));
            }
            let is_mapped = |c| self.character_map.contains_key(&c);
            let end = if self.character_map.is_empty() { None } else { rest.find(is_mapped) };
            let (plain, after) = rest.split_at(end.unwrap_or(rest.len()));
            rest = after;
            Some(Part::Plain(self.normalized(plain)))
        })
    }

    /// Brings text into the normalization form of the parameters.
    #[must_use]
    pub(super) fn normalized<'t>(&self, text: &'t str) -> Cow<'t, str> {
        match self.normalization_form.as_deref() {
            _ if text.is_ascii() => Cow::Borrowed(text),
            Some("NFC") => ComposingNormalizerBorrowed::new_nfc().normalize(text),
            Some("NFKC") => ComposingNormalizerBorrowed::new_nfkc().normalize(text),
            Some("NFD") => DecomposingNormalizerBorrowed::new_nfd().normalize(text),
            Some("NFKD") => DecomposingNormalizerBorrowed::new_nfkd().normalize(text),
            _ => Cow::Borrowed(text),
        }
    }

    /// The version of HTML to write.
    #[must_use]
    pub fn html_version(&self) -> f64 {
        let version = self.html_version.as_deref().or(self.version.as_deref());
        version.and_then(|version| version.parse().ok()).unwrap_or(5.0)
    }
}

/// A piece of text to write.
pub(super) enum Part<'t> {
    /// The replacement that the character map has for a character.
    Mapped(&'t str),
    /// Text that still has to be escaped.
    Plain(Cow<'t, str>),
}

fn names(text: &str) -> impl Iterator<Item = QName> + '_ {
    text.split_ascii_whitespace().map(|name| match name.strip_prefix("Q{").and_then(|rest| rest.split_once('}')) {
        Some((uri, local)) => QName::new("", uri, local),
        None => QName::local(name.rsplit(':').next().unwrap_or(name)),
    })
}
