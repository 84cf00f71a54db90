//! The size of a test in an ordinary run and under `./check --long`.

/// Whether `PHOENIXMLDB_LONG=1` asks for the long drills.
#[must_use]
pub fn is_long_run() -> bool {
    std::env::var_os("PHOENIXMLDB_LONG").is_some()
}

/// The size of a drill, such as its rounds: `short`, or in a long run `PHOENIXMLDB_DRILL_PERCENT` of `long` if that is more.
#[must_use]
pub fn drill_size(short: usize, long: usize) -> usize {
    if !is_long_run() {
        return short;
    }
    let percent: usize = std::env::var("PHOENIXMLDB_DRILL_PERCENT")
        .map_or(100, |given| given.parse().expect("PHOENIXMLDB_DRILL_PERCENT is a whole number"));
    short.max(long * percent / 100)
}
