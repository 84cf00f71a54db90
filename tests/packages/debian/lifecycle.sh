# shellcheck shell=bash
# The life of the packages on a host. The calling script provides `systemctl`, `server_pid`, `while_running` and `after_removal`.
set -eux
cd /root
export DEBIAN_FRONTEND=noninteractive

expect_orders() {
    phoenixmldb-cluster status --wait healthy --timeout 2m
    [ "$(phoenixmldb-cluster query 'count(collection("orders"))')" = "$(cat orders)" ]
}

# The commands of the manual.
SECONDS=0
# shellcheck source=/dev/null
. ./first-use >output
echo "first result after $SECONDS s"
grep 'installed but not started' output
[ "$(tail -n 1 output)" = "$(cat orders)" ]
[ "$(ps -o user:20= -p "$(server_pid)")" = phoenixmldb ]
[ "$(stat --format='%U %a' /var/lib/phoenixmldb)" = "phoenixmldb 700" ]
[ -z "$(dpkg --verify phoenixmldb-cli phoenixmldb-server)" ]
while_running

# An upgrade keeps edited configuration, updates the rest, and restarts nothing.
echo '// from the operator' >>/etc/phoenixmldb/server.json
pid=$(server_pid)
apt-get install --yes -o Dpkg::Options::=--force-confold ./upgrade.deb >output
grep 'was not restarted' output
grep 'from the operator' /etc/phoenixmldb/server.json
grep 'from the new package' /etc/phoenixmldb/server.json.dpkg-dist
[ "$(server_pid)" = "$pid" ]
expect_orders
systemctl restart phoenixmldb-server
[ "$(server_pid)" != "$pid" ]
expect_orders

apt-get remove --yes phoenixmldb-server phoenixmldb-cli
after_removal
grep 'from the operator' /etc/phoenixmldb/server.json
apt-get purge --yes phoenixmldb-server >output
grep 'were kept' output
[ -z "$(find /etc /usr -name '*phoenixmldb*')" ]

# The data is still there, and still belongs to the service user.
apt-get install --yes ./phoenixmldb-*.deb
[ -z "$(server_pid)" ]
systemctl start phoenixmldb-server
expect_orders
echo "scenario passed"
