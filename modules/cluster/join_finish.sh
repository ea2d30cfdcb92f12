# finish the second half of a join
cd / || exit 1
addr=$1
limit=$2
fetch() {
	ssh -o BatchMode=yes -o StrictHostKeyChecking=yes -o ConnectTimeout=10 "root@$addr" cat "$1" >"$2.pxrun" && [ -s "$2.pxrun" ] && chmod "$3" "$2.pxrun" && mv "$2.pxrun" "$2"
}
umask 077
mkdir -p /etc/corosync
fetch /etc/corosync/authkey /etc/corosync/authkey 0400 || { echo "the member's authkey could not be copied" >&2; exit 1; }
fetch /etc/pve/corosync.conf /etc/corosync/corosync.conf 0644 || { echo "the member's corosync.conf could not be copied" >&2; exit 1; }
echo "corosync's key and configuration are those of the cluster"
db=/var/lib/pve-cluster/config.db
# clustered errs on the side of leaving the database alone: sqlite3 may find it locked
clustered() {
	if [ -L /etc/pve/local ]; then [ -e /etc/pve/corosync.conf ]; return; fi
	found=$(sqlite3 "$db" "select count(*) from tree where name='corosync.conf'" 2>/dev/null)
	case $found in
	''|*[!0-9]*)
		for f in "$db" "$db-wal"; do
			if [ -e "$f" ]; then
				cat "$f" >/dev/null || { echo "$f cannot be read" >&2; exit 1; }
				if grep -qa 'corosync\.conf' "$f"; then return 0; fi
			fi
		done
		return 1;;
	esac
	[ "$found" -gt 0 ]
}
if ! clustered; then
	systemctl stop pve-cluster || exit 1
	old=/var/lib/pve-cluster/backup/pxrun-$(date +%s)
	mkdir -p "$old"
	for f in "$db" "$db-wal" "$db-shm"; do
		if [ -e "$f" ]; then mv "$f" "$old/" || exit 1; fi
	done
	echo "the node's old database is kept in $old"
fi
systemctl restart corosync pve-cluster || exit 1
n=0
while ! [ -e /etc/pve/corosync.conf ] || [ "$(stat -c %a /etc/pve/local 2>/dev/null)" != 755 ]; do
	n=$((n + 1))
	if [ "$n" -ge "$limit" ]; then echo "no quorum within $limit seconds" >&2; exit 1; fi
	sleep 1
done
pvecm updatecerts --force 1 || exit 1
systemctl reload-or-restart pvedaemon pveproxy
echo "finished"
