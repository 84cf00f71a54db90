#!/usr/bin/env bash
# Runs lifecycle.sh in a chroot. systemd is not running there, so these functions start the unit's command as its user.

server_pid() { echo "${server:-}"; }

setting() { sed -n "s/^$1=//p" /lib/systemd/system/phoenixmldb-server.service; }

stop_server() {
    [ -n "${server:-}" ] || return 0
    kill "$server"
    wait "$server"
    server=
}

systemctl() {
    local command
    stop_server
    read -ra command < <(setting ExecStart)
    setpriv --reuid "$(setting User)" --regid "$(setting Group)" --init-groups --reset-env "${command[@]}" >&2 &
    server=$!
}

while_running() { :; }
after_removal() { stop_server; }

# shellcheck source=tests/packages/debian/lifecycle.sh
. /root/lifecycle.sh
