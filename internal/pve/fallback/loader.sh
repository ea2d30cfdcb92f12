# What the boot loader gets. Each function works on the partition $uuid, which is mounted at $esp.
# update-grub and proxmox-boot-tool refresh overwrite menus and kernels in place, so arming does without them.
esp=/run/pxrun-esp
entries=$esp/loader/entries
flag=$esp/pxrun.env
# Unless it is masked, systemd-bless-boot ends the counting also on a node without a network.
trial_arguments='@mark@ panic=30 systemd.mask=systemd-bless-boot.service'

# As proxmox-boot-tool does, it skips a partition that cannot be mounted. $skipped has those.
on_partitions() {
	skipped=
	for uuid in $uuids; do
		mkdir -p $esp
		if mountpoint -q $esp; then umount $esp; fi
		if ! mount -t vfat "/dev/disk/by-uuid/$uuid" $esp; then
			skipped="$skipped $uuid"
			rmdir $esp
			continue
		fi
		grub=/boot/grub
		[ "$way" != grub-esp ] || grub=$esp/grub
		result=0
		"$1" || result=1
		umount $esp && rmdir $esp && [ $result = 0 ] || return
	done
}

# Adds the partition to $usable if the boot loader in use has its menu there.
note_usable() {
	menu=$grub/grub.cfg
	[ "$way" != systemd-boot ] || menu=$entries
	[ ! -e "$menu" ] || usable="$usable $uuid"
}

# Prints the commands of the menu's first entry for kernel $1, with the further arguments $2.
grub_commands() {
	awk -v image="vmlinuz-$1" -v more="$2" '
		$1 == "menuentry" { body = ""; next }
		$1 == "savedefault" { next }
		$1 == "}" && found { printf "%s", body; exit }
		$1 == "linux" { name = $2; sub(/.*\//, "", name); found = (name == image); $0 = $0 " " more }
		{ body = body $0 "\n" }' "$grub/grub.cfg"
}

own_custom() { [ ! -e "$grub/custom.cfg" ] || sed '/^# BEGIN pxrun$/,/^# END pxrun$/d' "$grub/custom.cfg"; }

lists_both() {
	for kernel in "$old" "$new"; do
		case $way in
		systemd-boot) [ -s "$entries/proxmox-$kernel.conf" ] || return ;;
		*) [ -n "$(grub_commands "$kernel" '')" ] || return ;;
		esac
	done
}

# GRUB takes the new kernel only after it has cleared the flag, and resets the machine if that kernel does not load.
grub_script() {
	cat <<END
# BEGIN pxrun
menuentry 'Linux $old (fallback)' --unrestricted --id pxrun-old {
$(grub_commands "$old" '')
}
menuentry 'Linux $new (one attempt)' --unrestricted --id pxrun-new {
$(grub_commands "$new" "$trial_arguments")
	boot
	reboot
}
set default=pxrun-old
insmod part_gpt
insmod fat
if search --no-floppy --fs-uuid --set=pxrun_esp $uuid; then
	if [ -s (\$pxrun_esp)/pxrun.env ]; then
		load_env -f (\$pxrun_esp)/pxrun.env pxrun_attempts
	fi
	if [ "\$pxrun_attempts" = 1 ]; then
		set pxrun_attempts=0
		if save_env -f (\$pxrun_esp)/pxrun.env pxrun_attempts; then
			set default=pxrun-new
		fi
	fi
fi
# END pxrun
END
}

# Of the entries that match its default, systemd-boot takes the highest one that has an attempt left.
default_to_old() {
	remove_attempt || return
	if [ "$way" = systemd-boot ]; then
		text=$(cat "$entries/proxmox-$old.conf") && put $entries/pxrun-1.conf "$text" || return
		text=$(sed '/^default /d' $esp/loader/loader.conf) && put $esp/loader/loader.conf "$text" 'default pxrun-*'
	else
		text=$(own_custom) && put "$grub/custom.cfg" "$text" "$(grub_script)"
	fi
}

grant_attempt() {
	if [ "$way" = systemd-boot ]; then
		text=$(sed "s/^options .*/& $trial_arguments/" "$entries/proxmox-$new.conf") || return
		put $entries/pxrun-2+1.conf "$text"
	else
		# An environment block has 1024 bytes, and is padded with #.
		printf '# GRUB Environment Block\npxrun_attempts=1\n%0982d' 0 | tr 0 '#' >$flag.new && commit $flag
	fi
}

remove_attempt() { rm -f $flag $flag.new "$entries"/pxrun-2*; }

count_attempt() {
	if grep -qs '^pxrun_attempts=0' $flag || [ -e $entries/pxrun-2+0-1.conf ]; then add tried yes || return; fi
	remove_attempt
}

remove_entries() {
	remove_attempt || return
	if [ "$way" = systemd-boot ]; then
		rm -f "$entries"/pxrun-1.conf* $esp/loader/loader.conf.new
		return
	fi
	text=$(own_custom) || return
	if [ -n "$text" ]; then put "$grub/custom.cfg" "$text"; else rm -f "$grub/custom.cfg" "$grub/custom.cfg.new"; fi
}
