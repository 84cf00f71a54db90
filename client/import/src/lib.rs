//! Documents as files: [`Import`] stores files, directories and archives in a container, and [`Export`] writes a container
//! to a directory. Both report through the errors and the observer of [`phoenixmldb_backup::job`], and print nothing.
//!
//! | file | what |
//! |---|---|
//! | `import`, `store`, `numbering` | stores documents in a cluster |
//! | `export` | reads documents from a cluster |
//! | `names` | where a document's file is, and which document a file is; pure |
//! | `folder` | writes documents below one folder |
//! | `settings` | the file that holds a container's settings |
//! | `listing` | finds the files with documents, and says why others have none |
//! | `documents` | reads the documents in a file |
//! | `binary` | which files are binary documents, and their media types |
//! | `clashes` | finds files that would become the same document |
//! | `content` | what a file holds, by its first bytes |
//! | `place`, `archive` | files on disk, on standard input, and in zip and tar archives |
//! | `neighbors`, `dtd_defaults`, `published_catalogs`, `root` | the DTDs, entities and inclusions that documents refer to |
//! | `members` | decompresses gzip, bzip2 and zstd |
//! | `lines`, `split`, `utf8` | files with many documents |
//! | `csv` | files with a document in each row |
//! | `naming`, `template` | which names documents get |
//!
//! ```text
//!  orders/%container               how the container was created, unless that is the default
//!  orders/2026/o1.xml              document 2026/o1.xml
//!  orders/2026/o1.xml%metadata     its metadata, as a JSON object, if it has any
//!  orders/logo.png%media-type      the media type of the binary document logo.png
//!  orders/2026%                    document 2026, because the folder has its name
//! ```

mod archive;
mod binary;
mod clashes;
mod content;
mod csv;
mod documents;
mod dtd_defaults;
mod export;
mod files;
mod folder;
mod import;
pub mod limits;
mod lines;
mod listing;
mod members;
mod names;
mod naming;
mod neighbors;
mod numbering;
mod place;
mod published_catalogs;
mod root;
mod settings;
mod split;
mod store;
mod template;
mod utf8;

#[cfg(test)]
mod listing_test;

pub use binary::{by_extension, is_plain_schema};
pub use content::has_values;
pub use csv::dates::DateFormat;
pub use csv::numbers::Decimal;
pub use csv::options::{CsvOptions, Quote};
pub use documents::Source;
pub use dtd_defaults::{DtdDefaults, NamedCatalog};
pub use export::{Export, Exported};
pub use files::{create_private_folder, from_json, make_private, private_file, replace, replace_unsynced, sync_tree};
pub use import::{Import, ImportOptions, ImportProgress, Imported, shortened};
pub use listing::{Listing, Refusal};
pub use names::PARTIAL;
pub use neighbors::Neighbors;
pub use phoenixmldb_backup::storage::sync_entry;
pub use split::path::SplitPath;
pub use store::Done;
pub use template::Template;
