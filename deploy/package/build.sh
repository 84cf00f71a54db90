#!/usr/bin/env bash
# Builds release artifacts into dist/.
#
#   deploy/package/build.sh tarball    a relocatable archive of the binaries, the manual and the sample documents
#
# PHOENIXMLDB_PROGRAMS names a directory of binaries to package instead of building them. PHOENIXMLDB_DIST replaces dist/.
set -euo pipefail
if [ "$*" != tarball ]; then
    echo "usage: $0 tarball" >&2
    exit 2
fi
dist=$(realpath -m "${PHOENIXMLDB_DIST:-$(dirname "$0")/../../dist}")
. "$(dirname "$0")/../build/binaries.sh"
cd "$(dirname "$0")/../.."

version=$("$binaries/phoenixmldb-cluster" --version | cut -d' ' -f2)
name=phoenixmldb-$version-linux-$(uname -m)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
copy_binaries "$stage/$name/bin"
cp -r README.md CHANGELOG.md LICENSE docs "$stage/$name/"
chmod -R u=rwX,go=rX "$stage/$name"

mkdir -p "$dist"
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --directory "$stage" --file "$dist/$name.tar.gz" "$name"
(cd "$dist" && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
echo "$dist/$name.tar.gz"
