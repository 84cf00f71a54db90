#!/usr/bin/env bash
# Builds and installs the release binaries: ./deploy/build/install.sh [--prefix DIR]. The default prefix is /usr/local.
# After ./demo --release there is nothing left to compile.
set -euo pipefail
prefix=/usr/local
while [ $# -gt 0 ]; do
    case "$1" in
    --prefix) prefix=${2:?--prefix needs a directory}; shift 2 ;;
    *) echo "usage: $0 [--prefix DIR]" >&2; exit 2 ;;
    esac
done
machine="$(uname -s) $(uname -m)"
case "$machine" in
"Linux x86_64" | "Linux aarch64") ;;
*) echo "error: cannot install on $machine: PhoenixmlDb runs on Linux, on x86_64 and aarch64" >&2; exit 1 ;;
esac
mkdir -p "$prefix/bin"
[ -w "$prefix/bin" ] || { echo "error: $prefix/bin is not writable: run as root, or add --prefix DIR" >&2; exit 1; }
prefix=$(cd "$prefix" && pwd)
cd "$(dirname "$0")/../.."
. deploy/build/common.sh
profile=${PHOENIXMLDB_PROFILE:-release}
build_binaries "$profile"
warn_about_crash_points "$(binaries_dir "$profile")"
for binary in "${SHIPPED_BINARIES[@]}"; do
    install -m 755 "$(binaries_dir "$profile")/$binary" "$prefix/bin/$binary"
    say installed "$prefix/bin/$binary"
done
