//! Programs that were generated from the API of an earlier release have to keep working.
//!
//! `released/api.txt` lists everything on which such programs rely, one item per line. `./check --write-golden` adds new items
//! to it. Removing a line breaks programs, and needs an upgrade step in the changelog.

#![allow(clippy::unwrap_used)] // a file that cannot be read is a failed test

use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use std::collections::BTreeSet;
use std::path::Path;

/// Everything on which programs rely: numbers and types of fields, numbers of enum values, requests and responses of
/// methods.
fn promises() -> BTreeSet<String> {
    let files = FileDescriptorSet::decode(phoenixmldb_proto::DESCRIPTORS).unwrap();
    let mut found = BTreeSet::new();
    for file in
        files.file.iter().filter(|file| !file.package().contains("internal") && !file.package().starts_with("google"))
    {
        let package = file.package();
        file.message_type.iter().for_each(|message| fields(package, message, &mut found));
        file.enum_type.iter().for_each(|values| numbers(package, values, &mut found));
        for service in &file.service {
            for method in &service.method {
                let stream = |streams: bool| if streams { "stream " } else { "" };
                let takes = format!("{}{}", stream(method.client_streaming()), method.input_type());
                let gives = format!("{}{}", stream(method.server_streaming()), method.output_type());
                found.insert(format!("{package}.{}/{} ({takes}) -> {gives}", service.name(), method.name()));
            }
        }
    }
    found
}

fn fields(scope: &str, message: &DescriptorProto, found: &mut BTreeSet<String>) {
    let scope = format!("{scope}.{}", message.name());
    for field in &message.field {
        let repeated = if field.label() == Label::Repeated { "repeated " } else { "" };
        let kind = match field.r#type() {
            Type::Message | Type::Enum => field.type_name().to_owned(),
            scalar => scalar.as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        };
        found.insert(format!("{scope}.{} = {} {repeated}{kind}", field.name(), field.number()));
    }
    message.nested_type.iter().for_each(|inner| fields(&scope, inner, found));
    message.enum_type.iter().for_each(|inner| numbers(&scope, inner, found));
}

fn numbers(scope: &str, values: &EnumDescriptorProto, found: &mut BTreeSet<String>) {
    for value in &values.value {
        found.insert(format!("{scope}.{}.{} = {}", values.name(), value.name(), value.number()));
    }
}

#[test]
fn the_public_api_keeps_every_item_of_its_list() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/api.txt");
    let listed: BTreeSet<String> = std::fs::read_to_string(&path).unwrap().lines().map(str::to_owned).collect();
    let today = promises();
    let broken = Vec::from_iter(listed.difference(&today));
    assert!(broken.is_empty(), "missing or changed: {broken:#?}");
    if std::env::var("PHOENIXMLDB_GOLDEN").is_ok_and(|mode| mode == "write") {
        return std::fs::write(&path, Vec::from_iter(today).join("\n") + "\n").unwrap();
    }
    let unlisted = Vec::from_iter(today.difference(&listed));
    assert!(unlisted.is_empty(), "run ./check --write-golden to add these to the list: {unlisted:#?}");
}
