#!/usr/bin/env bash
# Runs lifecycle.sh under systemd, and checks what only a service manager can show.

trap '[ $? = 0 ] || journalctl --no-pager --lines 40 --unit "phoenixmldb-*"' EXIT

property() { systemctl show --value --property "$2" "phoenixmldb-$1"; }

server_pid() { property server MainPID | sed '/^0$/d'; }

await() {
    local deadline=$((SECONDS + 120))
    until [ "$(property "$1" "$2")" = "$3" ]; do
        [ $SECONDS -lt $deadline ]
        sleep 1
    done
}

while_running() {
    local pid
    pid=$(server_pid)
    grep -P '^Seccomp:\t2$' "/proc/$pid/status"
    [ -n "$(property server StatusText)" ]
    systemctl reload phoenixmldb-server
    expect_orders
    [ "$(server_pid)" = "$pid" ]

    kill -KILL "$pid"
    await server NRestarts 1
    expect_orders

    [ "$(systemctl is-enabled phoenixmldb-backup.timer)" = disabled ]
    install -m 600 /usr/share/doc/phoenixmldb-cli/examples/backup.env /etc/phoenixmldb/
    echo BACKUP_REPOSITORY=/var/lib/phoenixmldb-backup >>/etc/phoenixmldb/backup.env
    systemctl start phoenixmldb-backup
    phoenixmldb-cluster backup verify /var/lib/phoenixmldb-backup
    systemctl enable phoenixmldb-backup.timer
    rm /etc/phoenixmldb/backup.env

    # The controller has no name yet, and must not restart in a loop.
    systemctl start phoenixmldb-controller || true
    await controller ActiveState failed
    [ "$(property controller ExecMainStatus) $(property controller NRestarts)" = "2 0" ]
    sed -i 's|// "cluster": {|"cluster": {"nodeId": "c1", "peers": ["127.0.0.1:7433"]},|; s/: 543/: 643/' \
        /etc/phoenixmldb/controller.json
    systemctl enable --now phoenixmldb-controller
    [ "$(property controller ActiveState)" = active ]
}

after_removal() {
    [ -z "$(pgrep --uid phoenixmldb)" ]
    [ "$(property server Result) $(property controller Result)" = "success success" ]
}

# shellcheck source=tests/packages/debian/lifecycle.sh
. /root/lifecycle.sh
