//! Compares our figures with those of a peer, and sums up the result.

use crate::markdown::figure;

/// Two figures count as level unless one exceeds the other by this factor.
const MARGIN: f64 = 1.1;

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

/// Says how often PhoenixmlDb is faster and slower than a peer, and where the peer's lead is largest.
pub(crate) fn verdict(peer: &str, cases: &[Case]) -> String {
    let faster = cases.iter().filter(|case| case.speedup > MARGIN).count();
    let slower = cases.iter().filter(|case| case.speedup < 1.0 / MARGIN).count();
    let total = cases.len();
    let level = total - faster - slower;
    let counts = format!("PhoenixmlDb is faster than {peer} in {faster} of {total} cases");
    let counts = match (level, slower) {
        (0, 0) => format!("{counts}."),
        _ if slower == total => format!("PhoenixmlDb is slower than {peer} in every case."),
        (0, _) => format!("{counts} and slower in {slower}."),
        (_, 0) => format!("{counts} and within 10% in {level}."),
        _ => format!("{counts}, within 10% in {level} and slower in {slower}."),
    };
    match cases.iter().min_by(|a, b| a.speedup.total_cmp(&b.speedup)) {
        Some(Case { name, speedup, .. }) if slower > 0 => {
            format!("{counts} {peer} leads by up to a factor of {} ({name}).", figure(1.0 / *speedup))
        }
        _ => counts,
    }
}

pub(crate) fn geometric_mean(values: &[f64]) -> f64 {
    (values.iter().map(|value| value.ln()).sum::<f64>() / values.len() as f64).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_follows_the_figures() {
        let case = |name: &str, speedup: f64| Case::of_rates(name, speedup, 1.0);
        assert_eq!(verdict("X", &[case("a", 2.0), case("b", 3.0)]), "PhoenixmlDb is faster than X in 2 of 2 cases.");
        assert!(verdict("X", &[case("a", 0.5)]).starts_with("PhoenixmlDb is slower than X in every case. X leads"));
        assert_eq!(
            verdict("X", &[case("a", 2.0), case("b", 0.95), case("c", 0.25), case("d", 0.5)]),
            "PhoenixmlDb is faster than X in 1 of 4 cases, within 10% in 1 and slower in 2. \
             X leads by up to a factor of 4.00 (c)."
        );
    }
}
