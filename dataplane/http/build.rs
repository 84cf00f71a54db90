//! Lists the files of `ui/` for `src/console.rs`, which embeds them in the binary.

use std::error::Error;
use std::fmt::Write;
use std::path::Path;
use std::{env, fs};
use walkdir::{DirEntry, WalkDir};

fn is_served(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    !name.starts_with('.') && !name.ends_with(".md")
}

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=ui");
    let mut table = String::from("&[\n");
    for entry in WalkDir::new("ui").sort_by_file_name().into_iter().filter_entry(is_served) {
        let file = entry?.into_path();
        if file.is_dir() {
            continue;
        }
        let name = file.strip_prefix("ui")?.to_str().ok_or("a file name in ui/ is not UTF-8")?;
        writeln!(table, "({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/ui/\", {name:?}))),")?;
    }
    table.push(']');
    fs::write(Path::new(&env::var("OUT_DIR")?).join("console_files.rs"), table)?;
    Ok(())
}
