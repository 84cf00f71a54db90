#!/usr/bin/env bash
# Builds release artifacts into dist/, and lists their checksums in dist/SHA256SUMS: build.sh ARTIFACT...
#
#   tarball    a relocatable archive of the binaries, the manual and the sample documents
#   deb        the Debian packages phoenixmldb-cli and phoenixmldb-server
#   image      the container image, both in the local Docker engine and as an archive
#   chart      the Helm chart
#   python     the wheel of the Python client
#   java       the jar of the Java client
#   dotnet     the NuGet package of the C# client
#   all        all of the above
#
#   PHOENIXMLDB_PROGRAMS       a directory of binaries to package; by default, compile.sh builds them
#   PHOENIXMLDB_PGO            `off` omits profile-guided optimization; the name of a stored profile omits the training
#   PHOENIXMLDB_DIST           replaces dist/
#   PHOENIXMLDB_IMAGE          the image's only tag; by default, phoenixmldb/server:VERSION and :latest
#   PHOENIXMLDB_MAINTAINER     "Name <address>" for the Debian packages
#   PHOENIXMLDB_COMPRESSION    `best` (the default), or `fast` for tests
#   SOURCE_DATE_EPOCH          the modification time of packaged files; by default, that of the last commit
# shellcheck disable=SC2031 # the subshell in binaries.sh does not run
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
usage() { sed -n '/^# shellcheck/q; 2,$s/^# \{0,1\}//p' "$0"; }
bad_usage() {
    printf 'error: %s\n\n%s\n' "$1" "$(usage)" >&2
    exit 2
}
fail() {
    echo "error: $1" >&2
    exit 1
}

artifacts=()
for argument in "$@"; do
    case $argument in
    tarball | deb | image | chart | python | java | dotnet) artifacts+=("$argument") ;;
    all) artifacts+=(tarball deb image chart python java dotnet) ;;
    -h | --help) usage && exit ;;
    *) bad_usage "unknown artifact $argument" ;;
    esac
done
[ ${#artifacts[@]} -gt 0 ] || bad_usage "name at least one artifact"
wants() { [[ " ${artifacts[*]} " =~ \ ($1)\  ]]; }

case ${PHOENIXMLDB_COMPRESSION:-best} in
best) gzip_level=-9 deb_compression=(-Zxz) ;;
fast) gzip_level=-1 deb_compression=(-Zgzip -z1) ;;
*) bad_usage "PHOENIXMLDB_COMPRESSION must be best or fast" ;;
esac

if wants 'tarball|deb|image' && [ -n "${PHOENIXMLDB_PROGRAMS:-}" ] && [ "${PHOENIXMLDB_PGO:-off}" != off ]; then
    bad_usage "PHOENIXMLDB_PGO cannot optimize the finished binaries in PHOENIXMLDB_PROGRAMS; unset one of them"
fi

# Paths are relative to the caller's directory.
caller=$PWD
dist=$(realpath -m "${PHOENIXMLDB_DIST:-$here/../../dist}")
[ -z "${PHOENIXMLDB_PROGRAMS:-}" ] || PHOENIXMLDB_PROGRAMS=$(realpath -m "$PHOENIXMLDB_PROGRAMS")
cd "$here/../.."
umask 022

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat --format=%Y CHANGELOG.md)}
[[ $SOURCE_DATE_EPOCH =~ ^[0-9]+$ ]] || bad_usage "SOURCE_DATE_EPOCH must be a number of seconds since 1970"
export LC_ALL=C.UTF-8

# Looks for all tools first, so that a missing one does not surface after a long compilation.
. deploy/package/tools.sh
! wants 'tarball|deb|image|python' || need_debian python3
! wants deb || need_debian dpkg-shlibdeps=dpkg-dev
! wants image || docker info >/dev/null || fail "the image needs a running Docker engine; start one, or leave out \`image\`"
! wants chart || need_conda helm kubernetes-helm
! wants java || need_java
! wants dotnet || need_conda dotnet dotnet-sdk=10 lib/dotnet

if wants 'tarball|deb|image'; then
    [ -n "${PHOENIXMLDB_PROGRAMS:-}" ] || PHOENIXMLDB_PROGRAMS=$(cd "$caller" && "$here/compile.sh")
    export PHOENIXMLDB_PROGRAMS
    . deploy/build/binaries.sh
    for binary in "${SHIPPED_BINARIES[@]}"; do
        found=$("$binaries/$binary" --version | cut -d' ' -f2)
        [ "$found" = "$version" ] || fail "$binaries/$binary has version $found, but this checkout is $version; rebuild it"
    done
fi

# Only now, because a new value makes Cargo compile again everything that depends on C code.
export SOURCE_DATE_EPOCH

. deploy/package/tree.sh
. deploy/package/debian/build.sh

# Each function writes its files to $out.

build_tarball() {
    local name
    name=phoenixmldb-$version-linux-$(uname -m)
    local root=$stage/$name
    copy_binaries "$root/bin"
    stage_help "$root" "${SHIPPED_BINARIES[@]}"
    stage_documentation "$root" "${SHIPPED_PACKAGES[@]}"
    install -D -t "$root/share/phoenixmldb/systemd" -m 644 deploy/systemd/*
    install -D -t "$root/share/phoenixmldb/config" -m 644 deploy/package/config/*
    cp -r deploy/observability "$root/share/phoenixmldb/"
    install -m 755 deploy/package/install.sh "$root/"
    archive "$root" "$out/$name.tar.gz"
    (cd "$out" && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
}

build_image() {
    local tags=("phoenixmldb/server:$version" phoenixmldb/server:latest)
    [ -z "${PHOENIXMLDB_IMAGE:-}" ] || tags=("$PHOENIXMLDB_IMAGE")
    deploy/docker/build.sh "${tags[@]}" >/dev/null
    docker save "${tags[@]}" | gzip --no-name $gzip_level >"$out/image-phoenixmldb-$version-linux-$(uname -m).tar.gz"
}

build_chart() {
    helm package deploy/helm/phoenixmldb --version "$version" --app-version "$version" --destination "$stage/helm" >/dev/null
    # Helm records the times of the checkout's files, which differ between clones.
    tar --extract --directory "$stage/helm" --file "$stage/helm/phoenixmldb-$version.tgz"
    archive "$stage/helm/phoenixmldb" "$out/phoenixmldb-$version.tgz"
}

build_python() {
    python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$out" ./client/python >&2
}

build_java() {
    client/java/build.sh "$out" >/dev/null
}

build_dotnet() {
    DOTNET_NOLOGO=1 dotnet pack client/dotnet --verbosity quiet --disable-build-servers --artifacts-path "$stage/dotnet" \
        --output "$out" -property:ContinuousIntegrationBuild=true "-property:PathMap=$stage/dotnet=/build%2C$PWD=/source" >&2
}

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
out=$stage/out
mkdir -p "$out" "$dist"
for artifact in "${artifacts[@]}"; do
    "build_$artifact"
    # Only complete files reach dist/, and the checksums stay current if a later artifact fails.
    for file in "$out"/*; do
        mv "$file" "$dist/"
        [[ $file = *.sha256 ]] || echo "$dist/${file##*/}"
    done
    (cd "$dist" && find . -maxdepth 1 -type f -iname '*phoenixmldb*' ! -name '*.sha256' -printf '%P\0' | sort -z |
        xargs -0 sha256sum >SHA256SUMS)
done
