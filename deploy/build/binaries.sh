# Sourced by the scripts that package the shipped binaries. Sets $binaries to the directory that holds them: the one
# named by PHOENIXMLDB_PROGRAMS, or else that of a release build, which is brought up to date first.

if [ -n "${PHOENIXMLDB_PROGRAMS:-}" ]; then
    binaries=$(realpath -m "$PHOENIXMLDB_PROGRAMS")
else
    binaries=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && . deploy/build/setup.sh && build_binaries release &&
        realpath "$(binaries_dir release)")
fi
. "$(dirname "${BASH_SOURCE[0]}")/shipped.sh"

for binary in "${SHIPPED_BINARIES[@]}"; do
    if [ ! -x "$binaries/$binary" ]; then
        echo "error: $binaries has no $binary; unset PHOENIXMLDB_PROGRAMS to build it" >&2
        exit 1
    fi
done
warn_about_crash_points "$binaries"

# Copies the binaries to a directory. Debug information is dropped; symbols stay, so that backtraces name functions.
copy_binaries() {
    local binary
    mkdir -p "$1"
    for binary in "${SHIPPED_BINARIES[@]}"; do
        strip --strip-debug -o "$1/$binary" "$binaries/$binary"
    done
}
