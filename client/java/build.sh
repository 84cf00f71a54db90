#!/usr/bin/env bash
# Builds the jar with only a JDK, and prints its path: build.sh [DIRECTORY]
# The default directory is `target`, next to this script. SOURCE_DATE_EPOCH sets the time of the entries, for a reproducible jar.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if ! command -v javac >/dev/null; then
    echo "error: javac is missing; install JDK 17 or later, on Debian with: apt-get install default-jdk-headless" >&2
    exit 1
fi
mkdir -p "${1:-$here/target}"
out=$(cd "${1:-$here/target}" && pwd)
classes=$(mktemp -d)
trap 'rm -rf "$classes"' EXIT
cd "$here"

version=$(sed -n 's|^  <version>\(.*\)</version>$|\1|p' pom.xml)
find src/main/java -name '*.java' -exec \
    javac --release 17 -encoding UTF-8 -g -Xlint:all -Xdoclint:all,-missing -Werror -cp "$classes" -d "$classes" {} +
mkdir -p "$classes/META-INF/maven/io.phoenixmldb/phoenixmldb-client"
cp pom.xml "$classes/META-INF/maven/io.phoenixmldb/phoenixmldb-client/"
cp ../../LICENSE "$classes/META-INF/"
options=(--module-version "$version")
if [ -n "${SOURCE_DATE_EPOCH:-}" ]; then
    # The ZIP format has no times before 1980-01-01T00:00:02Z.
    options+=(--date "$(date -u -d "@$((SOURCE_DATE_EPOCH > 315532802 ? SOURCE_DATE_EPOCH : 315532802))" +%FT%TZ)")
fi
jar --create --file "$out/phoenixmldb-client-$version.jar" "${options[@]}" -C "$classes" .
echo "$out/phoenixmldb-client-$version.jar"
