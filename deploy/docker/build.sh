#!/usr/bin/env bash
# Builds the image phoenixmldb/server:local, or the given tag, from release binaries. It needs no registry.
# PHOENIXMLDB_PROGRAMS names a directory of binaries to package instead of building them.
set -euo pipefail
. "$(dirname "$0")/../build/binaries.sh"
cd "$(dirname "$0")/../.."
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$stage/own"
mkdir -m 700 "$stage/own/data" "$stage/own/tmp"
copy_binaries "$stage/root/bin"
# Copies the shared libraries to the paths where the loader looks for them.
ldd "$stage"/root/bin/* | grep -o '/[^ ]*\.so[^ ]*' | sort -u | while read -r library; do
    mkdir -p "$stage/root$(dirname "$library")"
    cp -L "$library" "$stage/root$library"
done
cp deploy/docker/Dockerfile "$stage/Dockerfile"
DOCKER_BUILDKIT=0 docker build --quiet --tag "${1:-phoenixmldb/server:local}" "$stage"
