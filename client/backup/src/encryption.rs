//! Archives in the `age` format: encrypted to public keys, so that a machine that takes backups cannot read them.
//!
//! No error repeats a key, because a secret one may have been passed by mistake.

use crate::error::BackupError;
use crate::input::Input;
use age::secrecy::ExposeSecret;
use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, IdentityFile, Recipient, pq, x25519};
use std::io::{self, Read, Seek, Write};

const MAGIC: &[u8] = b"age-encryption.org/";
const ARMOR: &[u8] = b"-----BEGIN AGE ENCR";

/// Whether a text is or contains a secret key, and must therefore not be shown.
#[must_use]
pub fn has_secret_key(text: &str) -> bool {
    text.to_ascii_uppercase().contains("AGE-SECRET-KEY-")
}

/// The lines of a key file without blanks and comments, however an editor has saved it.
fn key_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// A new key, as `age-keygen` makes it.
pub struct KeyPair {
    pub public_key: String,
    /// The content of an identity file.
    pub identity_file: String,
}

impl KeyPair {
    #[must_use]
    #[allow(deprecated)] // Releases of age before 1.3, which distributions ship, cannot read post-quantum keys.
    pub fn generate() -> Self {
        let identity = x25519::Identity::generate();
        let public_key = identity.to_public().to_string();
        let identity_file = format!("# public key: {public_key}\n{}\n", identity.to_string().expose_secret());
        Self { public_key, identity_file }
    }
}

/// The public keys to which an archive is encrypted. Without any, it is not.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Recipients(Vec<String>);

#[allow(deprecated)] // Most keys in use are X25519 keys.
fn recipient(key: &str) -> Result<Box<dyn Recipient>, BackupError> {
    if has_secret_key(key) {
        return Err(BackupError::PublicKey("a secret key was given in place of its public key".to_owned()));
    }
    let classic = key.parse::<x25519::Recipient>().map(|key| Box::new(key) as Box<dyn Recipient>);
    let parsed = classic.or_else(|_| key.parse::<pq::Recipient>().map(|key| Box::new(key) as Box<dyn Recipient>));
    parsed.map_err(|_| BackupError::PublicKey("it is not a valid public key of age".to_owned()))
}

impl Recipients {
    /// Adds the keys of a text that has one in each line.
    pub fn add(&mut self, text: &str) -> Result<(), BackupError> {
        if key_lines(text).next().is_none() {
            return Err(BackupError::PublicKey("there is no key".to_owned()));
        }
        self.0.extend(key_lines(text).map(str::to_ascii_lowercase));
        self.0.sort();
        self.0.dedup();
        self.encryptor().map(drop)
    }

    /// Sorted, so that equal sets of keys compare equal.
    #[must_use]
    pub fn keys(&self) -> &[String] {
        &self.0
    }

    fn encryptor(&self) -> Result<Encryptor, BackupError> {
        let keys = self.0.iter().map(|key| recipient(key)).collect::<Result<Vec<_>, _>>()?;
        Encryptor::with_recipients(keys.iter().map(Box::as_ref))
            .map_err(|_| BackupError::PublicKey("post-quantum and classic keys cannot be combined".to_owned()))
    }

    pub fn wrap<W: Write>(&self, output: W) -> Result<Output<W>, BackupError> {
        if self.0.is_empty() {
            return Ok(Output(Sink::Plain(output)));
        }
        Ok(Output(Sink::Encrypted(Box::new(self.encryptor()?.wrap_output(output)?))))
    }
}

/// Encrypts what is written, if there are recipients. It is incomplete without [`Output::finish`].
pub struct Output<W>(Sink<W>);

enum Sink<W> {
    Plain(W),
    Encrypted(Box<StreamWriter<W>>),
}

impl<W: Write> Output<W> {
    pub fn finish(self) -> Result<W, BackupError> {
        match self.0 {
            Sink::Plain(output) => Ok(output),
            Sink::Encrypted(stream) => Ok(stream.finish()?),
        }
    }

    fn sink(&mut self) -> &mut dyn Write {
        match &mut self.0 {
            Sink::Plain(output) => output,
            Sink::Encrypted(stream) => stream,
        }
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sink().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.sink().flush()
    }
}

/// The secret keys with which archives are read.
#[derive(Default)]
pub struct Identities {
    keys: Vec<Box<dyn Identity + Send + Sync>>,
    lines: String,
}

impl Identities {
    /// Adds the keys of an identity file.
    pub fn add(&mut self, text: &str) -> Result<(), BackupError> {
        let lines = key_lines(text).collect::<Vec<_>>().join("\n");
        let keys = IdentityFile::from_buffer(lines.as_bytes()).ok().and_then(|file| file.into_identities().ok());
        self.keys.extend(keys.filter(|keys| !keys.is_empty()).ok_or(BackupError::SecretKey)?);
        self.lines.extend([&lines, "\n"]);
        Ok(())
    }

    /// All keys, as an identity file.
    pub(crate) fn lines(&self) -> &str {
        &self.lines
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Decrypts the input if it is encrypted, and otherwise returns it as it is.
    pub fn unwrap(&self, mut input: Input) -> Result<Input, BackupError> {
        let mut head = Vec::new();
        input.rewind()?;
        Read::take(&mut input, MAGIC.len() as u64).read_to_end(&mut head)?;
        input.rewind()?;
        if head == ARMOR {
            return Err(BackupError::Armored);
        }
        if head != MAGIC {
            return Ok(input);
        }
        if self.is_empty() {
            return Err(BackupError::Encrypted);
        }
        let identities = self.keys.iter().map(|identity| identity.as_ref() as &dyn Identity);
        let damaged = || BackupError::damaged("the encryption header", "it is invalid or truncated");
        match Decryptor::new(input).and_then(|decryptor| decryptor.decrypt(identities)) {
            Ok(stream) => Ok(Input::decrypted(stream)),
            Err(DecryptError::NoMatchingKeys) => Err(BackupError::WrongKey),
            Err(DecryptError::Io(error)) => Err(BackupError::unless_unreadable(error, |_| damaged())),
            Err(_) => Err(damaged()),
        }
    }
}
