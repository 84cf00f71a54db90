//! Compares our figures with those of a peer.

use crate::markdown::figure;
use anyhow::{Context, Result};

pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) own: f64,
    pub(crate) peer: f64,
    /// Above 1 where PhoenixmlDb is faster.
    pub(crate) speedup: f64,
}

impl Case {
    pub(crate) fn of_times(name: impl Into<String>, own: f64, peer: f64) -> Self {
        Self { name: name.into(), own, peer, speedup: peer / own }
    }

    pub(crate) fn of_rates(name: impl Into<String>, own: f64, peer: f64) -> Self {
        Self { name: name.into(), own, peer, speedup: own / peer }
    }

    /// The lead of whichever system is faster.
    pub(crate) fn factor(&self) -> f64 {
        self.speedup.max(1.0 / self.speedup)
    }
}

/// Sums up times that have no chart. The worst case is named, because a mean can hide a loss.
pub(crate) fn relative_times(peer: &str, cases: &[Case]) -> Result<String> {
    let worst = cases.iter().min_by(|a, b| a.speedup.total_cmp(&b.speedup)).context("there are no cases")?;
    let ratios: Vec<f64> = cases.iter().map(|case| case.own / case.peer).collect();
    Ok(format!(
        "PhoenixmlDb's time divided by {peer}'s has a geometric mean of {}, and is at most {} ({}).",
        figure(geometric_mean(&ratios)),
        figure(worst.own / worst.peer),
        worst.name
    ))
}

pub(crate) fn geometric_mean(values: &[f64]) -> f64 {
    (values.iter().map(|value| value.ln()).sum::<f64>() / values.len() as f64).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_names_the_worst_case() {
        let cases = [Case::of_times("a", 1.0, 8.0), Case::of_times("b", 2.0, 1.0)];
        assert_eq!(
            relative_times("X", &cases).unwrap(),
            "PhoenixmlDb's time divided by X's has a geometric mean of 0.50, and is at most 2.00 (b)."
        );
    }
}
