kind=qemu; [ "$1" = pct ] && kind=lxc
conf=$([ "$kind" = lxc ] && echo lxc || echo qemu-server)
case $kind in lxc) sid="ct:$2";; *) sid="vm:$2";; esac
ended "pxrun-back-$2" || exit 1
grep -qs '^lock: migrate' "/etc/pve/nodes/$4/$conf/$2.conf" "/etc/pve/nodes/$3/$conf/$2.conf" && { echo "$2 is on its way from $4 to $3 still, or locked by a migration that has died" >&2; exit 1; }
status_on() { on "$1" "$tool status $id" 2>/dev/null | sed -n 's/^status: //p'; }
runs_at_home() { [ "$(status_on "$to")" != stopped ] || echo "@caveat@$id is not running on $to"; }
tool=$1 id=$2 from=$3 to=$4 stays=$5
if present "/etc/pve/nodes/$4/$conf/$2.conf"; then runs_at_home; exit 0; fi
present "/etc/pve/nodes/$3/$conf/$2.conf" || { echo "@caveat@$2 is no longer on $3, and is left where it is"; exit 0; }
grep -q '^lock:' "/etc/pve/nodes/$3/$conf/$2.conf" && { echo "@caveat@$2 is locked, and stays on $3"; exit 0; }
if [ "$kind" = lxc ]; then set -- --restart 1; else set -- --online 1 --with-local-disks 1; fi
managed=$(ha_state "$sid") || exit 1
[ "${managed:-ignored}" = ignored ] || { echo "@caveat@$id is under HA now, and stays on $from"; exit 0; }
status=$(status_on "$from")
case $status in
running | paused | suspended | prelaunch) ;;
*-error) stays="it is paused ($status)" ;;
stopped) stays="it is not running" ;;
*) echo "the status of $id on $from cannot be read" >&2; exit 1 ;;
esac
[ -z "$stays" ] || { echo "@caveat@$id stays on $from, because $stays"; exit 0; }
timeout -k 5 60 pvesh get "/nodes/$to/qemu" >/dev/null 2>&1 || { echo "$to does not answer: $id stays on $from" >&2; exit 1; }
if [ "$kind" = qemu ]; then
	why=$(older "$to" "$from") || why="the versions of $to and $from cannot be read"
	[ -z "$why" ] || { echo "@caveat@$id stays on $from: $why, and a revert moves no VM to older versions"; exit 0; }
elif older_major "$to" "$from" true; then
	echo "@caveat@$id stays on $from: $to has an older major version, or a version cannot be read"
	exit 0
fi
log=/run/pxrun-back-$id.log
systemd-run --quiet --collect --wait --unit="pxrun-back-$id" /bin/sh -c 'log=$1; shift; exec "$@" >"$log" 2>&1' sh "$log" pvesh create "/nodes/$from/$kind/$id/migrate" --target "$to" "$@"
cause=$(grep -iE "can't|cannot|error" "$log" | head -n 1)
cat "$log"; rm -f "$log"
if present "/etc/pve/nodes/$to/$conf/$id.conf"; then runs_at_home; else echo "@caveat@$id stays on $from, because its migration to $to has failed: $cause"; fi
