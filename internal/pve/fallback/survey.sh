partitions=/etc/kernel/proxmox-boot-uuids

# Prints the UUID of a FAT partition for GRUB's flag. GRUB cannot write to LVM, RAID or ZFS.
flag_partition() {
	case $(findmnt -no SOURCE,FSTYPE /boot/efi | tail -n 1) in
	/dev/md* | /dev/mapper/*) return 0 ;;
	*vfat) findmnt -no UUID /boot/efi | tail -n 1; return ;;
	esac
	# With a legacy BIOS it is not mounted. Only the system's own disks count: another may be a guest's.
	for disk in $(lsblk -rsnpo NAME,TYPE "$(findmnt -no SOURCE -T /boot)" | awk '$2 == "disk" { print $1 }'); do
		lsblk -rno PARTTYPE,FSTYPE,UUID "$disk"
	done | awk '$1 == "c12a7328-f81f-11d2-ba4b-00a0c93ec93b" && $2 == "vfat" { print $3; exit }'
}

firmware() { cat "/sys/firmware/efi/efivars/Loader$1"-* | tr -cd 'A-Za-z0-9-'; }

# Prints the way to count the attempt with its partitions, or "pin" with the obstacle.
survey() {
	present=
	for u in $(cat $partitions); do
		if [ -e "/dev/disk/by-uuid/$u" ]; then present="$present $u"; fi
	done
	if [ -s $partitions ] && [ -z "$present" ]; then
		echo pin partition
	elif grep -q '^BOOT_IMAGE=' /proc/cmdline; then
		if ! grep -q 'source .*/custom.cfg' /boot/grub/grub.cfg; then
			echo pin custom
		elif [ -n "$present" ]; then
			echo "grub-esp$present"
		else
			u=$(flag_partition)
			if [ -n "$u" ]; then echo "grub $u"; else echo pin partition; fi
		fi
	elif [ -z "$present" ] || ! firmware Info | grep -q systemd-boot; then
		echo pin loader
	elif [ -n "$(firmware EntryDefault)$(firmware EntryOneShot)" ]; then
		echo pin firmware
	elif [ ! -s /etc/kernel/cmdline ]; then
		echo pin cmdline
	else
		echo "systemd-boot$present"
	fi
} 2>/dev/null
