//! Splits one large file into documents: the elements, or the JSON objects and arrays, at a path. The file is read once
//! and never in memory as a whole.

pub(crate) mod doctype;
pub(crate) mod element_end;
pub(crate) mod inherited;
pub(crate) mod json;
pub(crate) mod markup_end;
pub(crate) mod path;
pub(crate) mod prolog;
pub(crate) mod xml;
