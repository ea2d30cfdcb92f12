#!/bin/bash
# Times an upgrade without a drain against a loop of apt-get over SSH, on a disposable cluster. Exits 1 above the limit.
#
#   PUBLISH=COMMAND NODES='root@A root@B root@C' bench/undrained.sh [FLAGS OF PXRUN]
#
# PUBLISH runs before each measurement, with a rising number in $N. It must offer the nodes new versions of the same
# packages, which need no drain. SSH, PXRUN and ROUNDS default to ssh, pxrun and 3.
set -euo pipefail
limit=150 # percent
read -ra nodes <<<"${NODES:?}"
read -ra ssh <<<"${SSH:-ssh}"

each() { for node in "${nodes[@]}"; do "${ssh[@]}" "$node" "$1"; done; }
guests() { each 'cat /proc/sys/kernel/random/boot_id; pgrep -x "kvm|lxc-start" || true'; }

# timed COMMAND... publishes an update, and sets took to the milliseconds in which the command installs it.
timed() {
	local before began
	N=$(date +%s) sh -c "${PUBLISH:?}" >&2
	before=$(each 'touch -d "1 day ago" /var/lib/apt/lists; dpkg-query -W')
	began=$(date +%s%3N)
	"$@" >&2
	took=$(($(date +%s%3N) - began))
	[ "$before" != "$(each 'dpkg-query -W')" ] || { echo "nothing was upgraded" >&2; exit 2; }
}

running=$(guests) loop=0 own=0
for _ in $(seq "${ROUNDS:-3}"); do
	timed each 'apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y dist-upgrade'
	loop=$((loop + took))
	timed "${PXRUN:-pxrun}" apply rolling_upgrade --arg drain=auto --arg soak=0s --auto-approve "$@"
	own=$((own + took))
done
[ "$running" = "$(guests)" ] || { echo "a guest has moved or stopped" >&2; exit 1; }
echo "loop $loop ms, pxrun $own ms: $((100 * own / loop))% (limit $limit%)"
[ $((100 * own)) -le $((limit * loop)) ]
