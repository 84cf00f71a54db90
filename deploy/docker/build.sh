#!/usr/bin/env bash
# Builds the container image from release binaries, without a registry: build.sh [TAG...]
# The default tag is phoenixmldb/server:local. PHOENIXMLDB_PROGRAMS names a directory of binaries to use instead.
# shellcheck disable=SC2031 # binaries.sh sets these variables outside its subshell too
set -euo pipefail
# shellcheck source=deploy/build/binaries.sh
. "$(dirname "$0")/../build/binaries.sh"
cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || set -- phoenixmldb/server:local
umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
licenses=$stage/root/usr/share/doc/phoenixmldb
mkdir -p "$stage/own" "$licenses"
mkdir -m 700 "$stage/own/data" "$stage/own/tmp"
copy_binaries "$stage/root/bin"
install -m 644 LICENSE "$licenses"
deploy/package/licenses.py "${SHIPPED_PACKAGES[@]}" >"$licenses/THIRD-PARTY-LICENSES"

# Copies the shared libraries to the paths where the loader looks for them.
ldd "$stage"/root/bin/* | grep -o '/[^ ]*\.so[^ ]*' | sort -u | while read -r library; do
    install -D "$library" "$stage/root$library"
done

# Clients verify publicly trusted certificates against the system's CA bundle.
for bundle in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt ""; do
    [ ! -f "$bundle" ] || break
done
[ -n "$bundle" ] || { echo "error: this host has no CA bundle to copy; install the package ca-certificates" >&2; exit 1; }
install -D -m 644 "$bundle" "$stage/root/etc/ssl/certs/ca-certificates.crt"

# The terms of those system files, where the distribution keeps them in a known place.
for notice in /usr/share/doc/{libc6,libgcc-s1,ca-certificates}/copyright /usr/share/common-licenses/{LGPL-2.1,GPL-3}; do
    [ ! -f "$notice" ] || install -D -m 644 "$notice" "$stage/root$notice"
done

read -r _ version _ commit _ < <("$binaries/phoenixmldb-server" --version)
cp deploy/docker/Dockerfile "$stage/Dockerfile"
DOCKER_BUILDKIT=0 docker build --quiet "${@/#/--tag=}" \
    --build-arg "VERSION=$version" --build-arg "REVISION=${commit%[,)]}" "$stage"
