n=0 told=
pause() { n=$((n+1)); [ "$n" -le 600 ] || die "$1"; sleep 1; }
while busy; do
	if [ -z "$told" ] && [ -s "$d/pid" ] && [ -s "$d/log" ]; then told=1; kill "$(cat "$d/pid")"; fi
	pause "the restore does not end (look: systemctl status $unit)"
done
[ -s "$d/copy" ] || { rm -rf "$d"; exit; }
read -r id storage mark <"$d/copy" && [ -n "$mark" ] || die "$d/copy cannot be read"
[ -r /etc/pve/.vmlist ] || die "/etc/pve cannot be read"
left=
for conf in /etc/pve/nodes/*/qemu-server/"$id".conf /etc/pve/nodes/*/lxc/"$id".conf; do
	[ -e "$conf" ] || continue
	text=$(cat "$conf") || exit 1
	if ! echo "$text" | grep -qxF "#$mark"; then
		left="guest $id is not marked as the drill's copy and stays. If it is the copy, destroy it (look: cat $conf)"
		continue
	fi
	while grep -qs '^lock:' "$conf"; do pause "guest $id stays locked (look: cat $conf)"; done
	! grep -q '^unused' "$conf" || die "guest $id has unused disks that the drill did not make: delete their lines from $conf"
	path=${conf#/etc/pve} path=${path%.conf}
	case $path in */qemu-server/*) path=${path%/qemu-server/*}/qemu/$id ;; esac
	grep -qsxF "#$mark" "$conf" || die "guest $id has changed meanwhile"
	said=$(pvesh create "$path/status/stop" 2>&1; pvesh delete "$path" 2>&1)
	[ ! -e "$conf" ] || die "guest $id could not be removed:" $(echo "$said" | grep -v UPID:)
done
if [ -z "$left" ]; then
	volumes=$(timeout -s KILL 60 pvesm list "$storage" --vmid "$id") || left="the volumes with the ID $id on $storage could not be listed"
	volumes=$(echo "$volumes" | awk -v id="$id" '$NF == id && NF > 4 { printf "%s ", $1 }') # --vmid also lists files to import
	[ -z "$volumes" ] || left="volumes with the ID $id stay: ${volumes}(to remove one: pvesm free VOLUME)"
fi
[ -z "$left" ] || echo "$1$left"
rm -rf "$d"
