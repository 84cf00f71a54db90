# Progress and the final summary of a test run. ./check sources this file.

# Receives the output of all tests.
test_log=$(mktemp)

# Runs a command, and copies both of its output streams to the log without merging them. Needs `pipefail`.
record() { { "$@" 2>&1 >&3 3>&- | tee -a "$test_log" >&2 3>&-; } 3>&1 | tee -a "$test_log"; }

skip() { echo "SKIPPED $1" >>"$test_log"; }

# Passes nextest's output on, but prints only one passing test, with its position in the run, every 20 seconds.
show_progress() {
    local line
    local next_s=0
    while IFS= read -r line; do
        if [[ $line =~ ^\ +PASS\  ]]; then
            [ $SECONDS -ge $next_s ] || continue
            next_s=$((SECONDS + 20))
        fi
        printf '%s\n' "$line"
    done
}

# Prints the totals of nextest and `cargo test`, what failed and what was skipped. Takes the run's exit status.
summarize() {
    local verdict=PASSED
    [ "$1" = 0 ] || verdict=FAILED
    printf '\n%s in %d min %d s: ' $verdict $((SECONDS / 60)) $((SECONDS % 60))
    awk '/^ +Summary \[|^test result: / {
            for (i = 2; i <= NF; i++) {
                if ($i ~ /^passed/) passed += $(i - 1)
                if ($i ~ /^(failed|timed)/) failed += $(i - 1)
            }
        }
        END { printf "%d tests passed, %d failed\n", passed, failed }' "$test_log"
    sed -nE 's/^ +(FAIL|TIMEOUT|SIG[A-Z]+) \[[^]]*\] (\([^)]*\) )?/  failed     /p
        s/^test (.*) \.\.\. FAILED$/  failed     \1/p
        s/.*SKIPPED:? /  skipped    /p' "$test_log" | sort -u
    rm "$test_log"
}
