#!/usr/bin/env bash
# Fails if a locked crate has a RustSec advisory that .cargo/deny.toml does not ignore: advisories.sh [OPTION...]
#
# Downloads the advisory database, and fails if it cannot. Options go to `cargo deny check`; --disable-fetch uses the last download.
set -euo pipefail
cd "$(dirname "$0")/../.."
. deploy/package/tools.sh

need_cargo_deny
cargo-deny --locked check advisories "$@"
