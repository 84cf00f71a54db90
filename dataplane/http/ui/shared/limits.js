// Limits that keep the page responsive. The API itself accepts more.

/** CodeMirror lays out a whole line at once, and a document without line breaks is one line. */
export const EDITOR_BYTES_MAX = 2 * 1024 * 1024;

/** Servers and proxies limit the size of headers, so larger metadata is saved in a request of its own. */
export const METADATA_HEADER_BYTES_MAX = 4096;

/** A result is held in memory. The query is cancelled beyond this size. */
export const RESULT_CHARACTERS_MAX = 32_000_000;

/** Highlighting creates an element per token, for each item of a page. Longer text starts out collapsed. */
export const HIGHLIGHT_CHARACTERS_MAX = 4000;

/** Each click on collapsed text reveals this much, which a browser lays out without a noticeable pause. */
export const EXPANSION_CHARACTERS = 200_000;

/** The tree and table views parse an item on the main thread. Larger items appear as text. */
export const OUTLINE_CHARACTERS_MAX = 1024 * 1024;

/** Tokenizing arbitrary text as XML can take quadratic time. A longer element in a map is shown as its markup. */
export const CELL_MARKUP_CHARACTERS_MAX = 10_000;

/** Result items, tree nodes and documents are added to the page in groups of this size. */
export const PAGE_ITEMS = 100;

/** Items with distinct keys would otherwise add a column each. */
export const TABLE_COLUMNS_MAX = 50;

/** Browsers give an origin about 5 MB of local storage. */
export const HISTORY_ENTRIES_MAX = 100;

/** Aligning two versions takes memory in the square of the number of changed lines. */
export const DIFFERENCE_EDITS_MAX = 2000;

/** Repetitive documents make the alignment compare the same lines many times, on the main thread. */
export const DIFFERENCE_STEPS_MAX = 10_000_000;

/** Longer lines of a difference are split, so that a page of them is laid out quickly. */
export const DIFFERENCE_LINE_CHARACTERS_MAX = 2000;

/** A larger document is shown read-only up to this size, which the page holds in memory several times. */
export const VIEW_BYTES_MAX = 16 * 1024 * 1024;

/** CodeMirror keeps an object per line. A read-only view omits the lines beyond this number. */
export const VIEW_LINES_MAX = 1_000_000;

/** A read-only view breaks longer lines, so that it lays out only what is visible. */
export const VIEW_LINE_CHARACTERS_MAX = 1000;

/** A regular expression that takes longer is backtracking, and is stopped. */
export const REGEX_TIMEOUT_MS = 5000;

/** Replacing many matches can multiply a text. This leaves room for any edit of a document that the editor opens. */
export const REPLACED_CHARACTERS_MAX = 4 * EDITOR_BYTES_MAX;

/** Each highlighted match is an element of the page. All matches are counted and can be reached. */
export const SEARCH_MARKS_MAX = 400;

/** Names for hints, and for completions without a description, come from this many documents, so that fetching them is quick in any container. */
export const VOCABULARY_DOCUMENTS = 20;

/** JSON keys can be data, and then differ in every document. */
export const VOCABULARY_NAMES_MAX = 2000;

/** Each container costs a query. */
export const VOCABULARY_CONTAINERS_MAX = 4;

/** A larger cluster is shown as tables instead of node cards and a shard map, which would no longer fit a screen. */
export const DRAWN_NODES_MAX = 12;
export const DRAWN_SHARDS_MAX = 64;

/** The tables of nodes and shards have this many rows on a page. */
export const LIVE_TABLE_ROWS = 10;

/** Longer lists of problems, moves and names are abbreviated, so that they do not push the rest off the screen. */
export const LISTED_ENTRIES_MAX = 5;

/** The server returns this many warnings of a write, and an upload lists as many. */
export const SCHEMA_WARNINGS_MAX = 20;

/** The reason for a schema violation can quote a value of any length. */
export const VIOLATION_CHARACTERS_MAX = 500;

/** Nodes that keep changing their state could otherwise add thousands of rows to the Metrics screen. */
export const INCIDENTS_MAX = 50;

/** The server refuses a vector index with more dimensions. */
export const VECTOR_DIMENSIONS_MAX = 4096;

/** Paths that the Structure tab shows at first: a row with its links has dozens of elements. */
export const STRUCTURE_ROWS = 300;

/** An identity provider that takes longer to issue a token is treated as unreachable. */
export const PROVIDER_TIMEOUT_MS = 15_000;

/** A provider's error description comes from the address, and can have any length. */
export const PROVIDER_TEXT_CHARACTERS_MAX = 500;
