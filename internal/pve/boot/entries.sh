# Prints, for each existing partition that the boot entries in $entries name, whether the node keeps it up to date, and else its
# EFI programs. The parameters are what the node updates: the device on /boot/efi, or the UUIDs of proxmox-boot-tool.
describe_partitions() {
	[ $# -gt 0 ] && [ -n "$entries" ] || return 0
	for named in $(printf '%s\n' "$entries" | sed -n 's/^Boot.*HD(\([0-9]*,[GM][PB][TR],[0-9a-fA-Fx-]*\),.*/\1/p' | sort -u); do
		case $named in
		*,MBR,*) id=$(printf '%08x-%02x' "${named##*,}" "${named%%,*}") ;;
		*) id=$(echo "${named##*,}" | tr A-F a-f) ;;
		esac
		link=/dev/disk/by-partuuid/$id
		[ -e "$link" ] || continue
		# lsblk adds what lies on the partition, such as a software RAID.
		if { readlink -f "$link"; lsblk -nro PATH,UUID "$link"; } 2>/dev/null | tr ' ' '\n' | grep -qxF "$(printf '%s\n' "$@")"; then
			echo "updated-partition $named"
			continue
		fi
		echo "other-partition $named $id"
		timeout -s KILL 10 fsck.fat -n -l "$link" 2>/dev/null |
			awk -v id="$id" '/^Checking file / && tolower($3) ~ /^\/efi\// { print "file:" id, $3 } / clusters$/ { print "readable", id }'
	done
}
