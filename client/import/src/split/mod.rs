//! Splits one large file into documents: the elements, or the JSON objects and arrays, at a path. The file is read once
//! and never in memory as a whole.
//!
//! | file | what |
//! |---|---|
//! | [`path`] | which elements are documents |
//! | [`xml`], [`json`] | read a file, and give out its documents |
//! | [`element_end`] | where an element ends, even if it is broken |
//! | [`prolog`], [`doctype`], [`inherited`] | what each XML document needs of the file around it |
//! | [`markup_end`] | where a declaration ends |

pub(crate) mod doctype;
pub(crate) mod element_end;
pub(crate) mod inherited;
pub(crate) mod json;
pub(crate) mod markup_end;
pub(crate) mod path;
pub(crate) mod prolog;
pub(crate) mod xml;
