# The binaries that users get, and the packages that contain them.
SHIPPED_BINARIES=(phoenixmldb-server phoenixmldb-controller phoenixmldb-cluster phoenixmldb-admin)
SHIPPED_PACKAGES=(phoenixmldb-server phoenixmldb-process phoenixmldb-cli)

# Whether a directory holds a development build. Only that contains the name of the variable that arms crash points.
has_crash_points() { grep -qsF PHOENIXMLDB_SITES "$1/phoenixmldb-server"; }

# The tests of the packages pass development binaries explicitly, which is therefore allowed.
warn_about_crash_points() {
    ! has_crash_points "$1" ||
        echo "warning: $1 holds a development build, which is slow and contains crash points; use it for tests only" >&2
}
