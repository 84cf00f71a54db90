#!/usr/bin/env bash
# Compiles the binaries of the packages, and prints the directory that holds them.
#
# All use Cargo's profile `dist`. The server also gets profile-guided optimization: an instrumented server runs the workload in
# deploy/package/training on the loopback interface, and is then compiled again with the recorded profile. If that is
# not possible, the script fails rather than produce a slower server.
#
#   PHOENIXMLDB_PGO    `on` (the default), `off`, or the profile of an earlier build of this commit, to repeat that build
set -euo pipefail
pgo=${PHOENIXMLDB_PGO:-on}
case $pgo in
on | off) ;;
*)
    [ -f "$pgo" ] || { echo "error: PHOENIXMLDB_PGO must be on, off or an existing file, not $pgo" >&2 && exit 2; }
    pgo=$(realpath "$pgo")
    ;;
esac
cd "$(dirname "$0")/../.."
. deploy/build/common.sh
. deploy/package/tools.sh

need_tools
host=$(rustc --print host-tuple)
llvm_version=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
work=$(realpath -m "$CARGO_TARGET_DIR/pgo")
out=$(realpath -m "$CARGO_TARGET_DIR/packaged")
server=$CARGO_TARGET_DIR/$host/dist/phoenixmldb-server

fail_pgo() {
    echo "error: $1; to build a slower server without profile-guided optimization, set PHOENIXMLDB_PGO=off" >&2
    exit 1
}

# The format of raw profiles changes between major versions of LLVM.
find_profdata() {
    for profdata in "$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata" "llvm-profdata-$llvm_version" llvm-profdata; do
        [[ $("$profdata" merge --version 2>/dev/null) != *"LLVM version $llvm_version."* ]] || return 0
    done
    profdata=llvm-profdata-$llvm_version
    need_conda "$profdata" "llvm-tools-$llvm_version" 2>/dev/null
}

# Naming the target keeps the flags away from build scripts and macros, so both passes share them.
build_server() {
    # RUSTFLAGS replaces the flags in Cargo's configuration, whereas --config adds to them.
    env ${RUSTFLAGS+"RUSTFLAGS=$RUSTFLAGS $*"} cargo build --config "build.rustflags = [$(printf "'%s'," "$@")]" --locked \
        --profile dist --target "$host" "${SHIPPED_PACKAGES[@]/#/--package=}" --bin phoenixmldb-server >&2
}

# Sets $profile. Its name depends on the server and the workload, so that an unchanged build is not trained again.
train() {
    say pgo "compiling an instrumented server"
    build_server -Cprofile-generate "-Clink-arg=$PWD/deploy/package/write_profile.c" -Clink-arg=-Wl,--wrap=_exit
    profile=$work/$(find "$server" deploy/package/training -type f ! -name '*.pyc' -print0 | sort -z | xargs -0 cat |
        cksum | cut -d ' ' -f 1).profdata
    [ ! -f "$profile" ] || return 0
    rm -rf "$work"
    install -D -t "$work/bin" "$server" "$(binaries_dir dist)/phoenixmldb-cluster"
    say pgo "running the training workload"
    LLVM_PROFILE_FILE=$work/%p.profraw deploy/package/training/run "$work/bin" >&2 || fail_pgo "the training workload failed"
    compgen -G "$work/*.profraw" >/dev/null ||
        fail_pgo "the server recorded no profile; check that Cargo's configuration sets no rustflags for the target"
    "$profdata" merge --output "$work/partial" "$work"/*.profraw
    mv "$work/partial" "$profile"
    rm -r "${work:?}/bin" "$work"/*.profraw
}

# Checks the prerequisites first, so that a missing one does not surface after a long compilation.
if [ "$pgo" != off ]; then
    [ -z "${CARGO_ENCODED_RUSTFLAGS+set}" ] || fail_pgo "CARGO_ENCODED_RUSTFLAGS would override the compiler flags; use RUSTFLAGS"
    find_profdata || fail_pgo "llvm-profdata $llvm_version is missing; run \`rustup component add llvm-tools\`, or install micromamba"
    if [ "$pgo" = on ]; then
        deploy/package/training/run --help >/dev/null || fail_pgo "the training workload needs Python 3.11 or later, with venv and pip"
    else
        # The compiler only warns about a profile that it cannot read.
        "$profdata" show "$pgo" >/dev/null || fail_pgo "$pgo is not a profile that LLVM $llvm_version can read"
    fi
fi

build_binaries dist
rm -rf "$out.new"
install -D -t "$out.new" "${SHIPPED_BINARIES[@]/#/$(binaries_dir dist)/}"
if [ "$pgo" != off ]; then
    profile=$pgo
    [ "$pgo" != on ] || train
    say pgo "compiling the server with $profile"
    build_server "-Cprofile-use=$profile"
    cp "$server" "$out.new/"
    cp "$profile" "$out.new/server.profdata"
fi
rm -rf "$out"
mv "$out.new" "$out"
echo "$out"
