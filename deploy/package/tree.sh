# shellcheck shell=bash
# Stages the files that the tarball and the Debian packages have in common. build.sh sources this file.

# Writes man pages and shell completions below PREFIX/share: stage_help PREFIX BINARY...
stage_help() {
    local share=$1/share binary
    shift
    mkdir -p "$share"/{man/man1,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
    for binary in "$@"; do
        "$binaries/$binary" manual "$share/man/man1" >/dev/null
        "$binaries/$binary" completion bash >"$share/bash-completion/completions/$binary"
        "$binaries/$binary" completion zsh >"$share/zsh/site-functions/_$binary"
        "$binaries/$binary" completion fish >"$share/fish/vendor_completions.d/$binary.fish"
    done
}

# Writes the manual, and the licenses of the code in some Cargo packages: stage_documentation DIRECTORY PACKAGE...
stage_documentation() {
    mkdir -p "$1"
    cp -r README.md CHANGELOG.md CONTRIBUTING.md LICENSE docs "$1/"
    # The manual links to these.
    cp --parents deploy/helm/phoenixmldb/values.yaml deploy/observability/alerts.yml "$1/"
    cp --parents tests/bench/README.md {dataplane/store,dataplane/shard,raft,controlplane/state}/FORMAT.md "$1/"
    deploy/package/licenses.py "${@:2}" >"$1/THIRD-PARTY-LICENSES"
}

# Removes the traces of the checkout's umask and of the time of the build.
normalize() {
    chmod -R u=rwX,go=rX,a-s "$1"
    find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

# Writes a reproducible archive: archive DIRECTORY FILE
archive() {
    normalize "$1"
    tar --create --format=gnu --sort=name --owner=0 --group=0 --numeric-owner --directory "${1%/*}" "${1##*/}" |
        gzip --no-name "$gzip_level" >"$2"
}
