#!/bin/sh
# Installs this unpacked tarball: ./install.sh [--prefix DIR] [--uninstall]. The default prefix is /usr/local.
# It does not create users, start services, or touch configuration and data.
set -eu
usage() {
    echo "usage: $0 [--prefix DIR] [--uninstall]"
}
fail() {
    echo "error: $1" >&2
    exit 1
}

prefix=/usr/local
action=install
while [ $# -gt 0 ]; do
    case $1 in
    --prefix)
        [ -n "${2:-}" ] || { usage >&2 && exit 2; }
        prefix=$2
        shift
        ;;
    --uninstall) action=uninstall ;;
    -h | --help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
    esac
    shift
done
prefix=$(realpath -ms -- "$prefix")
cd "$(dirname "$0")"
[ -x bin/phoenixmldb-cluster ] || fail "run this script from an unpacked tarball; in a checkout, run deploy/build/install.sh"
[ "$(realpath -m "$prefix")" != "$(pwd -P)" ] ||
    fail "the prefix is the unpacked tarball itself; choose another one, or add its bin directory to the PATH"
umask 022

# The list of installed files lets a later version remove those that it no longer has.
manifest=$prefix/share/phoenixmldb/installed-files

remove_files() {
    while read -r file; do
        rm -f "$prefix/$file"
    done
}

if [ $action = uninstall ]; then
    [ -f "$manifest" ] || fail "no tarball is installed in $prefix; name its directory with --prefix DIR"
    remove_files <"$manifest"
    rm "$manifest"
    find "$prefix/share/phoenixmldb" "$prefix/share/doc/phoenixmldb" -type d -empty -delete
    echo "Removed PhoenixmlDb from $prefix. Configuration and data are untouched."
    exit
fi

bin/phoenixmldb-cluster --version >/dev/null || fail "the binaries do not run on this host; build them for its architecture and glibc"
if ! mkdir -p "$prefix/bin" "$prefix/share/phoenixmldb" || [ ! -w "$prefix/bin" ] || [ ! -w "$prefix/share/phoenixmldb" ]; then
    fail "$prefix is not writable; run as root, or add --prefix DIR"
fi
find . -type f ! -name install.sh -printf '%P\n' | while read -r file; do
    # `install` replaces a file instead of overwriting it, so a running server is not affected.
    case $file in
    bin/*) target=$file mode=755 ;;
    share/*) target=$file mode=644 ;;
    *) target=share/doc/phoenixmldb/$file mode=644 ;;
    esac
    install -D -m $mode "$file" "$prefix/$target"
    echo "$target"
done >"$manifest.new"
[ ! -f "$manifest" ] || grep -Fxv -f "$manifest.new" "$manifest" | remove_files
mv "$manifest.new" "$manifest"

# The units name the directory that the Debian packages use.
directory=$(printf '%s\n' "$prefix/bin" | sed 's/%/%%/g; s/[\\&|]/\\&/g')
sed -i "s|^ExecStart=/usr/bin/\([^ ]*\)|ExecStart=\"$directory/\1\"|" "$prefix"/share/phoenixmldb/systemd/*.service
echo "Installed PhoenixmlDb in $prefix. Try it with: phoenixmldb-cluster demo"
case :$PATH: in
*":$prefix/bin:"*) ;;
*) echo "Add $prefix/bin to your PATH first." ;;
esac
