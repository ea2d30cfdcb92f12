# Print what the boot loader will read. Each answer is printed as a file whose name begins with @.
show() { echo "file @$1"; sed 's/^/|/'; echo; }
# grub-fstest reads an EFI system partition without mounting it, and so without writing to it.
# The device of a mounted partition lags behind its files.
on_esp() {
	if [ -n "$mounted" ]; then "$1" "$mounted$2"; else grub-fstest "/dev/disk/by-uuid/$u" "$@" || report_failure "$@"; fi 2>/dev/null
	echo
}
# A menu that cannot be read must not look like an empty one. Other checks report a missing menu or file system.
report_failure() {
	case $2 in */grub.cfg | */loader.conf) ;; *) return ;; esac
	# A dead disk is reported as a whole.
	fsck.fat -n -l "/dev/disk/by-uuid/$u" | grep -q '^Checking file' || return
	why=$(grub-fstest "/dev/disk/by-uuid/$u" "$@" 2>&1 >/dev/null)
	case $why in *"not found"* | *"No such file"* | *"unknown filesystem"*) ;; *) echo "error: cannot read $2 $why" ;; esac
}
on_boot() { if [ -f "/boot$2" ]; then sed 's/^/|/' "/boot$2" 2>/dev/null; echo; fi; }
# $1 prints a file, and $2 is the prefix that it gives to each line.
grub_files() {
	"$1" cat /grub/grub.cfg
	echo "${2:-}### BEGIN custom.cfg ###"
	"$1" cat /grub/custom.cfg
	"$1" cat /grub/grubenv
}
variable() { cat "/sys/firmware/efi/efivars/LoaderEntry$1"-* 2>/dev/null | tr -cd 'A-Za-z0-9.*?@_+~-'; }
uuids=
if [ -s /etc/kernel/proxmox-boot-uuids ]; then
	uuids=$(cat /etc/kernel/proxmox-boot-uuids)
else
	if [ -e /etc/kernel/proxmox-boot-uuids ]; then echo empty-list; fi
	echo "file @loader /boot/grub/grub.cfg"
	grub_files on_boot '|'
fi
for u in $uuids; do
	if [ ! -e "/dev/disk/by-uuid/$u" ]; then echo "lost $u"; continue; fi
	device=$(readlink -f "/dev/disk/by-uuid/$u")
	mounted=$(awk -v d="$device" '$1 == d && ($2 == "/boot/efi" || $2 == "/efi") { print $2; exit }' /proc/mounts)
	if grep -q '^BOOT_IMAGE=' /proc/cmdline; then
		grub_files on_esp
	else
		on_esp cat /loader/loader.conf
		echo "firmware $(variable Default)"
		echo "oneshot $(variable OneShot)"
		echo "saved $(variable LastBooted)"
		for e in $(on_esp ls /loader/entries/); do echo "entry $e"; on_esp cat "/loader/entries/$e"; done
	fi | show "loader the EFI system partition $u"
done
