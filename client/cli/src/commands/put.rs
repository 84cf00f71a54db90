//! `put`: stores a document.

use crate::command::Command;
use crate::commands::get::with_media_type;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::read_input;
use crate::global::Global;
use crate::output::report;
use crate::values::{pair, version};
use crate::warnings::tell_warnings;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::PutDocumentResponse;
use phoenixmldb_client::violations::with_list;
use phoenixmldb_client::{Client, ClientError, Code, PublicError};
use phoenixmldb_import::{Dtds, Neighbors, by_extension, has_values};
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, STREAMED_DOCUMENT_BYTES_MAX};
use phoenixmldb_types::{Label, MediaType, shell};
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::{ParseError, ParseOptions};
use serde_json::json;
use std::io::{BufReader, IsTerminal, Read};
use std::path::{Path, PathBuf};

/// The beginning of a large document in which its DOCTYPE is looked for, in bytes.
const PROLOG_BYTES_MAX: u64 = 4 << 20;

/// Store a document
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster put orders o1.xml order.xml
  echo '<order/>' | phoenixmldb-cluster put orders o2.xml
  phoenixmldb-cluster put site logo.png logo.png --binary
  phoenixmldb-cluster put orders o1.xml order.xml --if-version 470718909188407299")]
pub(crate) struct Put {
    /// Container name
    pub(crate) container: String,
    /// Document name
    pub(crate) name: String,
    /// File with the content, or - for standard input [default: standard input]
    file: Option<PathBuf>,
    /// Store the content byte for byte, instead of parsing it as XML or JSON
    #[arg(long)]
    binary: bool,
    /// Media type of a binary document; implies --binary [default: by the extension of the name or file]
    #[arg(long, value_name = "TYPE", value_parser = MediaType::parse)]
    media_type: Option<MediaType>,
    /// Replace xi:include elements with the files that they refer to, which must be in or below the file's directory
    #[arg(long, conflicts_with_all = ["binary", "media_type"])]
    xinclude: bool,
    /// Warn if the DTD that the document names is missing, so that its attribute defaults cannot be applied
    #[arg(long, conflicts_with_all = ["binary", "media_type"])]
    dtd_defaults: bool,
    /// Locate DTDs with this XML catalog; they must be in or below its directory
    #[arg(long, value_name = "FILE", value_parser = phoenixmldb_import::NamedCatalog::open, conflicts_with_all = ["binary", "media_type"])]
    catalog: Option<phoenixmldb_import::NamedCatalog>,
    /// Fail if the document already exists
    #[arg(long)]
    no_overwrite: bool,
    /// Write only if the current version, as printed by --json, matches; 0 requires that the document does not exist
    #[arg(long, value_parser = version)]
    if_version: Option<u64>,
    /// Metadata entry; repeatable. Replaces all existing metadata
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    metadata: Vec<(String, String)>,
    /// One of the container's labels, or - for none [default: the document keeps its label]
    #[arg(long, value_parser = crate::values::label)]
    label: Option<Label>,
}

impl Put {
    /// The text of the document. `command` is what was typed before the container, for the error.
    pub(crate) fn text(&self, command: &str) -> Result<Vec<u8>, CliError> {
        let file = self.input(command)?;
        self.completed(file, read_input(file)?)
    }

    fn neighbors(&self, file: &Path) -> Neighbors {
        let mut neighbors = if file == Path::new("-") { Neighbors::default() } else { Neighbors::of_file(file) };
        neighbors.expands_inclusions = self.xinclude;
        neighbors.dtds = Dtds::new(self.catalog.clone(), self.dtd_defaults).into();
        neighbors
    }

    /// Whether a document that is streamed from `text` needs other files, which only `import` reads for it.
    fn needs_files(&self, file: &Path, text: &Path) -> std::io::Result<bool> {
        let mut head = Vec::new();
        fs_err::File::open(text)?.take(PROLOG_BYTES_MAX).read_to_end(&mut head)?;
        Ok(self.media_type().is_none() && (self.xinclude || self.neighbors(file).has_dtd(&head)))
    }

    /// A text with what it needs of the files beside it.
    fn completed(&self, file: &Path, text: Vec<u8>) -> Result<Vec<u8>, CliError> {
        if self.media_type().is_some() {
            return Ok(text);
        }
        let neighbors = self.neighbors(file);
        let completed = neighbors.complete(text);
        if let Some(warning) = neighbors.dtds.warning() {
            report(warning);
        }
        completed.map_err(|why| {
            let error = PublicError::new(Code::MalformedDocument, why)
                .help("correct the reference; the files must be in or below the directory of the document");
            ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 0 }.into()
        })
    }

    /// Whether the text is a DTD or a compact grammar. A document with such a name remains a document.
    fn is_plain_schema(&self, text: &[u8]) -> bool {
        let is_no_document = |error: ParseError| !error.needs_other_files;
        phoenixmldb_import::is_plain_schema(&self.name, text)
            && parse_document(text, &ParseOptions::default()).is_err_and(is_no_document)
    }

    /// The file with the text, or `-`.
    fn input(&self, command: &str) -> Result<&Path, CliError> {
        // Without this check, `put` without a file would wait for the operator to type the document.
        if self.file.is_none() && std::io::stdin().is_terminal() {
            let again =
                format!("phoenixmldb-cluster {command} {} FILE", shell::operands([&self.container, &self.name]));
            return Err(CliError::usage("no file was specified, and standard input is a terminal").next(again));
        }
        Ok(self.file.as_deref().unwrap_or(Path::new("-")))
    }

    /// The media type, if the document is to be binary.
    pub(crate) fn media_type(&self) -> Option<&str> {
        let by_file = || by_extension(self.file.as_ref()?.to_str()?);
        let guessed = || by_extension(&self.name).or_else(by_file).unwrap_or(MediaType::UNKNOWN);
        self.media_type.as_ref().map(MediaType::as_str).or_else(|| self.binary.then(guessed))
    }

    /// The condition under which the document is stored, and its metadata.
    pub(crate) fn options(&self) -> PutOptions {
        let metadata = self.metadata.iter().cloned().collect();
        PutOptions {
            no_overwrite: self.no_overwrite,
            if_version: self.if_version,
            label: self.label.as_ref().map(ToString::to_string),
            metadata: (!self.metadata.is_empty()).then_some(metadata),
        }
    }
}

/// The text of a document, where it can be read again for each attempt.
enum Text {
    InMemory(bytes::Bytes),
    File(PathBuf),
    /// What has come from a pipe.
    Spooled(tempfile::TempPath),
}

impl Text {
    /// Keeps in memory only what fits into one message.
    fn read(file: &Path) -> std::io::Result<Self> {
        let is_stdin = file == Path::new("-");
        let is_long = |about: std::fs::Metadata| about.is_file() && about.len() > DOCUMENT_BYTES_MAX as u64;
        if !is_stdin && file.metadata().is_ok_and(is_long) {
            return Ok(Self::File(file.to_owned()));
        }
        let mut input: Box<dyn Read> =
            if is_stdin { Box::new(std::io::stdin().lock()) } else { Box::new(fs_err::File::open(file)?) };
        let mut text = Vec::new();
        if input.by_ref().take(DOCUMENT_BYTES_MAX as u64 + 1).read_to_end(&mut text)? <= DOCUMENT_BYTES_MAX {
            return Ok(Self::InMemory(text.into()));
        }
        let mut spool = tempfile::NamedTempFile::new()?;
        std::io::copy(&mut text.chain(input).take(STREAMED_DOCUMENT_BYTES_MAX as u64 + 1), &mut spool)?;
        Ok(Self::Spooled(spool.into_temp_path()))
    }

    /// The file, unless the text is in memory.
    fn file(&self) -> Option<&Path> {
        match self {
            Self::InMemory(_) => None,
            Self::File(file) => Some(file),
            Self::Spooled(file) => Some(file),
        }
    }

    /// Whether it is a list of JSON values, and not one document.
    fn has_values(&self) -> std::io::Result<bool> {
        match self {
            Self::InMemory(text) => has_values(&mut &text[..]),
            Self::File(file) => has_values(&mut BufReader::new(fs_err::File::open(file)?)),
            Self::Spooled(file) => has_values(&mut BufReader::new(fs_err::File::open(&**file)?)),
        }
    }
}

impl Put {
    async fn put_file(&self, client: &Client, file: &Path) -> Result<PutDocumentResponse, ClientError> {
        if file.metadata().is_ok_and(|about| about.len() > STREAMED_DOCUMENT_BYTES_MAX as u64) {
            let message = format!("the document exceeds the limit of {STREAMED_DOCUMENT_BYTES_MAX} bytes");
            let import =
                format!("phoenixmldb-cluster import {} FILE --split /ELEMENT/ELEMENT", shell::word(&self.container));
            let how = if self.media_type().is_some() { String::new() } else { format!(": {import}") };
            let error = PublicError::new(Code::TooLarge, message).help(format!("split it into smaller documents{how}"));
            return Err(ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 0 });
        }
        let open = || fs_err::File::open(file).map(|file| tokio::fs::File::from_std(file.into()));
        match self.media_type() {
            Some(media_type) => {
                client.put_binary_from(&self.container, &self.name, media_type, open, self.options()).await
            }
            None => client.put_document_from(&self.container, &self.name, open, self.options()).await,
        }
    }
}

impl Command for Put {
    fn aim(&self) -> String {
        format!("store {}/{}", self.container, self.name)
    }

    async fn run(mut self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let text = Text::read(self.input("put")?).map_err(|error| CliError::io(&error))?;
        self.binary |= matches!(&text, Text::InMemory(text) if self.is_plain_schema(text));
        let file = self.input("put")?;
        if let Some(large) = text.file()
            && self.needs_files(file, large).map_err(|error| CliError::io(&error))?
        {
            let flag = if self.xinclude { " --xinclude" } else { "" };
            let error =
                CliError::usage(format!("put reads DTDs and inclusions only for up to {DOCUMENT_BYTES_MAX} bytes"));
            return Err(error.next(format!("phoenixmldb-cluster import {} FILE{flag}", shell::word(&self.container))));
        }
        let text = match text {
            Text::InMemory(text) => Text::InMemory(self.completed(file, text.into())?.into()),
            large @ (Text::File(_) | Text::Spooled(_)) => large,
        };
        let answer = match &text {
            Text::InMemory(text) => match self.media_type() {
                Some(media_type) => {
                    client.put_binary(&self.container, &self.name, media_type, text.clone(), self.options()).await
                }
                None => client.put_document_with(&self.container, &self.name, text.clone(), self.options()).await,
            },
            Text::File(file) => self.put_file(&client, file).await,
            Text::Spooled(file) => self.put_file(&client, file).await,
        };
        let answer = answer.map_err(|error| {
            let is_list = error.code() == Some(Code::MalformedDocument) && text.has_values().unwrap_or(false);
            let error = CliError::from(error);
            let file = self.file.as_ref().map_or_else(|| "-".to_owned(), shell::path);
            let import =
                format!("store each value as a document: phoenixmldb-cluster import {} {file}", self.container);
            if is_list { error.next(import) } else { error }
        })?;
        let info = answer.document.unwrap_or_default();
        if !info.name.is_empty() && info.name != self.name {
            out.note(&format!("stored as {}: the name was normalized to Unicode NFC", info.name));
        }
        tell_warnings(&info.warnings);
        if out.json() {
            let value = json!({ "container": info.container, "name": info.name, "version": info.version.to_string(), "shard": info.shard, "nodes": info.nodes, "bytes": info.bytes });
            out.value("Document", &with_list(with_media_type(value, &info), "warnings", &info.warnings))?;
        }
        Ok(Exit::Ok)
    }
}
