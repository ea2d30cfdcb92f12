# Ask the boot loader and modprobe what they will do. Each answer is printed as a file whose name begins with @.
show() { echo "file @$1"; sed 's/^/|/'; echo; }
# grub-fstest reads an EFI system partition without mounting it, and so without writing to it.
on_esp() { grub-fstest "/dev/disk/by-uuid/$u" "$@" 2>/dev/null; echo; }
variable() { cat "/sys/firmware/efi/efivars/LoaderEntry$1"-* 2>/dev/null | tr -cd 'A-Za-z0-9.*@_+-'; }
if [ ! -s /etc/kernel/proxmox-boot-uuids ]; then
	cat /boot/grub/grub.cfg /boot/grub/grubenv 2>/dev/null | show "loader /boot/grub/grub.cfg"
fi
for u in $(cat /etc/kernel/proxmox-boot-uuids 2>/dev/null); do
	if [ ! -e "/dev/disk/by-uuid/$u" ]; then echo "lost $u"; continue; fi
	if grep -q '^BOOT_IMAGE=' /proc/cmdline; then
		on_esp cat /grub/grub.cfg
		on_esp cat /grub/grubenv
	else
		on_esp cat /loader/loader.conf
		echo "firmware $(variable Default)"
		echo "oneshot $(variable OneShot)"
		echo "saved $(variable LastBooted)"
		for e in $(on_esp ls /loader/entries/); do echo "entry $e"; on_esp cat "/loader/entries/$e"; done
	fi | show "loader the EFI system partition $u"
done
modprobe -c 2>/dev/null | grep -E '^(blacklist|install|options) ' | show modprobe
for f in /run/modprobe.d/*.conf /usr/local/lib/modprobe.d/*.conf /usr/lib/modprobe.d/*.conf; do
	if [ -f "$f" ] && [ ! -e "/etc/modprobe.d/${f##*/}" ]; then show "vendor $f" <"$f"; fi
done
cat /etc/initramfs-tools/modules 2>/dev/null | show initramfs
