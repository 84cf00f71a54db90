//! Compiles the `.proto` files in `public/` and `internal/` to Rust, without `protoc`. Generated code is not committed.
//!
//! The file descriptors of the public interfaces are stored as well, for the server's reflection service.

#![allow(clippy::print_stdout)] // how a build script talks to cargo

mod stubs;
mod unary;

use std::{env, error::Error, ffi::OsStr, fs, path::PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    let mut files = Vec::new();
    for folder in ["public", "internal"] {
        println!("cargo:rerun-if-changed={folder}");
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.extension() == Some(OsStr::new("proto")) {
                println!("cargo:rerun-if-changed={}", path.display());
                files.push(path);
            }
        }
    }
    files.sort();
    let descriptors = protox::compile(&files, ["public", "internal"])?;
    let public = protox::compile(files.iter().filter(|path| path.starts_with("public")), ["public"])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("public.bin"), prost::Message::encode_to_vec(&public))?;
    prost_build::Config::new()
        .service_generator(Box::new(unary::Generator::new()))
        .bytes(["."])
        .btree_map([
            ".phoenixmldb.admin.v1.ProviderSettings",
            ".phoenixmldb.admin.v1.SignInProvider",
            ".phoenixmldb.v1.Metadata",
            ".phoenixmldb.v1.ContainerRules",
            ".phoenixmldb.v1.RulesChange",
            ".phoenixmldb.v1.GetRulesResponse",
            ".phoenixmldb.v1.DescribeContainerResponse",
        ])
        .type_attribute(".phoenixmldb.admin.v1", "#[derive(serde::Serialize, serde::Deserialize)]")
        .type_attribute(".phoenixmldb.admin.v1", "#[serde(default, rename_all = \"camelCase\")]")
        .field_attribute(".phoenixmldb.admin.v1.ShardView.resolved_timestamp", "#[serde(with = \"crate::json\")]")
        .field_attribute(".phoenixmldb.admin.v1.DataLossView.intact_timestamp", "#[serde(with = \"crate::json\")]")
        .field_attribute(".phoenixmldb.admin.v1.DataLossView.resumed_timestamp", "#[serde(with = \"crate::json\")]")
        .field_attribute(
            ".phoenixmldb.admin.v1.StandbyView.safe_timestamp",
            "#[serde(with = \"crate::json::optional\")]",
        )
        .field_attribute(
            ".phoenixmldb.admin.v1.StandbyView.common_timestamp",
            "#[serde(with = \"crate::json::optional\")]",
        )
        .field_attribute(".phoenixmldb.admin.v1.FormerExpiry.until_timestamp", "#[serde(with = \"crate::json\")]")
        .compile_fds(descriptors)?;
    Ok(())
}
