#!/bin/sh
# Runs one test for nextest, and records its CPU time, with that of the processes that it has waited for.
"$@"
status=$?
# nextest also lists the tests through this script.
[ -z "$NEXTEST_TEST_NAME" ] || { echo "$NEXTEST_BINARY_ID $NEXTEST_TEST_NAME" && times; } >>"$PHOENIXMLDB_TEST_TIMES/$$"
exit $status
