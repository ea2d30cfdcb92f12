# erase the volume groups of removed OSDs
set -e
for vg; do
	disks=$(vgs --noheadings -o pv_name "$vg")
	for lv in $(lvs --noheadings -o lv_path "$vg"); do
		for gib in 0 1 10 100 1000; do dd if=/dev/zero of="$lv" bs=1M count=1 seek=$((gib * 1024)) conv=nocreat,fsync 2>/dev/null || :; done
	done
	vgremove -f "$vg"
	pvremove -y $disks
done
udevadm settle --timeout=30 || :
