//! Sends the events of one document to the validators of several languages.

use crate::limits::COPY_BYTES_MAX;
use phoenixmldb_xdm::{Doctype, EventSink, QName, SinkError};

/// What a copy needs for a node, apart from its text.
const NODE_BYTES: usize = 24;

/// A sink that never fails. It keeps the first error of its sinks, and sends them nothing after it.
pub(crate) struct Fanout<'a> {
    pub(crate) first: &'a mut dyn EventSink,
    pub(crate) second: Option<&'a mut dyn EventSink>,
    /// The size of the document so far, if a sink copies it.
    pub(crate) copied_bytes: Option<usize>,
    pub(crate) error: &'a mut Option<SinkError>,
}

impl Fanout<'_> {
    fn send(
        &mut self,
        bytes: usize,
        event: impl Fn(&mut dyn EventSink) -> Result<(), SinkError>,
    ) -> Result<(), SinkError> {
        self.copied_bytes = self.copied_bytes.map(|before| before + bytes);
        let is_short = self.copied_bytes.is_some() && phoenixmldb_memory::check().is_err();
        if is_short || self.held_bytes() > COPY_BYTES_MAX {
            let max = phoenixmldb_memory::request_bytes_max().min(COPY_BYTES_MAX as u64) as usize;
            return Err(SinkError::TooLarge { what: "the memory for validating the document, in bytes,", max });
        }
        event(self.first)?;
        self.second.as_mut().map_or(Ok(()), |second| event(*second))
    }
}

macro_rules! forward {
    ($($event:ident($($argument:ident: $type:ty),*) => $bytes:expr;)*) => {$(
        fn $event(&mut self, $($argument: $type),*) -> Result<(), SinkError> {
            if self.error.is_none() && let Err(error) = self.send($bytes, |sink| sink.$event($($argument),*)) {
                *self.error = Some(error);
            }
            Ok(())
        }
    )*};
}

impl EventSink for Fanout<'_> {
    forward! {
        start_document() => 0;
        start_json() => 0;
        doctype(doctype: &Doctype) => doctype.text.len();
        end_document() => 0;
        start_element(name: &QName) => NODE_BYTES + name.local.len();
        namespace(prefix: &str, uri: &str) => NODE_BYTES + prefix.len() + uri.len();
        attribute(name: &QName, value: &str, is_id: bool) => NODE_BYTES + value.len();
        refers_to_ids() => 0;
        end_element() => 0;
        text(text: &str) => NODE_BYTES + text.len();
        comment(text: &str) => NODE_BYTES + text.len();
        processing_instruction(target: &str, data: &str) => NODE_BYTES + data.len();
    }

    fn held_bytes(&self) -> usize {
        self.copied_bytes.unwrap_or(0)
    }
}
