# shellcheck shell=bash
# Builds the Debian packages from staged trees. ../build.sh sources this file.

maintainer=${PHOENIXMLDB_MAINTAINER:-PhoenixmlDb Cluster maintainers <maintainers@phoenixmldb.invalid>}

build_deb() {
    local root=$stage/phoenixmldb-cli script
    stage_deb_binaries "$root" phoenixmldb-cluster
    stage_documentation "$root/usr/share/doc/phoenixmldb-cli" phoenixmldb-cli
    install -D -m 644 -t "$root/lib/systemd/system" deploy/systemd/phoenixmldb-backup.{service,timer}
    # It will hold credentials, so the operator installs it with a stricter mode than a packaged file has.
    install -D -m 644 -t "$root/usr/share/doc/phoenixmldb-cli/examples" deploy/systemd/backup.env
    for script in postinst prerm postrm; do
        install -D -m 755 "deploy/package/debian/phoenixmldb-cli.$script" "$root/DEBIAN/$script"
    done
    pack_deb "$root"

    root=$stage/phoenixmldb-server
    local doc=$root/usr/share/doc/phoenixmldb-server
    stage_deb_binaries "$root" phoenixmldb-server phoenixmldb-controller phoenixmldb-admin
    install -D -m 644 -t "$root/lib/systemd/system" deploy/systemd/phoenixmldb-{server,controller}.service
    install -D -m 644 deploy/systemd/phoenixmldb.sysusers "$root/usr/lib/sysusers.d/phoenixmldb.conf"
    install -D -m 644 -t "$root/etc/phoenixmldb" deploy/package/config/*
    install -D -m 755 -t "$root/DEBIAN" deploy/package/debian/{postinst,prerm,postrm}
    (cd "$root" && printf '/%s\n' etc/phoenixmldb/* >DEBIAN/conffiles)
    mkdir -p "$doc/examples"
    cp -r deploy/observability "$doc/examples/"
    deploy/package/licenses.py phoenixmldb-server phoenixmldb-process >"$doc/THIRD-PARTY-LICENSES"
    pack_deb "$root"
}

# stage_deb_binaries ROOT BINARY...
stage_deb_binaries() {
    local usr=$1/usr binary
    shift
    mkdir -p "$usr/bin"
    for binary in "$@"; do
        strip --remove-section=.comment -o "$usr/bin/$binary" "$binaries/$binary"
    done
    stage_help "$usr" "$@"
    gzip --no-name -9 "$usr"/share/man/man1/*
    mv "$usr/share/zsh/site-functions" "$usr/share/zsh/vendor-completions"
}

# Prints the dependencies on shared libraries of the binaries below ROOT.
library_dependencies() {
    # dpkg-shlibdeps insists on a source package.
    mkdir -p "$stage/source/debian"
    touch "$stage/source/debian/control"
    (cd "$stage/source" && dpkg-shlibdeps --warnings=0 -O "$1"/usr/bin/*) | sed 's/^shlibs:Depends=//'
}

# Adds the metadata to a tree that is named after its package, and writes the package to $out.
pack_deb() {
    local root=$1 package=${1##*/} architecture libraries size_kib
    local doc=$root/usr/share/doc/$package
    mkdir -p "$root/DEBIAN"
    install -m 644 deploy/package/debian/copyright "$doc/"
    printf 'phoenixmldb (%s) stable; urgency=medium\n\n  * Release %s. See CHANGELOG.md in phoenixmldb-cli.\n\n -- %s  %s\n' \
        "$version" "$version" "$maintainer" "$(date --utc --rfc-email --date="@$SOURCE_DATE_EPOCH")" |
        gzip --no-name -9 >"$doc/changelog.gz"

    architecture=$(dpkg --print-architecture)
    libraries=$(library_dependencies "$root")
    # `du` would depend on the file system.
    size_kib=$(find "$root" -type f -printf '%s\n' | awk '{ total += int(($1 + 1023) / 1024) } END { print total }')
    {
        printf '%s: %s\n' Package "$package" Source phoenixmldb Version "$version" Architecture "$architecture" \
            Maintainer "$maintainer" Installed-Size "$size_kib" Section database Priority optional
        sed "s/@LIBRARIES@/$libraries/; s/@VERSION@/$version/" "deploy/package/debian/$package.control"
    } >"$root/DEBIAN/control"
    (cd "$root" && find . -type f ! -path './DEBIAN/*' ! -path './etc/*' -printf '%P\0' | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
    normalize "$root"
    dpkg-deb --root-owner-group "${deb_compression[@]}" --build "$root" "$out/${package}_${version}_$architecture.deb" >/dev/null
}
