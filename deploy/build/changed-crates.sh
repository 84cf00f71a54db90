#!/usr/bin/env bash
# Prints the packages whose files differ between the working tree and a commit: changed-crates.sh [COMMIT].
#
# A file belongs to the innermost package around it. Documents and other files outside all packages are checked by
# phoenixmldb-tidy. A change to the configuration of the workspace prints `workspace`.
set -euo pipefail
base=${1:-HEAD}
if ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
    echo "error: $base is not a commit of this checkout; name one, or select tests with ./check --crate NAME" >&2
    exit 2
fi

package_of() {
    local directory=$1
    case "$1" in
    Cargo.toml | Cargo.lock | rust-toolchain.toml | .cargo/config.toml) echo workspace && return ;;
    esac
    while [[ $directory == */* ]]; do
        directory=${directory%/*}
        # Only members of the workspace inherit its version.
        if grep -qs '^version.workspace' "$directory/Cargo.toml"; then
            grep -m 1 '^name = ' "$directory/Cargo.toml" | cut -d'"' -f2
            return
        fi
    done
    echo phoenixmldb-tidy
}

{
    git diff -z --name-only --no-renames "$base" --
    git ls-files -z --others --exclude-standard
} | while IFS= read -r -d '' file; do package_of "$file"; done | sort -u
