# read or replace the board of schedules
place=$1 old=$2 new=$3 size=$4
trap '' HUP PIPE
umask 077
quorate() { [ "$place" = host ] || grep -qs '"quorate": 1' /etc/pve/.members || { echo 'it is not in a quorate cluster' >&2; exit 1; }; }
quorate
if [ "$place" = cluster ]; then
	dir=/etc/pve/priv
	[ -x "$dir" ] || { echo "$dir needs root" >&2; exit 1; }
elif [ -O / ]; then dir=/var/lib/pxrun
else dir=$HOME/.local/state/pxrun
fi
file=$dir/${5:-pxrun-schedules.json}
if [ -z "$new" ]; then
	date +%s
	if present "$file"; then read_file "$file"; else quorate; fi
	exit
fi
guard=
trap 'rm -f "$file.$new"; [ -z "$guard" ] || rmdir "$guard"' EXIT
if [ "$place" = host ]; then mkdir -p "$dir/lock"; else [ -d "$dir/lock" ] || mkdir "$dir/lock"; fi
cat >"$file.$new" && [ "$(wc -c <"$file.$new")" -eq "$size" ] || exit 1
lock=$dir/lock/pxrun-schedules n=0
if [ "$place" = cluster ]; then
	until mkdir "$lock" 2>/dev/null; do
		n=$((n + 1))
		[ $n -lt 50 ] || { echo "$lock is taken" >&2; exit 1; }
		touch -c -d @0 "$lock" 2>/dev/null
		sleep 0.1
	done
	guard=$lock
else
	exec 9>"$lock"
	flock -w 5 9 || exit 1
fi
if [ -z "$old" ]; then [ ! -s "$file" ]; else grep -qsF "$old" "$file"; fi || exit 75
[ "$place" != host ] || sync "$file.$new" || exit 1
mv "$file.$new" "$file" || exit 1
[ "$place" != host ] || sync "$dir"
