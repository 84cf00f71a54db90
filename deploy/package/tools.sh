# shellcheck shell=bash
# Installs the tools that build or test an artifact, where that is possible, and otherwise names them.

export PHOENIXMLDB_CACHE="${PHOENIXMLDB_CACHE:-$HOME/.cache/phoenixmldb}"

# Installs the Debian packages whose commands or files are missing: need_debian COMMAND[=PACKAGE]|/FILE=PACKAGE...
need_debian() {
    local tool missing=()
    for tool in "$@"; do
        [[ $tool = /* && -e ${tool%=*} ]] || PATH=$PATH:/usr/sbin command -v "${tool%=*}" >/dev/null || missing+=("${tool#*=}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
        echo "error: tools are missing; on Debian, install them as root: apt-get install ${missing[*]}" >&2
        return 1
    fi
    echo "installing ${missing[*]}" >&2
    local apt=(apt-get -qq -o DPkg::Lock::Timeout=300)
    "${apt[@]}" update >&2 && DEBIAN_FRONTEND=noninteractive "${apt[@]}" install --no-install-recommends "${missing[@]}" >/dev/null
}

# Installs what client/java/build.sh needs.
need_java() {
    need_debian javac=default-jdk-headless \
        /usr/share/java/{httpcore5.jar=libhttpcore5-java,jackson-core.jar=libjackson2-core-java,jarjar.jar=libjarjar-java}
}

# Puts a command on the PATH, from conda-forge if it is missing: need_conda COMMAND PACKAGE[=VERSION] [DIRECTORY]
# DIRECTORY is where the package keeps the command, and defaults to bin.
need_conda() {
    ! command -v "$1" >/dev/null || return 0
    local prefix=$PHOENIXMLDB_CACHE/${2%%=*}
    local directory=$prefix/${3:-bin}
    if [ ! -x "$directory/$1" ]; then
        if ! command -v micromamba >/dev/null; then
            echo "error: $1 is missing; install it, or install micromamba to get $2 from conda-forge" >&2
            return 1
        fi
        echo "installing $2 into $prefix" >&2
        micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$2" >&2 || return
    fi
    export PATH=$PATH:$directory
}

need_cargo_deny() { need_conda cargo-deny cargo-deny=0.19; }
