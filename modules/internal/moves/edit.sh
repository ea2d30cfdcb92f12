# Edits the configs that match $1 with the program $2, each under the lock that Proxmox VE takes for a write.
pattern=$1 program=$2
shift 2
[ $# -gt 0 ] || set -- /etc/pve/local/qemu-server/*.conf /etc/pve/local/lxc/*.conf
for conf in $(grep -ls "$pattern" "$@"); do
	lock_of "$conf" || exit 1
	flock -w 10 "$lock" sh -c 'sed -E "$2" "$1" >"$1.tmp.$$" && mv "$1.tmp.$$" "$1" || { rm -f "$1.tmp.$$"; exit 1; }' sh "$conf" "$program" || exit 1
	echo "$id"
done
