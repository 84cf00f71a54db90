//! Colours and modifiers by meaning. A colour only repeats what a word or a symbol says, so that nothing is lost
//! without colours.
//!
//! The palette `mono` sets no colour at all. With `NO_COLOR` the terminal library would write a colour as a full reset,
//! which also ends bold and reversed text.

use ratatui::style::{Color, Modifier, Style};

/// Which colours are used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
pub enum Palette {
    /// Green, yellow and red.
    #[default]
    Default,
    /// Blue and orange, for color-blind users.
    Cb,
    /// No color; bold, dim and reverse video only.
    Mono,
}

impl Palette {
    #[must_use]
    pub fn next(self) -> Self {
        match self {
            Self::Default => Self::Cb,
            Self::Cb => Self::Mono,
            Self::Mono => Self::Default,
        }
    }

    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Cb => "cb",
            Self::Mono => "mono",
        }
    }
}

/// The meaning of a text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ink {
    Plain,
    Dim,
    Title,
    Good,
    /// The operator should look at it.
    Warn,
    /// The operator has to act.
    Bad,
    /// A key, a command, or a leader.
    Accent,
    Selected,
    /// Load compared with the hottest shard, from 0 (none) to 4.
    Heat(u8),
}

#[must_use]
pub fn style(palette: Palette, ink: Ink) -> Style {
    let plain = Style::new();
    let bold = plain.add_modifier(Modifier::BOLD);
    match ink {
        Ink::Plain | Ink::Heat(0) => plain,
        Ink::Selected => plain.add_modifier(Modifier::REVERSED),
        Ink::Title => bold,
        Ink::Dim => match palette {
            Palette::Default | Palette::Cb => plain.fg(Color::DarkGray),
            Palette::Mono => plain.add_modifier(Modifier::DIM),
        },
        Ink::Good => match palette {
            Palette::Default => plain.fg(Color::Green),
            Palette::Cb => plain.fg(Color::LightBlue),
            Palette::Mono => plain,
        },
        Ink::Warn => match palette {
            Palette::Default => plain.fg(Color::Yellow),
            Palette::Cb => plain.fg(Color::Indexed(179)),
            Palette::Mono => bold,
        },
        Ink::Bad => match palette {
            Palette::Default => bold.fg(Color::Red),
            Palette::Cb => bold.fg(Color::Indexed(208)),
            Palette::Mono => bold,
        },
        Ink::Accent => match palette {
            Palette::Default | Palette::Cb => plain.fg(Color::Cyan),
            Palette::Mono => bold,
        },
        Ink::Heat(level) => {
            let colors = match palette {
                Palette::Default => [Color::Blue, Color::Cyan, Color::Yellow, Color::Red],
                Palette::Cb => [24, 67, 179, 208].map(Color::Indexed),
                Palette::Mono => return if level < 4 { plain } else { bold },
            };
            plain.fg(colors[usize::from(level.min(4)) - 1])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INKS: [Ink; 9] =
        [Ink::Plain, Ink::Dim, Ink::Title, Ink::Good, Ink::Warn, Ink::Bad, Ink::Accent, Ink::Selected, Ink::Heat(4)];

    #[test]
    fn the_mono_palette_sets_no_colour() {
        for ink in INKS {
            let style = style(Palette::Mono, ink);
            assert_eq!((style.fg, style.bg), (None, None), "{ink:?}");
        }
    }

    #[test]
    fn good_and_bad_differ_in_every_palette() {
        for palette in [Palette::Default, Palette::Cb, Palette::Mono] {
            assert_ne!(style(palette, Ink::Good), style(palette, Ink::Bad), "{palette:?}");
        }
    }
}
