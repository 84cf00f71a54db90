#!/usr/bin/env bash
# Builds the jar from Debian's libraries, which it installs if it can, and prints its path: build.sh [DIRECTORY]
# The default directory is `target`, next to this script. SOURCE_DATE_EPOCH sets the time of the entries, for a reproducible jar.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/package/tools.sh
. "$here/../../deploy/package/tools.sh"
need_java
mkdir -p "${1:-$here/target}"
out=$(cd "${1:-$here/target}" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
classes=$work/classes
mkdir "$classes" "$work/plain"
cd "$here"

version=$(sed -n 's|^  <version>\(.*\)</version>$|\1|p' pom.xml)
(cd "$work/plain" && jar --extract --file /usr/share/java/jackson-core.jar com)
(cd "$work/plain" && jar --extract --file /usr/share/java/httpcore5.jar org)
find src/main/java -name '*.java' -exec javac --release 17 -encoding UTF-8 -g -Xlint:all -Xdoclint:all,-missing -Werror \
    -cp "$work/plain" -d "$work/plain" {} +

# Under their own names, the libraries would collide with those of the application. pom.xml has the same rules.
cat >"$work/rules" <<END
rule com.fasterxml.jackson.** io.phoenixmldb.client.internal.shaded.jackson.@1
rule org.apache.hc.** io.phoenixmldb.client.internal.shaded.hc.@1
END
jar --create --no-manifest --file "$work/plain.jar" -C "$work/plain" .
java -jar /usr/share/java/jarjar.jar process "$work/rules" "$work/plain.jar" "$work/shaded.jar"
(cd "$classes" && jar --extract --file ../shaded.jar io module-info.class)

mkdir -p "$classes/META-INF/maven/io.phoenixmldb/phoenixmldb-client"
cp pom.xml "$classes/META-INF/maven/io.phoenixmldb/phoenixmldb-client/"
cp ../../LICENSE NOTICE "$classes/META-INF/"
options=(--module-version "$version")
if [ -n "${SOURCE_DATE_EPOCH:-}" ]; then
    # The ZIP format has no times before 1980-01-01T00:00:02Z.
    options+=(--date "$(date -u -d "@$((SOURCE_DATE_EPOCH > 315532802 ? SOURCE_DATE_EPOCH : 315532802))" +%FT%TZ)")
fi
jar --create --file "$out/phoenixmldb-client-$version.jar" "${options[@]}" -C "$classes" .
echo "$out/phoenixmldb-client-$version.jar"
