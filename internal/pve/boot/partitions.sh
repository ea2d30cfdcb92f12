uuids=/etc/kernel/proxmox-boot-uuids
listed=; [ ! -e $uuids ] || listed=$(cat $uuids 2>/dev/null)
for u in $listed; do
	if [ -e "/dev/disk/by-uuid/$u" ]; then echo "esp-present $u"; else echo "esp-missing $u"; fi
done
if [ -z "$listed" ]; then
	if [ -e $uuids ]; then echo esp-empty-list; fi
	read -r cmdline </proc/cmdline
	if [ -e $uuids ] || [ "${cmdline#*initrd=?EFI?proxmox?}" != "$cmdline" ]; then mountpoint -q /boot/efi || echo esp-unlisted; fi
	if [ -d /sys/firmware/efi ]; then echo esp-from-fstab; fi
fi
