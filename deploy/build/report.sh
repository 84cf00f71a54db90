# Progress and the final summary of a test run. ./check sources this file.

# Receives the output of all tests.
test_log=$(mktemp)
# Receives the CPU time of each test from timed-test.sh, and that of the build.
PHOENIXMLDB_TEST_TIMES=$(mktemp -d)
export PHOENIXMLDB_TEST_TIMES
# The same times afterwards, one line for each test, slowest first.
times_report=target/test-times.txt
# The beginning of each panic in a run that has failed.
failures_report=target/test-failures.txt

# Name, budget in CPU seconds on a 2.0 GHz Xeon, and the packages of each group. A test counts for the first group that matches.
# Together, the budgets are what two cores manage in 15 minutes.
groups='compiling 600 ^build$
cluster 470 ^phoenixmldb-cluster-tests
simulation 250 ^phoenixmldb-(sim|raft)
query-engine 200 ^phoenixmldb-(columns|conformance|differential|executor|schema|xdm|xquery)
other 180 .'

# Runs a command, and copies both of its output streams to the log without merging them. Needs `pipefail`.
record() { { "$@" 2>&1 >&3 3>&- | tee -a "$test_log" >&2 3>&-; } 3>&1 | tee -a "$test_log"; }

# Runs a command, and records its CPU time as timed-test.sh does: timed GROUP NAME COMMAND...
timed() (
    status=0
    "${@:3}" || status=$?
    { echo "$1 $2" && times; } >>"$PHOENIXMLDB_TEST_TIMES/stages"
    exit $status
)

# Names something that this run leaves out as a whole.
omit() { echo "OMITTED $1" >>"$test_log"; }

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

# Prints the CPU time of each group beside its budget. This is a report: no test fails because the machine is slow.
report_times() {
    mkdir -p "${times_report%/*}"
    # A record is a name, followed by the two lines of `times`, such as "0m1.25s 0m0.10s".
    find "$PHOENIXMLDB_TEST_TIMES" -type f -exec cat {} + | LC_ALL=C awk -F'[ms] ?' '
        NR % 3 == 1 { name = $0; cpu_s = 0; next }
        { gsub(",", "."); cpu_s += 60 * ($1 + $3) + $2 + $4 }
        NR % 3 == 0 { printf "%8.2f %s\n", cpu_s, name }' | sort -rn >"$times_report"
    printf '\n%s\n' "CPU seconds, including child processes; $times_report lists every test"
    [ -z "${PHOENIXMLDB_CI:-}" ] || echo "The budgets do not include the tests that --ci adds."
    echo "$groups" | awk '
        NR == FNR { name[NR] = $1; budget[NR] = $2; pattern[NR] = $3; count = NR; next }
        { for (g = 1; g < count && $2 !~ pattern[g]; g++); used[g] += $1 }
        function row(title, used_s, budget_s) {
            printf "  %-14s %6.0f %8d%s\n", title, used_s, budget_s, (used_s > budget_s ? "  over budget" : "")
        }
        END {
            printf "  %-14s %6s %8s\n", "group", "used", "budget"
            for (g = 1; g <= count; g++) { row(name[g], used[g], budget[g]); total += used[g]; allowed += budget[g] }
            row("total", total, allowed)
        }' - "$times_report"
}

# Prints what was skipped, what failed, and the totals of nextest and `cargo test`. Takes the run's exit status.
summarize() {
    local verdict=PASSED
    mkdir -p "${failures_report%/*}"
    [ "$1" = 0 ] || verdict=FAILED
    echo
    sed -nE 's/.*SKIPPED |^FILTERED /  skipped    /p
        s/^OMITTED /  omitted    /p' "$test_log" | sort -u
    [ -z "${reports_times:-}" ] || report_times
    # The end of a long log is what gets read, so the reasons are repeated there.
    [ "$1" = 0 ] || grep -a -A4 'panicked at' "$test_log" | cut -c1-300 | head -40 | tee "$failures_report" || true
    printf '\n%s in %d min %d s: ' $verdict $((SECONDS / 60)) $((SECONDS % 60))
    # The test runners count a test that skips itself as passed.
    awk '/^ +Summary \[|^test result: / {
            for (i = 2; i <= NF; i++) {
                if ($i ~ /^passed/) passed += $(i - 1)
                if ($i ~ /^(failed|timed)/) failed += $(i - 1)
            }
        }
        sub(/.*SKIPPED /, "") && !seen[$1]++ { skipped++ }
        /^FILTERED / { filtered++ }
        END { printf "%d tests passed, %d failed, %d skipped\n", passed - skipped, failed, skipped + filtered }' "$test_log"
    sed -nE 's/^ +(FAIL|TIMEOUT|SIG[A-Z]+) \[[^]]*\] (\([^)]*\) )?/  failed     /p
        s/^test (.*) \.\.\. FAILED$/  failed     \1/p' "$test_log" | sort -u
    rm -r "$test_log" "$PHOENIXMLDB_TEST_TIMES"
}
