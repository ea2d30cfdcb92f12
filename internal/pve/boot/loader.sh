entries=
if [ -d /sys/firmware/efi ]; then
echo uefi
echo "machine $(uname -m)"
# The status 2 means that the firmware offers no EFI variables.
entries=$(efibootmgr -v 2>/dev/null || case $? in 2 | 127) ;; *) echo "error: cannot list the boot entries" ;; esac)
[ -z "$entries" ] || printf '%s\n' "$entries" | sed 's/^/firmware /'
echo "started $(cat /sys/firmware/efi/efivars/LoaderInfo-* 2>/dev/null | tr -cd 'A-Za-z0-9 .-')"
fi
if [ -s /etc/kernel/proxmox-boot-uuids ]; then
for u in $(cat /etc/kernel/proxmox-boot-uuids); do
echo "esp $u"
device=/dev/disk/by-uuid/$u
files=$(timeout -s KILL 20 fsck.fat -n -l "$device" 2>/dev/null |
awk -v u="$u" '/^Checking file / && !/\.(mod|MOD)/ { print "file:" u, $3; n++ }
NF && !/^fsck/ && first == "" { first = $0 }
/^fsck/ { known = 1 }
/ clusters$/ && !/ 0 files/ { known = 0 }
END { if (!n && !known && first != "") print "unread fsck.fat", first }')
printf '%s\n' "$files"
compare_copies
done
describe_partitions $(cat /etc/kernel/proxmox-boot-uuids)
exit 0
fi
sha256sum /boot/efi/EFI/*/*[xXaA]64.[eE][fF][iI] /boot/grub/*/core.efi /boot/grub/*/modinfo.sh /usr/lib/grub/*/modinfo.sh /usr/lib/grub/*/grubx64.efi.signed /usr/lib/grub/*/grubaa64.efi.signed 2>/dev/null | sed 's/^/sum /'
if mountpoint -q /boot/efi; then echo mounted; fi
describe_partitions $(findmnt -no SOURCE /boot/efi 2>/dev/null | grep ^/dev/)
awk '$1 !~ /^#/ && $2 == "/boot/efi" { print "fstab" }' /etc/fstab 2>/dev/null
o=$(debconf-show grub-efi-amd64 grub-efi-arm64 grub-pc 2>/dev/null)
case $o in *"force_efi_extra_removable: true"*) echo removable;; esac
for d in $(echo "$o" | sed -n 's/,/ /g; s|.*grub-pc/install_devices:||p'); do
	if [ -e "$d" ]; then echo "disk $d"; else echo "lost $d"; fi
done
if [ -f /boot/grub/grub.cfg ]; then awk '$1 == "linux" || $1 == "initrd" { for (i = 2; i <= NF; i++) { f = $i; sub(/.*\//, "", f); if (f ~ /^(vmlinuz|initrd)/) print "menu", f } }' /boot/grub/grub.cfg; fi
