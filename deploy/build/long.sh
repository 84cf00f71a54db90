# The parts of `./check --long`, each of which takes at most 30 minutes on two cores. ./check sources this file.

long_parts=(simulation sites lasting crates queries storage faults upgrades system builds)

# The modules of cluster tests in each part. `system` has all others.
declare -A long_modules=(
    [queries]='query_model|query_resources|fair_sharing'
    [storage]='backup|backup_disasters|backup_repositories|import_export|large_documents|recovery|scrub|transactions'
    [faults]='crash_points|failover|nemesis|restarts'
    [upgrades]='released|rolling_upgrade'
)

cluster_modules() { echo "(binary(=cluster) & test(/^($1)::/))"; }

# Runs a command that is no Rust test, and names it in the summary if it fails.
long_step() { "${@:2}" || { echo "test $1 ... FAILED" >>"$test_log" && false; }; }

long_tests() {
    need_test_tools
    . tests/packages/setup.sh
    need_promtool
    build_tests
    nextest long --tests --filterset "$1"
}

# Takes the name of a part.
check_long() {
    local status=0
    case "$1" in
    simulation)
        export PHOENIXMLDB_SEED=${PHOENIXMLDB_SEED:-$((RANDOM * 1000 + 1))}
        say seeds "from $PHOENIXMLDB_SEED; set PHOENIXMLDB_SEED to repeat them"
        long_tests 'binary(=scenarios) & test(/^seeds::/)'
        ;;
    sites) long_tests 'binary(=scenarios) & test(/^standby::/)' ;;
    lasting) long_tests 'binary(=scenarios) & test(/^(lasting_faults|rebalance|scaling)::/)' ;;
    crates) long_tests 'not package(/^phoenixmldb-(cluster-tests|sim)$/)' ;;
    queries | storage | faults) long_tests "$(cluster_modules "${long_modules[$1]}")" ;;
    upgrades)
        PHOENIXMLDB_RELEASED_SERVERS=${PHOENIXMLDB_RELEASED_SERVERS:-$(tests/cluster/released-servers)}
        export PHOENIXMLDB_RELEASED_SERVERS
        long_tests "$(cluster_modules "${long_modules[$1]}")"
        ;;
    system) long_tests "binary(=cluster) - $(cluster_modules "$(IFS='|' && echo "${long_modules[*]}")")" ;;
    builds)
        long_step "standalone builds" deploy/build/check-standalone.sh --binaries || status=1
        RUSTDOCFLAGS="-D warnings" long_step rustdoc cargo doc --workspace --no-deps --keep-going || status=1
        record cargo test --package=phoenixmldb-{features,bench,bench-xquery} --tests --no-fail-fast || status=1
        return $status
        ;;
    esac
}
