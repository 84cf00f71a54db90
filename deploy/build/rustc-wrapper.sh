#!/usr/bin/env bash
# Runs rustc for the development build, and compiles test binaries faster. Cargo has no profile settings for single targets.
#
# A crate with inline tests is compiled a second time. That copy is not optimized, since the tests run for a fraction of the
# time that optimizing it takes. Incremental state costs about a third more, so it is kept only once a test binary is rebuilt.
[[ " $* " == *" --test "* ]] || exec "$@"

arguments=("$@")
for ((at = 1; at < $#; at++)); do
    value=${arguments[at]}
    case "${arguments[at - 1]:-} $value" in
    "--crate-name "*) crate=$value ;;
    "--out-dir "*) directory=$value ;;
    "-C extra-filename="*) suffix=${value#*=} ;;
    "-C opt-level="*) arguments[at]=opt-level=0 ;;
    "-C incremental="*) incremental=$at ;;
    esac
done
if [ -n "${incremental:-}" ] && [ ! -e "$directory/$crate$suffix.d" ]; then
    unset "arguments[incremental - 1]" "arguments[incremental]"
fi
exec "${arguments[@]}"
