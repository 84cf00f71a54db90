//! Times a stylesheet: `xslt-bench STYLESHEET INPUT [--runs N] [--output FILE]`.
//!
//! Prints one line of JSON with the time to compile, and the median time to parse the input, transform it and serialize
//! the result, in total and by phase. `tests/bench-xslt/run.py` compares the total with other processors.

#![allow(clippy::print_stdout, reason = "a command line program")]
#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]

use phoenixmldb_conformance::setting::NOW;
use phoenixmldb_conformance::world::file_uri;
use phoenixmldb_conformance::xslt::files::Files;
use phoenixmldb_xdm::{Item, QueryBudget, Str};
use phoenixmldb_xquery::DynamicContext;
use phoenixmldb_xquery::xslt::{CompileOptions, Delivery, Entry, InitialMode, Invocation, Source, Stylesheet};
use std::error::Error;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

/// The allocator of the server, so that times carry over.
#[global_allocator]
static ALLOCATOR: phoenixmldb_allocator::TrackingAllocator = phoenixmldb_allocator::TrackingAllocator;

const USAGE: &str = "usage: xslt-bench STYLESHEET INPUT [--runs N] [--output FILE]";

/// The memory limit of a run, in bytes. It equals the heap that Saxon is given.
const MEMORY_BYTES: u64 = 2 << 30;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xslt-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn elapsed_ms(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1000.0
}

fn run() -> Result<(), Box<dyn Error>> {
    let (mut uris, mut runs, mut output) = (Vec::new(), 5_usize, None);
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        match word.as_str() {
            "--runs" => runs = words.next().and_then(|n| n.parse::<usize>().ok()).filter(|n| *n > 0).ok_or(USAGE)?,
            "--output" => output = Some(words.next().ok_or(USAGE)?),
            path => uris.push(file_uri(Path::new(path))),
        }
    }
    let [stylesheet, input] = uris.as_slice() else { return Err(USAGE.into()) };
    let source = Source::Location(Str::from(stylesheet.as_str()));
    let began = Instant::now();
    let context = DynamicContext::new(NOW, Arc::new(Files::default()));
    let stylesheet = Stylesheet::compile(&source, &CompileOptions::default(), &context)?;
    let compile = elapsed_ms(began);
    let mut samples = Vec::new();
    for _ in 0..runs {
        let began = Instant::now();
        let (bytes, [parse, transform, serialize]) = once(&stylesheet, input)?;
        samples.push([elapsed_ms(began), parse, transform, serialize]);
        if let Some(path) = output.take() {
            std::fs::write(path, bytes)?;
        }
    }
    samples.sort_by(|a, b| a[0].total_cmp(&b[0]));
    let [total, parse, transform, serialize] = samples[runs / 2];
    let phases = format!(r#""parse_ms":{parse:.3},"transform_ms":{transform:.3},"serialize_ms":{serialize:.3}"#);
    println!(r#"{{"compile_ms":{compile:.3},"median_ms":{total:.3},{phases}}}"#);
    Ok(())
}

/// The output of one run, and the durations of its phases in milliseconds.
fn once(stylesheet: &Stylesheet, input: &str) -> Result<(Vec<u8>, [f64; 3]), Box<dyn Error>> {
    let began = Instant::now();
    // A new resolver, because the peers also parse the targets of `document()` in every run.
    let files = Arc::new(Files::default());
    let mut context = DynamicContext::new(NOW, files.clone());
    context.budget = Arc::new(QueryBudget::default().with_memory(MEMORY_BYTES));
    context.context_item = Some(Item::Node(files.parse(input)?));
    let parsed = elapsed_ms(began);
    let entry = Entry::Apply { selection: None, mode: InitialMode::Default };
    let invocation = Invocation { entry, delivery: Delivery::Serialized, ..Invocation::default() };
    let result = stylesheet.transform(&invocation, &context)?.principal;
    let transformed = elapsed_ms(began);
    let bytes = result.parameters.encode(result.serialize(&context.budget)?, true);
    Ok((bytes, [parsed, transformed - parsed, elapsed_ms(began) - transformed]))
}
