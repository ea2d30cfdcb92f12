[ -e /etc/pve/corosync.conf ] || exit 0
online=$(grep '"online": 1' /etc/pve/.members)
for d in /etc/pve/nodes/*; do
	name=${d##*/}
	case $online in *'"'"$name"'"'*) continue;; esac
	grep -asHE '^(@drives@)[0-9]*:' "$d"/qemu-server/*.conf "$d"/lxc/*.conf
done | grep -v media=cdrom
exit 0
