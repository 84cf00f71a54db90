# shellcheck shell=bash
# Provides the tools of the suites in this directory, which source this file from the root of the checkout.

. deploy/package/tools.sh

# Debian's package would also start a Prometheus server, so this unpacks the one binary instead.
need_promtool() {
    local prefix=$PHOENIXMLDB_CACHE/promtool
    export PATH=$PATH:$prefix/usr/bin
    ! command -v promtool >/dev/null || return 0
    echo "installing promtool into $prefix" >&2
    [ "$(id -u)" != 0 ] || apt-get -qq update >&2
    mkdir -p "$prefix"
    if ! (cd "$prefix" && apt-get -qq -o APT::Sandbox::User="$(id -un)" download prometheus >&2); then
        echo "error: promtool is missing, and Debian's package prometheus cannot be downloaded; put promtool on the PATH" >&2
        return 1
    fi
    dpkg-deb --fsys-tarfile "$prefix"/prometheus_*.deb | tar --extract --directory "$prefix" ./usr/bin/promtool
    rm "$prefix"/prometheus_*.deb
}

# The suites share the Python environment and the harness of the client tests.
need_pytest() {
    # shellcheck source=/dev/null
    . tests/clients/setup.sh
    export PYTHONPATH=$PWD/tests/packages:$PYTHONPATH
}

# Runs the tests in the directory of the calling script. Arguments go to pytest.
run_pytest() {
    need_pytest
    local selection=()
    [ -z "${PHOENIXMLDB_QUICK:-}" ] || selection=(-m "not slow")
    # Old runs would keep gigabytes of unpacked binaries.
    python -m pytest --quiet -p no:cacheprovider -p no:anyio --tb=short -ra -o markers=slow \
        -o tmp_path_retention_policy=none "${selection[@]}" "$(dirname "$0")" "$@"
}
