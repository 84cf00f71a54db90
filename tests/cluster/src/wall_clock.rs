//! A time of day that a test can set for the processes it starts. libfaketime crashes with the server's allocator.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub struct WallClock {
    library: PathBuf,
    offset: PathBuf,
}

impl WallClock {
    /// Compiles the library into `folder`.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        let source = folder.join("wall_clock.c");
        std::fs::write(&source, include_str!("wall_clock.c")).unwrap();
        let library = source.with_extension("so");
        assert!(
            Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status().unwrap().success()
        );
        Self { library, offset: source.with_extension("offset") }
    }

    /// The environment of a process that follows this clock.
    #[must_use]
    pub fn variables(&self) -> [(&str, &str); 2] {
        [("LD_PRELOAD", self.library.to_str().unwrap()), ("WALL_CLOCK_OFFSET", self.offset.to_str().unwrap())]
    }

    pub fn set_ahead(&self, offset: Duration) {
        std::fs::File::create(&self.offset).unwrap().set_len(offset.as_secs()).unwrap();
    }
}
