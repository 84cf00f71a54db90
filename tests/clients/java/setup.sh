# Provides the JDK, JUnit, Saxon and Woodstox, and builds the client and its tests outside the checkout. `run` and `lint` source this file.

. "$(dirname "${BASH_SOURCE[0]}")/../setup.sh"

JAVA_TESTS=$CLIENT_TESTS/java
JAVA_CLIENT=$(cd "$CLIENT_TESTS/../../client/java" && pwd)
JAVA_WORK=$PHOENIXMLDB_CACHE/java-tests

need_package javac default-jdk-headless
need_package /usr/share/java/junit-platform-console.jar junit5
need_package /usr/share/java/Saxon-HE.jar libsaxonhe-java
need_package /usr/share/java/woodstox-core.jar libwoodstox-java

CLASSPATH=$(printf '/usr/share/java/%s.jar:' junit-jupiter-{api,engine} junit-platform-{commons,console,engine,launcher,reporting} \
    opentest4j{,-reporting-events,-reporting-schema} apiguardian-api picocli Saxon-HE woodstox-core stax2-api)
export CLASSPATH=$CLASSPATH$JAVA_WORK/classes:$JAVA_WORK/client.jar
# Short-lived processes that share few cores gain nothing from the optimizing compiler or parallel garbage collection.
export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

build_java_tests() {
    local inputs=("$JAVA_CLIENT" "$JAVA_TESTS" "$JAVA_CLIENT/../../docs/develop/java-client.md")
    local digest jar
    digest=$(find "${inputs[@]}" -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
    [ "$(cat "$JAVA_WORK/built" 2>/dev/null)" != "$digest" ] || return 0

    rm -rf "$JAVA_WORK"
    jar=$("$JAVA_CLIENT/build.sh" "$JAVA_WORK")
    mv "$jar" "$JAVA_WORK/client.jar"
    python "$JAVA_TESTS/manual.py" "$JAVA_WORK/Manual.java"
    # The manifests of Debian's jars name optional libraries that are not installed.
    find "$JAVA_TESTS/src" -name '*.java' -exec \
        javac -encoding UTF-8 -Xlint:all,-path -Werror -d "$JAVA_WORK/classes" "$JAVA_WORK/Manual.java" {} +
    echo "$digest" >"$JAVA_WORK/built"
}
