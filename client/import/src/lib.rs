//! Documents as files: [`Import`] stores files, directories and archives in a container, and [`Export`] writes a container
//! to a directory. Both report through the errors and the observer of [`phoenixmldb_backup::job`], and print nothing.
//!
//! | file | what |
//! |---|---|
//! | `import`, `store`, `existing`, `numbering` | stores documents in a cluster |
//! | `export` | reads documents from a cluster |
//! | `names` | where a document's file is, and which document a file is; pure |
//! | `folder` | writes documents below one folder |
//! | `settings` | the file that holds a container's settings |
//! | `listing`, `found`, `kinds` | finds the files with documents, and says why others have none |
//! | `documents`, `source`, `findings` | reads the documents in a file |
//! | `binary` | which files are binary documents, and their media types |
//! | `clashes` | finds files that would become the same document |
//! | `content` | what a file holds, by its first bytes |
//! | `place`, `archive`, `compression` | files on disk, on standard input, in archives and in compressed files |
//! | `labeling` | which label a document gets |
//! | `marklogic` | the documents and metadata in the archives of mlcp and Flux |
//! | `neighbors`, `dtds`, `published_catalogs`, `root` | the DTDs, entities and inclusions that documents refer to |
//! | `json`, `split`, `csv` | files with many records |
//! | `scanner`, `record`, `position` | what the readers of records share |
//! | `naming`, `template` | which names documents get |
//! | `files` | reads and replaces single files |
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
mod compression;
mod content;
mod csv;
mod documents;
mod dtds;
mod existing;
mod export;
mod files;
mod findings;
mod folder;
mod found;
mod import;
mod json;
mod kinds;
mod labeling;
pub mod limits;
mod listing;
mod marklogic;
mod names;
mod naming;
mod neighbors;
mod numbering;
mod place;
mod position;
mod published_catalogs;
mod record;
mod root;
mod scanner;
mod settings;
mod source;
mod split;
mod store;
mod template;

#[cfg(test)]
mod listing_test;
#[cfg(test)]
mod records_test;

pub use binary::{by_extension, is_plain_schema};
pub use csv::dates::DateFormat;
pub use csv::numbers::Decimal;
pub use csv::options::{CsvOptions, Escapes, Quote};
pub use dtds::{Dtds, NamedCatalog};
pub use existing::Existing;
pub use export::{Export, Exported};
pub use files::{create_private_folder, from_json, make_private, private_file, replace_unsynced, sync_tree};
pub use findings::Unapplied;
pub use import::{Import, ImportOptions, ImportProgress, Imported, shortened};
pub use json::values::has_values;
pub use labeling::Labeling;
pub use listing::Listing;
pub use names::PARTIAL;
pub use neighbors::Neighbors;
pub use source::{Failure, Refusal, Source, Stop};
pub use split::path::SplitPath;
pub use store::Done;
pub use template::Template;
