read_change_time() {
	at=$(TZ=UTC systemctl show -p StateChangeTimestamp --value "$1")
	at=$(date -d "$at" +%s 2>/dev/null) || at=0
}
recent() {
	age=$(($(date +%s) - at))
	[ "$age" -ge 0 ] && [ "$age" -lt 15 ]
}
reported() {
	awk -F: -v row="^pve2*-node[^/]*/$node:" -v at="$at" '$0 ~ row && $4 + 0 >= at + 0 { n++ } END { exit !n }' /etc/pve/.rrd 2>/dev/null
}
for daemon in pveproxy pvedaemon; do
	read_change_time "$daemon"
	while recent && pgrep -O $((age + 2)) -fx "$daemon worker" >/dev/null; do sleep 1; done
done
read -r node </proc/sys/kernel/hostname
node=${node%%.*}
read_change_time pvestatd
while recent && ! reported; do sleep 1; done
echo "$node $at"
