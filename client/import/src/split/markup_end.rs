//! Where a comment, an instruction or a declaration of XML ends.

#[derive(Clone, Copy, Default)]
enum Within {
    #[default]
    Markup,
    Quotes(u8),
    Comment,
    Instruction,
}

/// Looks for the end of a piece of markup: a comment, an instruction, or a declaration with all that is nested in it.
/// What is quoted or commented out there may have any number of brackets.
#[derive(Default)]
pub(crate) struct End {
    at: usize,
    within: Within,
    in_subset: bool,
}

impl End {
    /// The length of the piece that a text begins with; `None` if it goes on behind the text. The next call may add to the
    /// text, which always ends with `>`.
    pub(crate) fn of(&mut self, text: &[u8]) -> Option<usize> {
        while let Some(byte) = text.get(self.at) {
            let behind = &text[self.at..];
            let mut length = 1;
            self.within = match (self.within, byte) {
                (Within::Markup, b'<') if behind.starts_with(b"<!--") => {
                    length = b"<!--".len();
                    Within::Comment
                }
                (Within::Markup, b'<') if behind.starts_with(b"<?") => {
                    length = b"<?".len();
                    Within::Instruction
                }
                (Within::Markup, b'"' | b'\'') => Within::Quotes(*byte),
                (Within::Quotes(quote), byte) if quote == *byte => Within::Markup,
                (Within::Comment, b'-') if behind.starts_with(b"-->") => {
                    length = b"--".len();
                    Within::Markup
                }
                (Within::Instruction, b'?') if behind.starts_with(b"?>") => Within::Markup,
                (Within::Markup, b'[' | b']') => {
                    self.in_subset = *byte == b'[';
                    Within::Markup
                }
                (within, _) => within,
            };
            self.at += length;
            if *byte == b'>' && matches!(self.within, Within::Markup) && !self.in_subset {
                return Some(self.at);
            }
        }
        None
    }
}
