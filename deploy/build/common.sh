# Functions that prepare a machine and build the workspace. ./demo, ./check and .ci/run source this file.
#
# Needs a Rust toolchain, g++ and libclang for RocksDB, and make for jemalloc. As root on Debian, the last three are installed;
# elsewhere the script names them. RocksDB is compiled once per machine into $PHOENIXMLDB_CACHE, and linked from there.
# Cargo would compile it again whenever a feature of one of its build dependencies changes.

export PHOENIXMLDB_CACHE="${PHOENIXMLDB_CACHE:-$HOME/.cache/phoenixmldb}"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PHOENIXMLDB_CACHE/target}"
export PATH="$PATH:$PHOENIXMLDB_CACHE/tools/bin:$PHOENIXMLDB_CACHE/promtool/usr/bin"
# The packages that tests are built from. Only ./check --long builds compiles the benchmarks.
TESTED_PACKAGES=(--workspace --exclude phoenixmldb-bench --exclude phoenixmldb-bench-xquery)
. deploy/build/shipped.sh

say() { printf '  %-10s %s\n' "$1" "$2" >&2; }

install_packages() {
    [ $# -gt 0 ] || return 0
    if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
        # Does not ask, because new machines often build unattended.
        say tools "installing missing packages: $*"
        apt-get update -qq >&2 && apt-get install -y -qq --no-install-recommends "$@" >&2
    else
        say tools "missing packages; install them as root: apt-get install $*"
        return 1
    fi
}

need_tools() {
    command -v cargo >/dev/null || { say tools "cargo is missing: install a Rust toolchain (rustup.rs)"; return 1; }
    local missing=()
    command -v g++ >/dev/null || missing+=(g++)
    command -v make >/dev/null || missing+=(make)
    # The pattern leaves out libclang-cpp.so, which other packages install and bindgen cannot use.
    find /usr/lib \( -name 'libclang.so*' -o -name 'libclang-[0-9]*.so*' \) -print -quit 2>/dev/null | grep -q . ||
        missing+=(libclang-14-dev)
    install_packages "${missing[@]}"
}

# The dev profile has a RocksDB of its own, which compiles faster. All other profiles share the optimized one.
rocksdb_dir() {
    local version
    version=$(sed -n '/^name = "librocksdb-sys"$/{n;s/version = "\(.*\)"/\1/p}' Cargo.lock)
    [ "$1" != dev ] || version+=-dev
    # A change to the script requires a rebuild, which Cargo notices only if the directory changes.
    echo "$PHOENIXMLDB_CACHE/rocksdb-$version-$(cksum <deploy/build/rocksdb.sh | cut -d' ' -f1)"
}

need_rocksdb() {
    local lib
    lib=$(rocksdb_dir "$1")
    if [ ! -f "$lib/librocksdb.a" ]; then
        # On other systems, cargo compiles RocksDB with the flags of the crate.
        [ "$(uname -s)" = Linux ] || return 0
        say rocksdb "compiling RocksDB for the $1 profile, once per machine"
        deploy/build/rocksdb.sh "$lib" "$1" || return 1
    fi
    # The linker searches this directory first, so the binaries do not depend on the system's libstdc++ at run time.
    local cxx_library
    cxx_library=$(g++ -print-file-name=libstdc++.a)
    [ ! -f "$cxx_library" ] || [ "$lib/libstdc++.a" -ef "$cxx_library" ] || ln -sf "$cxx_library" "$lib/"
    export ROCKSDB_LIB_DIR="$lib" ROCKSDB_STATIC=1
}

prepare_build() {
    # Cargo does not rebuild anything when the wrapper changes.
    [ "$1" != dev ] || export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/deploy/build/rustc-wrapper.sh}
    [ "${prepared_profile:-}" = "$1" ] || { need_tools && need_rocksdb "$1" && prepared_profile=$1; }
}

has_nextest() { command -v cargo-nextest >/dev/null; }

# Where nextest writes the results of a profile.
test_report() { echo "target/nextest/$1/junit.xml"; }

# Unpacks the program of a Debian package into the tools directory. Installing the package would start a system service.
unpack_server() {
    local program=$1 directory
    command -v "$program" >/dev/null || [ -x "/usr/sbin/$program" ] && return 0
    command -v apt-get >/dev/null || return 1
    [ -n "$(apt-cache search --names-only "^$program\$")" ] || apt-get update -qq >&2 || return 1
    local libraries
    mapfile -t libraries < <(apt-cache depends "$program" | awk '$1 == "Depends:" && $2 ~ /^lib/ { print $2 }')
    install_packages "${libraries[@]}" || return 1
    directory=$(mktemp -d)
    (cd "$directory" && apt-get download -qq "$program" >&2 && dpkg-deb --extract ./*.deb . &&
        install -D "usr/sbin/$program" "$PHOENIXMLDB_CACHE/tools/bin/$program") ||
        say tools "cannot unpack $program; its tests will be skipped"
    rm -rf "$directory"
}

# Installs a program that Debian does not package, in a prefix of its own.
install_from_conda() {
    local program=$1 prefix=$PHOENIXMLDB_CACHE/conda/$2
    command -v "$program" >/dev/null && return 0
    command -v micromamba >/dev/null || return 1
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$2" >&2 || return 1
    mkdir -p "$PHOENIXMLDB_CACHE/tools/bin"
    ln -sf "$prefix/bin/$program" "$PHOENIXMLDB_CACHE/tools/bin/"
}

# Installs what CI needs beyond a build: nextest for the test timings, and the tools without which tests are skipped.
need_test_tools() {
    has_nextest || cargo install --locked cargo-nextest
    local missing=()
    command -v ip >/dev/null || missing+=(iproute2)
    command -v nft >/dev/null || missing+=(nftables)
    command -v curl >/dev/null || missing+=(curl)
    type -P kill >/dev/null || missing+=(procps)
    command -v xmllint >/dev/null || missing+=(libxml2-utils)
    command -v jing >/dev/null || missing+=(jing)
    command -v javac >/dev/null || missing+=(default-jdk-headless)
    [ -f /usr/share/java/Saxon-HE.jar ] || missing+=(libsaxonhe-java)
    command -v jq >/dev/null || missing+=(jq)
    install_packages "${missing[@]}" || true
    unpack_server nginx || true
    unpack_server haproxy || true
    install_from_conda grpcurl grpcurl || true
    install_from_conda minio minio-server || true
}

# Builds targets in the dev profile. Selecting a test makes cargo enable the features of development dependencies, so
# that binaries and tests share one build of every dependency. Needs `prepare_build dev`.
build_dev() { cargo build "${TESTED_PACKAGES[@]}" --test tidy "$@" >&2; }

# Unlike --all-targets, this does not compile a second copy of each library and binary as a benchmark.
build_tests() { build_dev --bins --tests --examples "$@"; }

# Builds the shipped binaries, and nothing else, in this profile.
build_binaries() {
    local targets=("${SHIPPED_BINARIES[@]/#/--bin=}")
    prepare_build "$1" || return
    if [ "$1" = dev ]; then
        build_dev "${targets[@]}"
        return
    fi
    cargo build --locked --profile "$1" "${SHIPPED_PACKAGES[@]/#/--package=}" "${targets[@]}" >&2 || return
    if has_crash_points "$(binaries_dir "$1")"; then
        echo "error: the $1 build contains crash points; turn off debug assertions in RUSTFLAGS and Cargo's settings" >&2
        return 1
    fi
}

binaries_dir() { echo "$CARGO_TARGET_DIR/$([ "$1" = dev ] && echo debug || echo "$1")"; }

is_built() { [ -x "$(binaries_dir "$1")/phoenixmldb-server" ]; }
