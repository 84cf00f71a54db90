# Provides the Python environment of these tests, and puts it first on the PATH. Every script here sources this file.

CLIENT_TESTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export PHOENIXMLDB_CACHE="${PHOENIXMLDB_CACHE:-$HOME/.cache/phoenixmldb}"
CLIENT_TOOLS=$PHOENIXMLDB_CACHE/clients-venv

# Installs a Debian package unless its command or file exists: need_package COMMAND|/FILE PACKAGE
need_package() {
    command -v "$1" >/dev/null && return
    [[ $1 = /* && -e $1 ]] && return
    if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
        echo "$1 is missing; install it as root: apt-get install $2" >&2
        return 1
    fi
    apt-get update -qq >&2 && apt-get install -y -qq --no-install-recommends "$2" >&2
}

need_python_tools() {
    cmp -s "$CLIENT_TESTS/requirements.txt" "$CLIENT_TOOLS/requirements.txt" && return
    need_package python3 python3-venv || return
    echo "installing the Python test tools into $CLIENT_TOOLS" >&2
    python3 -m venv "$CLIENT_TOOLS" &&
        "$CLIENT_TOOLS/bin/pip" install --quiet uv &&
        "$CLIENT_TOOLS/bin/uv" pip install --quiet --python "$CLIENT_TOOLS" --requirement "$CLIENT_TESTS/requirements.txt" &&
        cp "$CLIENT_TESTS/requirements.txt" "$CLIENT_TOOLS/"
}

need_python_tools
export PATH="$CLIENT_TOOLS/bin:$PATH:/usr/sbin"
export PYTHONPATH="$CLIENT_TESTS:$CLIENT_TESTS/../../client/python/src"
# Keeps caches out of the checkout. The prefix hides the bytecode of the standard library, so it must be writable.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$PHOENIXMLDB_CACHE/pycache RUFF_CACHE_DIR=$PHOENIXMLDB_CACHE/ruff MYPY_CACHE_DIR=$PHOENIXMLDB_CACHE/mypy
