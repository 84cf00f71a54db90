//! The schemas that a manifest sets on its containers.

use super::folder::{File, Folder, media_type_of};
use crate::write_id;
use phoenixmldb_proto::v1::{ContainerRules, RulesChange, SetRulesRequest};
use phoenixmldb_xdm::input::decode_text;
use prost::Message;
use std::collections::BTreeMap;

/// The schemas of one container, with the files that they may consist of.
pub(super) struct Schemas {
    pub(super) container: String,
    /// `None` removes the schemas of an earlier deployment.
    rules: Option<ContainerRules>,
    /// By `container/name`. Without any, the stored documents are read.
    pub(super) files: BTreeMap<String, File>,
}

impl Schemas {
    pub(super) fn of(folder: &Folder, container: &str) -> Self {
        let rules = folder.containers[container].rules.clone();
        let mut files = BTreeMap::new();
        let may_be_text = |name: &str| !media_type_of(name).is_some_and(|it| it.starts_with("image/"));
        for main in rules.iter().flat_map(|it| [&it.xml_schema, &it.json_schema, &it.schematron]).flatten() {
            let Some((source, name)) = main.split_once('/') else { continue };
            let documents = folder.containers.get(source).map(|it| &it.documents).filter(|it| it.contains_key(name));
            let texts = documents.into_iter().flatten().filter(|(name, _)| may_be_text(name));
            files.extend(texts.map(|(name, file)| (format!("{source}/{name}"), file.clone())));
        }
        Self { container: container.to_owned(), rules, files }
    }

    /// Changes whenever they have to be set again. `None`: the manifest declares none.
    pub(super) fn digest(&self) -> Option<String> {
        let rules = self.rules.as_ref()?.encode_to_vec();
        let files = self.files.iter().flat_map(|(name, file)| [name.as_bytes(), file.sha256.as_bytes()]);
        Some(hex::encode(write_id::digest(files.chain([&rules[..]]))))
    }

    /// Needs the content of the files.
    pub(super) fn request(&self) -> SetRulesRequest {
        let text = |file: &File| decode_text(file.content.as_ref()?, None).ok();
        let sources = self.files.iter().filter_map(|(name, file)| Some((name.clone(), text(file)?))).collect();
        let change = RulesChange { rules: self.rules.clone(), sources, clear_schemas: true, ..RulesChange::default() };
        SetRulesRequest { container: self.container.clone(), change: Some(change), ..SetRulesRequest::default() }
    }
}
