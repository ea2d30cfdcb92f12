echo
for id in "$@"; do
	grep -qF "\"$id\":" /etc/pve/.vmlist
	[ $? != 1 ] || echo "absent $id"
	head -v -n 100000 /etc/pve/nodes/*/qemu-server/"$id".conf /etc/pve/nodes/*/lxc/"$id".conf 2>/dev/null
done | grep -aE '^(absent |==> |[[]|(name|hostname|smbios1|net[0-9]+):)'
grep -q '"quorate": 0' /etc/pve/.members
[ $? = 1 ]
