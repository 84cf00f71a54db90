#!/usr/bin/env bash
# Type-checks what users build outside this workspace: an application of the client crate and, with --binaries, each shipped
# binary as `cargo install` builds it. A workspace build unifies the features of all crates, and so hides a missing one.
set -euo pipefail
cd "$(dirname "$0")/../.."
. deploy/build/setup.sh --dev
# These builds do not see .cargo/config.toml. Other flags invalidate artifacts, so they have their own directory.
export RUSTFLAGS="" CARGO_TARGET_DIR="$CARGO_TARGET_DIR/standalone"

# The workspace's lock file keeps the check reproducible. Cargo removes what the application does not need.
cp Cargo.lock tests/consumer/Cargo.lock
cargo check --manifest-path tests/consumer/Cargo.toml

# Each package has its own set of features, so its dependencies are checked again.
[ "${1:-}" = --binaries ] || exit 0
for package in "${SHIPPED_PACKAGES[@]}"; do
    cargo check --locked --package "$package" --bins
done
