# replace corosync.conf
cd / || exit 1
kept=$4
@newFile@
l=/etc/pve/priv/lock/file-corosync_conf
say() { echo "$1" >&2; exit 1; }
sum() { sha256sum <"$1" | cut -d ' ' -f 1; }
new=$(cat; echo x)
new=${new%x}
mkdir -p /etc/pve/priv/lock 2>/dev/null
n=0
until mkdir "$l" 2>/dev/null; do
	n=$((n + 1))
	[ "$n" -lt 130 ] || say "somebody holds the lock $l"
	touch -d @0 "$l" 2>/dev/null
	sleep 1
done
trap 'rmdir "$l" 2>/dev/null' EXIT
[ "$(sum "$f")" = "$1" ] || say "$f was changed by somebody else meanwhile"
if foreign >&2; then say "$f.new is there and is not of an earlier run: somebody else is changing the configuration"; fi
mkdir -p "${3%/*}" && cat "$f" >"$3" && [ "$(sum "$3")" = "$1" ] || say "the old file could not be kept as $3"
if [ -e "$f.new" ]; then cat "$f.new" >"$kept.found" && rm -f "$f.new"; fi
printf '%s' "$new" >"$kept" || say "$kept could not be written"
printf '%s' "$new" >"$f.new" || { rm -f "$f.new"; say "$f.new could not be written"; }
[ "$(sum "$f.new")" = "$2" ] || { rm -f "$f.new"; say "$f.new was not written whole"; }
mv "$f.new" "$f" || { rm -f "$f.new"; say "$f could not be replaced"; }
rm -f "$kept"
