# Provides the .NET SDK, and builds the client and its tests outside the checkout. `run` and `lint` source this file.

. "$(dirname "${BASH_SOURCE[0]}")/../setup.sh"

DOTNET_TESTS=$CLIENT_TESTS/dotnet
DOTNET_CLIENT=$(cd "$CLIENT_TESTS/../../client/dotnet" && pwd)
DOTNET_WORK=$PHOENIXMLDB_CACHE/dotnet-tests

export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_GENERATE_ASPNET_CERTIFICATE=false
export DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1 DOTNET_SKIP_WORKLOAD_INTEGRITY_CHECK=1
# No build server may outlive a run. MSBuild reads its properties from the environment, too.
export DOTNET_CLI_USE_MSBUILD_SERVER=0 MSBUILDDISABLENODEREUSE=1 UseSharedCompilation=false
export DOTNET_CLI_HOME=$DOTNET_WORK/home NUGET_PACKAGES=$DOTNET_WORK/packages ArtifactsPath=$DOTNET_WORK/artifacts
export NuGetAudit=false TreatWarningsAsErrors=true DOTNET_LTTNG=0
# Short-lived processes that share few cores gain nothing from profiling, spinning or parallel garbage collection.
export DOTNET_TieredPGO=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0 DOTNET_gcServer=0

need_dotnet() {
    local prefix=$PHOENIXMLDB_CACHE/dotnet-sdk
    if command -v dotnet >/dev/null && dotnet --list-sdks | grep -q '^10\.'; then
        return
    fi
    if [ ! -x "$prefix/lib/dotnet/dotnet" ]; then
        if ! command -v micromamba >/dev/null; then
            echo "the .NET 10 SDK is missing; install it, or install micromamba to get it from conda-forge" >&2
            return 1
        fi
        echo "installing the .NET SDK into $prefix" >&2
        micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge 'dotnet-sdk=10' >&2
    fi
    export DOTNET_ROOT=$prefix/lib/dotnet PATH=$prefix/lib/dotnet:$PATH
}

# Follows the manual to install the package into a new application, then builds the tests against the same package.
build_dotnet_tests() {
    local inputs=("$DOTNET_CLIENT" "$DOTNET_TESTS" "$DOTNET_CLIENT"/../../{Cargo.toml,docs/develop/*dotnet*.md})
    local digest
    digest=$(find "${inputs[@]}" -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
    [ "$(cat "$DOTNET_WORK/built" 2>/dev/null)" != "$digest" ] || return 0

    # NuGet would keep using an earlier package of the same version.
    rm -rf "$DOTNET_WORK/built" "$DOTNET_WORK/manual" "$NUGET_PACKAGES"
    python "$DOTNET_TESTS/manual.py" "$DOTNET_WORK/manual"
    dotnet build "$DOTNET_TESTS" --verbosity quiet --source "$DOTNET_WORK/manual/feed"
    echo "$digest" >"$DOTNET_WORK/built"
}

need_dotnet
