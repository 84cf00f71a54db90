//! Bounds of the query engine, each with its unit and reason.

/// Deepest nesting of expressions, in levels. Queries written by people stay under 100. The bound protects the native
/// stack when the tree is dropped.
pub const QUERY_DEPTH_MAX: usize = 2_000;

/// Highest syntax tree, in levels. Chains of operators, calls or clauses make a tree as high as they are long.
pub const QUERY_CHAIN_MAX: usize = 4_000;

/// Longest text of a module, in bytes: offsets are stored in 32 bits.
pub const QUERY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Stack that has to be left before an expression is evaluated, in bytes. With less, evaluation continues on a new
/// segment.
pub const STACK_RED_ZONE_BYTES: usize = 128 * 1024;

/// Size of a stack segment, in bytes.
pub const STACK_SEGMENT_BYTES: usize = 4 * 1024 * 1024;

/// Stack that has to be left before a whole tree is parsed, compiled or dropped, in bytes. These walks are recursive
/// and take a few KiB for each of the levels that [`QUERY_DEPTH_MAX`] and [`QUERY_CHAIN_MAX`] allow.
pub const TREE_RED_ZONE_BYTES: usize = 32 * 1024 * 1024;

/// Size of the stack segment for such walks, in bytes. Only pages that are used take memory.
pub const TREE_SEGMENT_BYTES: usize = 64 * 1024 * 1024;

/// Steps that an evaluation collects before it charges the shared budget. They take a few microseconds.
pub const CHARGE_STEPS_MAX: usize = 1_024;

/// Bytes of text whose writing counts as one step. A long text may be that of a number, which takes long to write.
pub const WRITTEN_BYTES_PER_STEP: u64 = 256;

/// Widest output that a picture of `fn:format-*` may ask for, in characters. No value has as many digits, and a short
/// picture must not make a huge text.
pub const PICTURE_WIDTH_MAX: usize = 4_096;

/// Other containers that the shards get for one join, in containers: each node fetches all of them.
pub const JOINED_CONTAINERS_MAX: usize = 4;

/// Deepest expression that is evaluated over columns, in levels of nesting. That evaluation recurses on a fixed stack.
pub const COLUMN_DEPTH_MAX: usize = 64;

/// Largest fragment that is translated for columns, in operations: the translation analyses each once per level.
pub const COLUMN_OPERATIONS_MAX: usize = 2_000;

/// Matches in columns up to which a shared variable is fetched, in documents: that costs about as much as an operator for each use.
pub const SHARED_DOCUMENTS_MAX: u64 = 128;

/// Values of one condition that an index looks up, in values: each is a search. A longer list gives no condition.
pub const CONDITION_VALUES_MAX: usize = 100_000;

/// Conditions that are derived from one fragment, in conditions: each may cost an index lookup.
pub const CONDITIONS_MAX: usize = 32;

/// Comparisons of one fragment that contribute to conditions, in comparisons: combining them takes quadratic time.
pub const CONDITION_TESTS_MAX: usize = 2_000;

/// Local variables on which the value of a condition may depend, in variables: each is evaluated again for each value.
pub const CONDITION_VARIABLES_MAX: usize = 64;

/// Work for computing the values of a fragment's conditions, in steps: enough to convert the longest list of values.
/// It has no deadline, and the fragment repeats it.
pub const CONDITION_STEPS_MAX: u64 = 2_000_000;

/// Memory for computing the values of a fragment's conditions, in bytes: enough for the longest list of values.
pub const CONDITION_MEMORY_BYTES_MAX: u64 = 64 << 20;

/// Function calls and prolog variables that the search for a projection follows, in calls. It ends recursion, too.
pub const PROJECTION_CALLS_MAX: usize = 128;

/// Highest value of a variable that is inlined, in levels: more than people write. Inlining adds up heights that
/// [`QUERY_CHAIN_MAX`] limits only one by one.
pub const INLINED_HEIGHT_MAX: usize = 200;

/// Deepest nesting of sequence types, in levels. Real types have a few. Matching and printing a type recurse on the
/// stack of the evaluation.
pub const TYPE_DEPTH_MAX: usize = 64;

/// Longest word with wildcards, in characters and wildcards. Matching takes this many passes over a word.
pub const WILDCARD_PIECES_MAX: usize = 1_000;

/// The part of a lenient search that is read, in bytes: a pasted paragraph. Anonymous visitors choose the text.
pub const LENIENT_SEARCH_BYTES_MAX: usize = 1_000;

/// The words, phrases and operators of a lenient search that are read, in tokens. Each costs a pass over every text.
pub const LENIENT_SEARCH_TOKENS_MAX: usize = 64;

/// Longest word that a fuzzy search compares inexactly, in characters. The comparison takes quadratic time.
pub const FUZZY_WORD_CHARS_MAX: usize = 64;

/// Largest edit distance of a fuzzy search, in edits. With more, most words match each other.
pub const FUZZY_ERRORS_MAX: usize = 4;

/// Values in all conditions of a fragment, in bytes: every reference to a variable copies its values again. Later
/// comparisons give no condition.
pub const CONDITION_COPIES_BYTES_MAX: usize = 32 << 20;

/// Longest full-text search for which an index is considered, in bytes. Planning has no memory budget, and a compiled
/// search is a hundred times as large as its text.
pub const CONDITION_SEARCH_BYTES_MAX: usize = 64 << 10;

/// Ancestors that an index condition names, in elements. Each step of a path copies them.
pub const CONDITION_PARENTS_MAX: usize = 64;

/// Memory charged for a module that is loaded at run time, in bytes for each byte of its text: about the size of its plan.
pub const LOADED_BYTES_PER_TEXT_BYTE: u64 = 32;

/// Operations that the planner may copy for one query, in operations. Inlining and filters copy parts of the plan, and
/// copies of copies could grow exponentially. Beyond the limit, a collection is read without a filter.
pub const PLANNER_COPIED_OPERATIONS_MAX: usize = 200_000;

/// Longest name of a container, in bytes, as the database limits it. A longer text is resolved as a URI, and may then
/// name a part of any container.
pub const CONTAINER_NAME_BYTES_MAX: usize = 128;

/// Largest function that is inlined because it reads or receives a collection, in operations: a page or two of code.
pub const INLINED_OPERATIONS_MAX: usize = 1_000;

/// Largest function that is inlined only to expose its conditions, in operations: a line or two of code.
pub const INLINED_SMALL_OPERATIONS_MAX: usize = 40;

/// Deepest chain of inlined calls, in calls: more layers than the modules of an application have.
pub const INLINED_CALLS_MAX: usize = 8;

/// Values of the parameters of one fragment, in values: they travel in one message.
pub const PARAMETER_VALUES_MAX: usize = 100_000;

/// Text of the parameters of one fragment, in bytes: they travel in one message.
pub const PARAMETER_BYTES_MAX: u64 = 8 << 20;

/// Largest selection that counts as small, in documents: fetching it costs about as much as a few requests to all shards.
pub const FEW_DOCUMENTS_MAX: usize = 1_000;

/// Largest input whose keys filter the other side of a join, in documents: looking up more keys is no faster than a scan.
pub const SEMI_JOIN_DOCUMENTS_MAX: usize = 10_000;

/// Documents that one operator keeps for reuse, in bytes of their text, however much memory the host has: reading more
/// only to find that they do not fit would take seconds.
pub const HELD_DOCUMENTS_BYTES_MAX: u64 = 128 << 20;

/// Documents that an operator keeps although the host prefers less, in documents: so few exceed its share only if they are
/// large, and reading those for each use would take far longer.
pub const HELD_DOCUMENTS_MIN: usize = 16;

/// Batches that fit into what one operator may hold, in batches. The lookups of a batch then usually fit as well.
pub const HELD_BATCHES_MAX: u64 = 2;

/// Times that a sort or a join reads a document again before it holds it, in reads. Most documents have fewer tuples.
pub const RELOADS_MAX: u8 = 8;

/// Documents that are read again for the first sorted tuples, in documents: about a page.
pub const RELOADED_DOCUMENTS_MIN: usize = 32;

/// Smallest document that is too costly to read again for each lookup, in bytes of its text: it takes a millisecond.
pub const LARGE_DOCUMENT_BYTES_MIN: u64 = 64 << 10;

/// Name tables that the projected documents of one query share, in tables: each new document is compared with them.
pub const PROJECTED_NAME_TABLES_MAX: usize = 128;

/// Documents that a scan evaluates together, in documents. Their join keys are looked up in one request.
pub const BATCH_DOCUMENTS_MAX: usize = 2_048;

/// Documents that a scan evaluates together, in bytes of their text, however much memory the host has.
pub const BATCH_BYTES_MAX: u64 = 8 << 20;

/// Operations that the compiler copies for the score variables of one query, in operations: thousands of ordinary
/// searches. Each level of nested score variables multiplies the copies.
pub const SCORED_OPERATIONS_MAX: usize = 100_000;

/// Words and operators of a search that is answered from the positions of words, in words. Each text with any of the
/// words is checked against all of them.
pub const WORD_QUERY_PARTS_MAX: usize = 256;

/// Cost of a request to all shards, in documents that could be fetched instead.
pub const REQUEST_COST_DOCUMENTS: usize = 100;

/// Most keys for which an aggregate in a loop is requested key by key, in keys. For more, one
/// request computes all aggregates or fetches their documents.
pub const PUSHED_LOOP_ITEMS_MAX: usize = 8;

/// Shortest sequence that is hashed for repeated comparisons, in items: comparing with a shorter one is as fast.
pub const HASHED_ITEMS_MIN: usize = 16;

/// Hashed sequences that an evaluation keeps, in sequences: one for each list in a typical predicate.
pub const HASHED_SEQUENCES_MAX: usize = 4;

/// Smallest subtree that is indexed for repeated searches, in nodes: walking a smaller one is as fast.
pub const INDEXED_NODES_MIN: u32 = 64;

/// Indexes of one kind over nodes that an evaluation keeps, in indexes: enough for a loop that alternates between objects.
pub const INDEXED_SUBTREES_MAX: usize = 64;

/// Indexes of the keys in predicates that an evaluation keeps, in indexes: one for each lookup in a typical loop.
pub const KEYED_PREDICATES_MAX: usize = 16;

/// Most keys that the items of a predicate may have on average to get an index, in keys: its size stays proportional to theirs.
pub const KEYS_PER_ITEM_MAX: usize = 8;

/// Memory that must be free for each item of a sequence before it is indexed, in bytes: the index takes about half of it.
pub const INDEXED_ITEM_BYTES: u64 = 512;

/// Inputs for which an expression in a function is cached, in inputs: enough for a loop that calls it with a few sequences in turn.
pub const MEMO_CALLS_MAX: usize = 4;

/// Cached expressions that may contain each other, in levels: each level analyzes everything below it.
pub const MEMO_LEVELS_MAX: usize = 8;

/// Largest value that a sort caches for each node of an outer loop, in bytes: enough for an aggregate, but not for a copy of the
/// node's content.
pub const SORTED_MEMO_BYTES_MAX: u64 = 256;

/// Bindings and conditions that a filter is derived from, in clauses. Relating them takes quadratic time, and the first
/// few hundred select as well as all of them.
pub const CHAIN_LINKS_MAX: usize = 256;

/// Most headers that an endpoint sets for one response, in bytes: more than proxies and browsers accept.
pub const RESPONSE_HEADERS_BYTES_MAX: usize = 64 << 10;

/// Modules that one stylesheet imports or includes, counting repetitions, in modules. DocBook has about 60, and modules
/// that each import the next one twice would otherwise take exponential time.
pub const STYLESHEET_MODULES_MAX: usize = 2_000;

/// Deepest nesting of the elements of a stylesheet, in levels. Real ones stay under 50, and the compiler recurses.
pub const STYLESHEET_DEPTH_MAX: usize = 1_000;

/// Memory charged for each element of a stylesheet besides its attributes, in bytes: about the size of an instruction.
pub const STYLESHEET_BYTES_PER_ELEMENT: u64 = 256;

/// Messages that a transformation returns, in messages: one that traces every node must not run out of memory.
pub const LOGGED_MESSAGES_MAX: usize = 1_000;

/// Length of such a message, in characters: a paragraph, but not a dump of the source document.
pub const LOGGED_CHARACTERS_MAX: usize = 1_000;

/// Messages that the error of a transformation repeats, in messages: few, because an error travels in a header.
pub const ERROR_MESSAGES_MAX: usize = 5;

/// Compiled stylesheets that one query keeps, in stylesheets: more than the steps of a pipeline.
pub const RECENT_STYLESHEETS_MAX: usize = 16;

/// Expressions of `xsl:evaluate` that a transformation keeps compiled, in expressions. Others are compiled each time.
pub const PREPARED_EXPRESSIONS_MAX: usize = 1_024;

/// Consecutive tail calls in a stylesheet, in calls. They need no stack, so without a limit an endless
/// recursion would run until the deadline. This many suffice to visit each character of a long book.
pub const TAIL_CALLS_MAX: usize = 10_000_000;

/// Growth of an XSLT output that the budget is not charged for yet, in bytes. It spares most variables the charge.
pub const OUTPUT_UNCHARGED_BYTES_MAX: u64 = 2_048;

/// Memory charged for a node of the namespace axis, in bytes: each is a tree of its own.
pub const NAMESPACE_NODE_BYTES: u64 = 1_024;

/// Shortest sequence for which a predicate is analyzed before it is evaluated, in items: a shorter one is filtered as fast.
pub const ANALYZED_ITEMS_MIN: usize = 16;

/// Memory charged for each version of a map in an accumulator, in bytes: the nodes that one change to a large map copies.
pub const MAP_VERSION_BYTES: u64 = 16 << 10;

/// Most errors that a survey lists for one module. After each, the parser may scan the rest of the text again.
pub const SURVEY_FINDINGS_MAX: usize = 500;

/// Largest session of a visitor as XML, in bytes. Every request of that visitor may read it.
pub const SESSION_BYTES_MAX: usize = 1 << 20;

/// Most names that `dbxml:validate` reads from its option `ignore`. Only a few checks exist, so more are repetitions or mistakes.
pub const IGNORED_CHECKS_MAX: usize = 100;

/// Deepest nesting of the objects of a merge patch, in levels. Each level takes stack, and reads its part of the document
/// again.
pub const MERGE_PATCH_LEVELS_MAX: usize = 32;

/// Values of a key of `fn:sort` by which shards rank a page, in values: a longer list is sorted on the coordinator.
pub(crate) const LIST_SORT_KEYS_MAX: usize = 16;

/// Compared literals that may become variables, in literals: more than an application's query has, and each is one more parameter.
pub const SUBSTITUTED_LITERALS_MAX: usize = 64;

/// Longest number that may become a variable, in characters: every such number is valid.
pub const SUBSTITUTED_NUMBER_CHARS_MAX: usize = 18;

/// Numbers of a vector, in numbers: the largest embeddings in common use have 4,096.
pub const VECTOR_DIMENSIONS_MAX: usize = 4_096;

/// Different words with one prefix that `ft:words` counts, in words: each shard sends all of its own, in about a megabyte.
pub(crate) const SUGGESTED_WORDS_MAX: usize = 100_000;

/// Words that `ft:words` returns without a limit, in words: what fits below a search box.
pub(crate) const SUGGESTIONS_DEFAULT: usize = 10;

/// Last position of a page of search results up to which all earlier results are evaluated in order to count them, in tuples.
/// The alternative is to evaluate those of all hits.
pub(crate) const EVALUATED_TUPLES_MAX: u64 = 1_000;

/// Documents that the uses of a variable share, in bytes: fetching more takes longer than a request for each use.
pub(crate) const SHARED_BYTES_MAX: u64 = 4 << 20;
