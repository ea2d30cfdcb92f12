# change the address of a storage
set -e
file=/etc/pve/storage.cfg lock=/etc/pve/priv/lock/file-storage_cfg
mkdir /etc/pve/priv/lock 2>/dev/null || :
if ! mkdir "$lock"; then
	touch -c -d @0 "$lock" 2>/dev/null || :
	echo "got lock request timeout" >&2
	exit 1
fi
trap 'rm -f "$file.tmp.$$"; rmdir "$lock"' EXIT
awk -v head="pbs:$1" -v old="$2" -v new="$3" '
	/^[a-z]/ { inside = (($1 $2) == head) }
	inside && $1 == "server" && $2 == old { print "\tserver " new; next }
	{ print }' "$file" >"$file.tmp.$$"
mv "$file.tmp.$$" "$file"
