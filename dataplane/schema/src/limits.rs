//! The limits of schemas and of validation.

/// Most violations in a report. More would not help to fix a document, and a report has to fit in an error message.
pub const VIOLATIONS_MAX: usize = 20;

/// Longest path, code or reason of a violation. They may quote values of any length.
pub const REASON_BYTES_MAX: usize = 500;

/// Most element names that a violation offers as alternatives. A paragraph in TEI allows hundreds.
pub const EXPECTED_NAMES_MAX: usize = 8;

/// Most text of the schemas in a bundle, also after its entities are expanded. Compiled, they take many times as much memory.
pub const BUNDLE_BYTES_MAX: usize = 16 << 20;

/// Most text of the code lists that its rules read. A bundle is stored as one document, which has to fit into a message.
pub const LISTS_BYTES_MAX: usize = 60 << 20;

/// Most documents in a bundle. Each is a separate read.
pub const BUNDLE_DOCUMENTS_MAX: usize = 1_000;

/// Most compiled schemas in a cache, measured by their texts, patterns and code lists. The largest
/// bundle has to fit twice, because it may be replaced while it is in use.
pub const CACHE_BYTES_MAX: u64 = 160 << 20;

/// Most schemas that one query keeps compiled. A query may construct a new schema for every call.
pub const QUERY_SCHEMAS_MAX: usize = 16;

/// Deepest nesting of a schema's elements, inclusions or parentheses, which are compiled recursively.
pub const SCHEMA_DEPTH_MAX: usize = 128;

/// Most particles and attributes in one type, after groups and repetitions are expanded. Checking a content model for ambiguity
/// takes more than linear time.
pub const TYPE_PARTICLES_MAX: u64 = 2_500;

/// The same for all types of an XML Schema together, which bounds its memory.
pub const SCHEMA_PARTICLES_MAX: u64 = 1_000_000;

/// Most pairs of particles within a type, for all types together. The check for ambiguity compares them.
pub const PARTICLE_PAIRS_MAX: u64 = 25_000_000;

/// Deepest nesting of numeric `maxOccurs` values in one content model, whose states multiply. A value above 16 counts twice, and
/// four times if what it repeats can be empty.
pub const NESTED_COUNTS_MAX: u32 = 8;

/// Most consecutive digits in a value that may be a number. Parsing one takes quadratic time.
pub const DIGITS_MAX: usize = 10_000;

/// Most character ranges in the patterns of a schema, after repetitions are expanded. Their automata grow in proportion.
pub const PATTERN_RANGES_MAX: u64 = 2_000_000;

/// Most character ranges in one pattern of an XML Schema before it is split, if it can be. The automaton then takes about a megabyte.
pub const REPEATED_RANGES_MAX: u64 = 20_000;

/// Most backtracking steps for one match of a JSON Schema pattern with lookaround or backreferences. Other patterns do not
/// backtrack.
pub const PATTERN_BACKTRACKS_MAX: usize = 100_000;

/// Most small XML Schemas that one thread keeps ready.
pub const THREAD_SCHEMAS_MAX: usize = 32;

/// Most memory, as estimated, of an XML Schema that each thread compiles for itself, which takes milliseconds.
pub const SMALL_SCHEMA_BYTES_MAX: usize = 256 << 10;

/// Most threads for one larger XML Schema. Each has its own copy.
pub const SCHEMA_WORKERS_MAX: usize = 16;

/// Most threads for all such schemas together.
pub const WORKERS_MAX: usize = 128;

/// Size of the events that such a thread validates before it turns to another document.
pub const EVENT_BATCH_BYTES_MAX: usize = 128 << 10;

/// Most memory, as estimated, of the copies on these threads. A small node keeps no more than one request may use. The copies of
/// small schemas may take another quarter of that.
pub const THREAD_SCHEMAS_BYTES_MAX: usize = 512 << 20;

/// Most copies of one XML Schema or RELAX NG schema that wait for a thread.
pub const SPARE_SCHEMAS_MAX: usize = 4;

/// Most memory that the names of validated documents may add to an XML Schema before it is compiled again.
pub const INTERNED_BYTES_MAX: usize = 4 << 20;

/// Most memory of such names in a large XML Schema, which stays in use while it is compiled again.
pub const WORKER_INTERNED_BYTES_MAX: usize = 16 << 20;

/// Most elements of a RELAX NG schema, after its inclusions are expanded. All of TEI has some tens of thousands.
pub const GRAMMAR_ELEMENTS_MAX: usize = 500_000;

/// Deepest nesting of its patterns within one element, including references, which are expanded recursively.
pub const GRAMMAR_DEPTH_MAX: usize = 2_000;

/// Most memory, as estimated, of its patterns. A validation may add as much for the states that it has reached.
pub const GRAMMAR_BYTES_MAX: usize = 32 << 20;

/// Memory of remembered states at which a validation forgets them. Each concurrent validation has its own.
pub const GRAMMAR_CACHE_BYTES_MAX: usize = 8 << 20;

/// Most memory of the states that all RELAX NG schemas together keep between documents. Without them, validation is slower.
pub const SPARE_GRAMMARS_BYTES_MAX: usize = 64 << 20;

/// Longest namespace or base URI in a RELAX NG schema. It is written once, but processed for every pattern that inherits it.
pub const INHERITED_URI_BYTES_MAX: usize = 2_048;

/// Most prefixes that a file in the compact syntax declares. They are searched in turn.
pub const COMPACT_PREFIXES_MAX: usize = 1_000;

/// Most steps for compiling a RELAX NG schema, or for one event of a document. Neither can be interrupted.
pub const GRAMMAR_STEPS_MAX: u64 = 50_000_000;

/// Most states of one content model in a DTD, where a choice of names counts as one. Each open element keeps a set of them.
pub const CONTENT_MODEL_STATES_MAX: u16 = 5_000;

/// Most objects in a JSON Schema. It bounds the length of a chain of references, and with it the stack.
pub const JSON_SCHEMA_OBJECTS_MAX: usize = 50_000;

/// Deepest nesting of a JSON Schema and of a document that it validates, because both are read recursively.
pub const JSON_DEPTH_MAX: usize = 256;

/// Most errors that JSON Schema validation collects, including those of alternatives. Beyond it, only the first is reported.
pub const JSON_ERRORS_MAX: u64 = 100_000;

/// Most branches of a JSON Schema's choices that get a guard. Without one, listing violations only takes longer.
pub const GUARDS_MAX: usize = 5_000;

/// Most memory of the constant members that are copied into one guard.
pub const GUARD_BYTES_MAX: usize = 512;

/// Most subschemas that are searched for constants, for one branch or member. References can be circular.
pub const GUARD_SUBSCHEMAS_MAX: usize = 16;

/// Most steps of that search in a whole schema, in which many branches can refer to one large definition.
pub const GUARD_STEPS_MAX: usize = 2_000_000;

/// Most elements of a Schematron schema, after inclusions and abstract rules and patterns are expanded.
pub const SCHEMATRON_ELEMENTS_MAX: usize = 200_000;

/// Most text in the stylesheet of a Schematron schema. The parameters of abstract patterns can multiply its size.
pub const SCHEMATRON_STYLESHEET_BYTES_MAX: usize = 64 << 20;

/// Most names that are looked up because a Schematron schema may compute them. Each is a separate read.
pub const SCHEMATRON_NAMES_MAX: usize = 500;

/// Most memory for each copy of a document that JSON Schema or Schematron needs. A streamed document can exceed a node's memory.
pub const COPY_BYTES_MAX: usize = 512 << 20;

/// Most steps of JSON Schema or Schematron for one document, apart from [`NODE_STEPS_MAX`]. Unlike a deadline, it gives the same
/// verdict on every node and in every retry.
pub const STEPS_MAX: u64 = 50_000_000;

/// Additional steps for each node of a document, so that linear rules accept any size.
pub const NODE_STEPS_MAX: u64 = 1_000;

/// The stack for compiling a schema and for following long chains of references. Only the pages that are used take memory.
pub const LARGE_STACK_BYTES: usize = 256 << 20;

/// The stack that must be free to validate a document: enough for [`JSON_DEPTH_MAX`] and [`SCHEMA_DEPTH_MAX`].
pub const FREE_STACK_BYTES: usize = 512 << 10;
