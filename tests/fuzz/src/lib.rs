//! A seeded mutation fuzzer. `README.md` lists the targets and explains how to run them for longer.
//!
//! ```text
//!  corpus/KIND + the target's seeds ─► mutate ─► check, which must not panic, overflow the stack or hang
//! ```

#![allow(clippy::disallowed_methods, reason = "a hang is found by measuring")]
#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; what was tried is shown
#![allow(missing_docs)] // only our own tests import this crate

mod mutate;

use mutate::Random;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Longest time for one input, in a build without optimisation on a busy machine.
const SLOW: Duration = Duration::from_secs(10);

/// Number of inputs of each kind in the plain run.
const PLAIN_INPUTS: u64 = 1_500;

/// Failures after which a run stops, because more of them usually have the same cause.
const FAILURES_MAX: usize = 20;

/// A reader of outside input, and the material from which its inputs are made.
pub struct Target<'a, T: ?Sized> {
    /// The name of its directory in the corpus.
    pub kind: &'a str,
    pub seeds: &'a [&'a T],
    /// Tokens of the format, which are inserted anywhere.
    pub pieces: &'a [&'a T],
}

impl Target<'_, str> {
    pub fn fuzz(&self, check: impl Fn(&str)) {
        let known = corpus(self.kind).into_iter().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let texts: Vec<String> = self.seeds.iter().map(|seed| (*seed).to_owned()).chain(known).collect();
        let seeds: Vec<Vec<char>> = texts.iter().map(|text| text.chars().collect()).collect();
        let pieces: Vec<Vec<char>> = self.pieces.iter().map(|piece| piece.chars().collect()).collect();
        run(
            self.kind,
            texts.into_iter().map(String::into_bytes).collect(),
            &|random| mutate::text(random, &seeds, &pieces).into_bytes(),
            &|input| check(std::str::from_utf8(input).unwrap()),
        );
    }
}

impl Target<'_, [u8]> {
    pub fn fuzz(&self, check: impl Fn(&[u8])) {
        let seeds: Vec<Vec<u8>> = self.seeds.iter().map(|seed| seed.to_vec()).chain(corpus(self.kind)).collect();
        let pieces: Vec<Vec<u8>> = self.pieces.iter().map(|piece| piece.to_vec()).collect();
        run(self.kind, seeds.clone(), &|random| mutate::bytes(random, &seeds, &pieces), &check);
    }
}

fn corpus(kind: &str) -> Vec<Vec<u8>> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("corpus").join(kind);
    let mut paths: Vec<PathBuf> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read(path).unwrap()).collect()
}

fn run(kind: &str, seeds: Vec<Vec<u8>>, mutated: &dyn Fn(&mut Random) -> Vec<u8>, check: &dyn Fn(&[u8])) {
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let seconds = number("FUZZ_SECONDS");
    let current = std::env::var_os("FUZZ_CURRENT").map(|path| PathBuf::from(path).with_extension(kind));
    let mut random = Random::new(number("FUZZ_SEED").unwrap_or(1));
    let started = Instant::now();
    let mut inputs = 0_u64;
    let mut failures = 0;
    let mut waiting = seeds.into_iter();
    while failures < FAILURES_MAX {
        let more = seconds.map_or(inputs < PLAIN_INPUTS, |seconds| started.elapsed().as_secs() < seconds);
        let input = match waiting.next() {
            Some(seed) => seed,
            None if more => mutated(&mut random),
            None => break,
        };
        if let Some(current) = &current {
            std::fs::write(current, &input).unwrap();
        }
        let began = Instant::now();
        let ended = catch_unwind(AssertUnwindSafe(|| check(&input)));
        if ended.is_err() || began.elapsed() > SLOW {
            failures += 1;
            println!("FOUND {kind} after {:?}: \"{}\"", began.elapsed(), input.escape_ascii());
            if let Some(current) = &current {
                std::fs::write(current.with_extension(format!("{kind}.{failures}")), &input).unwrap();
            }
        }
        inputs += 1;
    }
    println!("{kind}: {inputs} inputs in {:?}", started.elapsed());
    assert_eq!(failures, 0, "inputs failed; see the lines that start with FOUND");
}
