#!/usr/bin/env bash
# Sets up three hosts as docs/operating/separate-processes.md describes, takes one down while messages are published, and checks that
# no message is lost. Then backs the cluster up under load, and restores it on one machine and on the hosts. The hosts are network
# namespaces with private file systems for settings and data.
#
# Needs Linux, root, iproute2 and Debian's PostgreSQL. Changes nothing outside its own namespaces and folder, apart from a
# system user `sluice` and empty folders where the hosts have theirs.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/sluice-hosts.XXXXXX)
bridge=sluice0
postgres=$(find /usr/lib/postgresql -name initdb -printf '%h\n' | sort -V | tail -n 1)

finish() {
  if [ $? -ne 0 ]; then
    logs=$(mktemp -d "${SLUICE_DRILL_LOGS:-/var/tmp}/sluice-hosts-logs.XXXXXX")
    (cd "$work" && cp --parents ./?/lib/*.log ./?/databases/log "$logs") 2>/dev/null || true
    echo "The logs of the hosts are in $logs" >&2
  fi
  for i in 1 2 3; do
    ip netns pids "sluice$i" 2>/dev/null | xargs -r kill -9 || true
    ip netns del "sluice$i" 2>/dev/null || true
  done
  ip link del "$bridge" 2>/dev/null || true
  rm -rf "$work"
}
trap finish EXIT

# --- three hosts in one network
ip link add "$bridge" type bridge
ip addr add 10.77.0.254/24 dev "$bridge"
ip link set "$bridge" up
for i in 1 2 3; do
  ip netns add "sluice$i"
  ip link add "sluice-v$i" type veth peer name eth0 netns "sluice$i"
  ip link set "sluice-v$i" master "$bridge" up
  ip -n "sluice$i" addr add "10.77.0.$i/24" dev eth0
  ip -n "sluice$i" link set eth0 up
  ip -n "sluice$i" link set lo up
done

# --- 1. Install
chmod 755 "$work"
id sluice >/dev/null 2>&1 || useradd --system sluice
mkdir -p /etc/sluice /var/lib/sluice /var/run/postgresql /var/lib/postgresql
(cd "$root" && npm pack --silent --pack-destination "$work" >/dev/null)
npm install --silent --global --prefix "$work/global" "$work"/sluice-*.tgz

# --- 2. Settings: the blocks of the page, with the numbers of each host
node - "$root" "$work" <<'NODE'
const { mkdirSync, readFileSync, writeFileSync } = require('node:fs')
const [root, work] = process.argv.slice(2)
const page = readFileSync(`${root}/docs/operating/separate-processes.md`, 'utf8')
const [cluster, host] = [...page.matchAll(/```ini\n(.*?)```/gs)].map(([, text]) => text)
for (const i of [1, 2, 3]) {
  for (const folder of ['etc', 'lib', 'socket', 'databases']) mkdirSync(`${work}/${i}/${folder}`, { recursive: true })
  writeFileSync(`${work}/${i}/etc/cluster.env`, cluster)
  const own = host.replace('BROKER_ID=1', `BROKER_ID=${i}`).replaceAll('10.77.0.1', `10.77.0.${i}`)
  writeFileSync(`${work}/${i}/etc/host.env`, own.replaceAll('manager-1', `manager-${i}`).replace('=one', `=rack-${i}`))
}
NODE

# --- 3. Start: what runs on one host
cat >"$work/host.sh" <<HOST
set -e
cd /
mount --bind $work/\$1/etc /etc/sluice
mount --bind $work/\$1/lib /var/lib/sluice
mount --bind $work/\$1/socket /var/run/postgresql
mount --bind $work/\$1/databases /var/lib/postgresql
chown sluice /var/lib/sluice
chown postgres /var/run/postgresql /var/lib/postgresql
chown -R root:sluice /etc/sluice
chmod 640 /etc/sluice/*
as() { user=\$1; shift; su "\$user" -s /bin/bash -c "PATH=$work/global/bin:$postgres:\$PATH; \$*"; }
[ -e /var/lib/postgresql/main ] || as postgres 'initdb -A peer -D /var/lib/postgresql/main' >/dev/null
rm -f /var/lib/postgresql/main/postmaster.pid
as postgres 'postgres -D /var/lib/postgresql/main -k /var/run/postgresql -h 127.0.0.1 >/var/lib/postgresql/log 2>&1 &'
until as postgres 'psql -c "select 1"' >/dev/null 2>&1; do sleep 0.2; done
if ! as postgres 'psql sluice -c "select 1"' >/dev/null 2>&1; then
  as postgres 'createuser sluice'
  as postgres 'createdb --owner sluice --encoding UTF8 --locale C --template template0 sluice'
fi
[ -z "\${2:-}" ] || as sluice "sluice restore --this-broker \$2 --settings /etc/sluice/cluster.env /etc/sluice/host.env"
for name in broker write-manager read-manager load-balancer; do
  as sluice "exec sluice run \$name --settings /etc/sluice/cluster.env /etc/sluice/host.env >/var/lib/sluice/\$name.log 2>&1 &"
done
HOST
start() { ip netns exec "sluice$1" unshare -m bash "$work/host.sh" "$@"; }
ready() {
  for _ in $(seq 120); do
    if curl -sf -m 2 "http://10.77.0.$1:${2:-8080}/health/ready" >/dev/null; then return; fi
    sleep 0.5
  done
  echo "host $1 did not become ready" >&2
  tail -n 5 "$work/$1"/lib/*.log >&2
  exit 1
}
for i in 1 2 3; do start "$i" & done
wait
for i in 1 2 3; do ready "$i"; done
echo 'three hosts are a cluster'

# --- 4. One is lost, and comes back
key=$(sed -n "s/^SLUICE_ADMIN_KEY=//p" "$work/1/etc/cluster.env")
[ "$(curl -s -o /dev/null -w "%{http_code}" http://10.77.0.2:8080/topics)" = 401 ]
[ "$(curl -s -o /dev/null -w "%{http_code}" http://10.77.0.2:7001/metrics)" = 401 ]
curl -sf -H "authorization: Bearer $key" http://10.77.0.2:7001/metrics | grep "^sluice_build_info" >/dev/null
echo 'requests without the key are rejected'
SLUICE_KEY=$key node "$root/e2e/dist/drills/lose-host.js" "ip link set sluice-v1 down; ip netns pids sluice1 | xargs kill -9"
ip link set sluice-v1 up
start 1
ready 1
# The load balancer is ready as long as the other two brokers are.
ready 1 7001
echo 'the lost host is back'

# --- 5. A backup under load, restored into one process, into five brokers, and on the emptied hosts
restore_hosts() {
  set -e
  cp -r "$1" "$work/backup"
  chown -R sluice "$work/backup"
  for i in 1 2 3; do
    while ip netns pids "sluice$i" | grep -q .; do ip netns pids "sluice$i" | xargs -r kill -9 2>/dev/null || true; done
    find "$work/$i"/{lib,socket,databases} -mindepth 1 -delete
    sed -i 's/^SLUICE_CLUSTER_ID=..../SLUICE_CLUSTER_ID=ffff/' "$work/$i/etc/cluster.env"
  done
  for i in 1 2 3; do start "$i" "$work/backup"; done
  for i in 1 2 3; do ready "$i"; done
}
export work
export -f restore_hosts start ready
SLUICE_KEY=$key node "$root/e2e/dist/drills/back-up-hosts.js" restore_hosts http://10.77.0.{1,2,3}:8080
echo 'the backup is restored'
