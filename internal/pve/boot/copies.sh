# proxmox-boot-tool overwrites its copies in place. On a full partition, half a file stays behind the menu's entry.

# Succeeds unless the partition $device lacks the file $1 of /boot in $folder, or has another size or content.
is_whole() {
	[ -f "/boot/$1" ] || return 0
	if [ -z "$in_full" ]; then
		# Without grub-fstest there is no listing, and only the comparison before the reboot can tell.
		[ -z "$listing" ] || echo "$listing" | grep -q "^$(stat -Lc %s "/boot/$1") .* $1\$"
		return
	fi
	grub-fstest "$device" cmp "$folder/$1" "/boot/$1" && return
	# grub-fstest may be missing, and the device of a mounted partition lags behind its files.
	at=$(mktemp -d) || return
	result=0
	if why=$(mount -t vfat "$device" "$at" 2>&1); then
		cmp -s "$at$folder/$1" "/boot/$1" || result=1
		umount "$at"
	else
		# A kernel that cannot load the module vfat says nothing about the disk.
		case $why in *"unknown filesystem type"*) result=1 ;; *) echo "unusable $u" ;; esac
	fi
	rmdir "$at"
	return $result
} 2>/dev/null

# Prints the images among $files whose kernel is not whole on the partition $u. Because status makes a plan, a plan
# looks only at the pinned or newest kernel.
compare_copies() {
	[ -n "$in_full$only" ] || only=$({ cat /etc/kernel/*-boot-pin; ls /boot | sed -n 's/^vmlinuz-//p' | sort -rV; } 2>/dev/null | head -n 1)
	for image in $files; do
		case $image in */vmlinuz-${only:-*}) folder=${image%/*} kernel=${image##*/vmlinuz-} ;; *) continue ;; esac
		[ -n "$in_full" ] || listing=$(grub-fstest "$device" ls -- -l "$folder/" 2>/dev/null)
		is_whole "vmlinuz-$kernel" && is_whole "initrd.img-$kernel" || echo "differs:$u $image"
	done
}
