//! Draws a comparison with a peer as an SVG image: one row per case, with both figures and a bar for their ratio.

use crate::comparison::Case;
use crate::markdown::figure;
use anyhow::{Result, ensure};
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

const WIDTH_PX: i32 = 900;
const HEADER_PX: i32 = 62;
const ROW_PX: i32 = 22;
const MARGIN_PX: i32 = 14;

/// The right edges of the two columns of figures.
const OWN_COLUMN_PX: i32 = 360;
const PEER_COLUMN_PX: i32 = 450;

/// The position of a ratio of 1, and the length of the longest bar on either side of it.
const PARITY_PX: i32 = 680;
const BAR_PX: f64 = 160.0;

/// The axis spans at least this factor in each direction, so that small differences look small.
const SPAN: f64 = 4.0;

// Blue and orange can be told apart with any common color vision deficiency.
const FASTER: RGBColor = RGBColor(0, 114, 178);
const SLOWER: RGBColor = RGBColor(213, 94, 0);
const INK: RGBColor = RGBColor(31, 35, 40);
const STRIPE: RGBColor = RGBColor(243, 245, 247);

pub(crate) struct Chart {
    /// The name of the image, without its extension.
    pub(crate) name: &'static str,
    /// Names the unit of the figures.
    pub(crate) title: &'static str,
    pub(crate) peer: &'static str,
    pub(crate) cases: Vec<Case>,
}

fn font(color: &RGBColor, anchor: HPos) -> TextStyle<'static> {
    ("sans-serif", 16).into_font().color(color).pos(Pos::new(anchor, VPos::Center))
}

impl Chart {
    pub(crate) fn svg(&self) -> Result<String> {
        let mut svg = String::new();
        let height = HEADER_PX + ROW_PX * i32::try_from(self.cases.len())? + MARGIN_PX;
        let size = (WIDTH_PX.unsigned_abs(), height.unsigned_abs());
        let area = SVGBackend::with_string(&mut svg, size).into_drawing_area();
        area.fill(&WHITE)?;
        area.draw_text(
            self.title,
            &("sans-serif", 18, FontStyle::Bold).into_font().color(&INK),
            (MARGIN_PX, MARGIN_PX),
        )?;
        let y = HEADER_PX - MARGIN_PX;
        area.draw_text("PhoenixmlDb", &font(&INK, HPos::Right), (OWN_COLUMN_PX, y))?;
        area.draw_text(self.peer, &font(&INK, HPos::Right), (PEER_COLUMN_PX, y))?;
        area.draw_text(&format!("{} is faster", self.peer), &font(&SLOWER, HPos::Right), (PARITY_PX - 8, y))?;
        area.draw_text("PhoenixmlDb is faster", &font(&FASTER, HPos::Left), (PARITY_PX + 8, y))?;

        let span = self.cases.iter().map(Case::factor).fold(SPAN, f64::max);
        for (row, case) in (0..).zip(&self.cases) {
            ensure!(case.own > 0.0 && case.peer > 0.0, "{} has a figure that is not positive", case.name);
            let top = HEADER_PX + row * ROW_PX;
            let y = top + ROW_PX / 2;
            if row % 2 == 0 {
                area.draw(&Rectangle::new([(0, top), (WIDTH_PX, top + ROW_PX)], STRIPE.filled()))?;
            }
            area.draw_text(&case.name, &font(&INK, HPos::Left), (MARGIN_PX, y))?;
            area.draw_text(&figure(case.own), &font(&INK, HPos::Right), (OWN_COLUMN_PX, y))?;
            area.draw_text(&figure(case.peer), &font(&INK, HPos::Right), (PEER_COLUMN_PX, y))?;
            let end = PARITY_PX + (case.speedup.log(span) * BAR_PX).round() as i32;
            let (color, anchor, gap) =
                if case.speedup < 1.0 { (SLOWER, HPos::Right, -5) } else { (FASTER, HPos::Left, 5) };
            area.draw(&Rectangle::new([(PARITY_PX, top + 4), (end, top + ROW_PX - 4)], color.filled()))?;
            area.draw_text(&format!("{}×", figure(case.factor())), &font(&INK, anchor), (end + gap, y))?;
        }
        area.draw(&PathElement::new([(PARITY_PX, HEADER_PX - ROW_PX), (PARITY_PX, height - MARGIN_PX)], INK))?;
        area.present()?;
        drop(area);
        Ok(svg)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn svg(cases: Vec<Case>) -> Result<String> {
        Chart { name: "test", title: "Test", peer: "Peer", cases }.svg()
    }

    #[test]
    fn bars_are_logarithmic_and_point_to_the_faster_system() {
        let svg = svg(vec![Case::of_times("a < b", 1.0, 100.0), Case::of_rates("c", 1.0, 10.0)]).unwrap();
        for expected in [r#"x="680" y="66" width="160""#, "100×", r#"x="600" y="88" width="80""#, "10.0×", "a &lt; b"]
        {
            assert!(svg.contains(expected), "{expected}\n{svg}");
        }
    }

    #[test]
    fn a_figure_of_zero_is_an_error() {
        let error = svg(vec![Case::of_times("lookup", 0.0, 1.0)]).unwrap_err();
        assert_eq!(error.to_string(), "lookup has a figure that is not positive");
    }
}
