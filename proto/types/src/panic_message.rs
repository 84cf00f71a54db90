//! The message of a panic as logs may have it.

use std::any::Any;

/// What precedes a value in the messages of the standard library: a text that was sliced wrongly, or a debug format.
const VALUE_MARKS: [&str; 4] = ["\"", " of `", " slicing `", " inside '"];

/// The message up to the first text that it quotes, which may be from a document. The panic's location identifies the fault.
#[must_use]
pub fn panic_message(payload: &(dyn Any + Send)) -> String {
    let Some(formatted) = payload.downcast_ref::<String>() else {
        return payload.downcast_ref::<&str>().copied().unwrap_or("panic without a message").to_owned();
    };
    match VALUE_MARKS.iter().filter_map(|mark| formatted.find(mark)).min() {
        Some(end) => format!("{} …", formatted[..end].trim_end()),
        None => formatted.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hint::black_box;
    use std::panic::catch_unwind;

    #[test]
    fn a_message_quotes_no_text() {
        let text = black_box("ü anna");
        let faults: [&(dyn Fn() -> usize + std::panic::RefUnwindSafe); 4] =
            [&|| text[1..].len(), &|| text[99..].len(), &|| text[black_box(4)..black_box(3)].len(), &|| {
                black_box(Err(text)).unwrap()
            }];
        for fault in faults {
            let message = panic_message(&*catch_unwind(fault).unwrap_err());
            assert!(message.len() > 10 && !message.contains("anna") && !message.contains('ü'), "{message}");
        }
        assert_eq!(panic_message(&"a \"fixed\" text"), "a \"fixed\" text");
    }
}
