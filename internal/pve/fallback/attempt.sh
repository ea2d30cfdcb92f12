# pxrun: one attempt to boot a new kernel. "sh THIS-FILE rest" leaves an ordinary pin on the old one.
set -e
note=@note@ self=@self@ unit=@unit@ judged=@judged@
pin=/etc/kernel/proxmox-boot-pin once=/etc/kernel/next-boot-pin
wanted_by='/etc/systemd/system/sysinit.target.wants /etc/systemd/system/emergency.target.wants'

die() { echo "$1" >&2; exit 1; }
first() { head -n 1 "$1" 2>/dev/null || :; }
get() { awk -v key="$1" '$1 == key { value = substr($0, length(key) + 2) } END { print value }' $note; }
commit() { sync "$1.new" && mv "$1.new" "$1" && sync -f "$1"; }
put() { file=$1; shift; printf '%s\n' "$@" >"$file.new" && commit "$file"; }
add() { text=$(sed "/^$1 /d" $note) && put $note "$text" "$1 $2"; }
same_boot() { [ "$(cat /proc/sys/kernel/random/boot_id)" = "$1" ]; }

lock() {
	exec 9>/run/pxrun-fallback.lock
	flock -w 240 9 || die "another command is changing the fallback kernel"
}

load() {
	[ -e $note ] || exit 0
	old=$(get old) new=$(get new) before=$(get before) way=$(get way) uuids=$(get partitions)
}

@parts@

install_guard() {
	put $unit '[Unit]' 'Description=Return to the old kernel if the new one fails' DefaultDependencies=no \
		IgnoreOnIsolate=yes "RequiresMountsFor=${self%/*}" After=systemd-remount-fs.service \
		Conflicts=shutdown.target 'Before=pve-guests.service shutdown.target' \
		'[Service]' Type=oneshot RemainAfterExit=yes SuccessExitStatus=SIGTERM "ExecStart=/bin/sh $self guard" \
		'[Install]' 'WantedBy=sysinit.target emergency.target'
	for folder in $wanted_by; do
		mkdir -p "$folder"
		ln -sf $unit "$folder/${unit##*/}"
	done
	sync -f $unit
}

# Makes $1 the only pin, or none.
set_pin() {
	rm -f $once
	if [ -n "$1" ]; then proxmox-boot-tool kernel pin "$1"; else proxmox-boot-tool kernel unpin; fi
	proxmox-boot-tool refresh
	sync -f /etc/kernel /boot
} 9>&-

# The old kernel becomes the default first, and the attempt is granted last.
arm() {
	boot=$1 old=$2 new=$3 patience=$4
	same_boot "$boot" || die "the node has been restarted meanwhile"
	command -v proxmox-boot-tool >/dev/null || die "proxmox-boot-tool is not there: no fallback kernel can be pinned"
	for k in "$old" "$new"; do [ -e "/boot/vmlinuz-$k" ] || die "kernel $k is not in /boot"; done
	before=$(first $pin)
	if [ -e $note ] && [ "$before" = "$(get old)" ]; then before=$(get before); fi
	found=$(survey)
	way=${found%% *} uuids=${found#* }
	[ "$way" != pin ] || uuids=
	usable=
	on_partitions note_usable
	uuids=$usable
	[ "$way" = pin ] || [ -n "$uuids" ] || die "no EFI system partition can record the attempt: see proxmox-boot-tool status"
	systemctl stop pxrun-fallback-rest.timer 2>/dev/null || :
	(umask 077; mkdir -p "${note%/*}")
	sync -f / /usr /boot
	cat >$self.new
	commit $self
	: >$judged
	put $note "boot_id $boot" "old $old" "new $new" "before $before" "tried no" "way $way" "partitions $uuids" \
		"patience $patience" "panic $(cat /proc/sys/kernel/panic)" "cards $(cards)" "uplinks $(uplinks)" \
		"peers $(answering $(peers))" "gateways $(answering $(gateways))"
	if [ "$way" = pin ] || ! on_partitions lists_both; then
		set_pin "$old"
		on_partitions lists_both || die "the boot loader lacks kernel $old or $new: see proxmox-boot-tool status"
	fi
	on_partitions default_to_old
	rm -f $once
	put $pin "$old"
	install_guard
	on_partitions grant_attempt
	if [ "$way" = pin ]; then
		proxmox-boot-tool kernel pin "$new" --next-boot
		proxmox-boot-tool refresh
	fi 9>&-
	add tried maybe
}

# Notes whether the boot loader has made the attempt, and withdraws it from the other partitions.
# A skipped partition may have made it.
count() {
	on_partitions count_attempt
	if [ "$way" != pin ] && [ -z "$skipped" ] && [ "$(get tried)" = maybe ]; then add tried no; fi
}

# Leaves only the note, this script and a pin on $1. What a person has pinned meanwhile stays.
disarm() {
	now=$(first $pin)
	if [ "$now" = "$old" ] || [ -z "$now" ] || [ "$now" = "$before" ]; then now=$1; fi
	[ -e "/boot/vmlinuz-$now" ] || now=
	set_pin "$now"
	on_partitions remove_entries
	# This GRUB has its entries in /boot, and only its flag on the partition.
	if [ "$way" = grub ]; then grub=/boot/grub; remove_entries; fi
	if is_marked && [ "$(cat /proc/sys/kernel/panic)" = 30 ]; then
		sysctl -q -w "kernel.panic=$(get panic)"
	fi
	for folder in $wanted_by; do
		rm -f "$folder/${unit##*/}"
		rmdir "$folder" 2>/dev/null || :
	done
	rm -f $unit $unit.new $judged
}

# $1 defines the functions that write the records. $2 is set if nobody else tells the cluster.
reject() {
	eval "$1"
	allow 60
	until [ -z "$2" ] || ! is_clustered || share_rejection; do
		pause || die "the cluster cannot record that kernel $new has failed: try again when the node has quorum"
	done
	reject_kernel
	stay_on_kernel "$before"
	if grep -qsxF "expect $new" @sent@; then put @sent@ "$(sed "s/^expect .*/expect $(uname -r)/" @sent@)"; fi
}

end() {
	systemctl stop pxrun-fallback-rest.timer 2>/dev/null || :
	systemctl stop "${unit##*/}" 2>/dev/null || :
	count
	if same_boot "$(get boot_id)" || [ "$(uname -r)" = "$new" ] || [ "$(get tried)" = no ]; then
		disarm "$before"
	else
		reject "$1" "$2"
		disarm "$old"
		echo "@caveat@kernel $new has failed and is rejected, so the pin on $old stays until a newer kernel comes." \
			"To take the rest of the upgrade back: pxrun apply rollback"
	fi
	[ -z "$skipped" ] || echo "@caveat@the EFI system partition$skipped cannot be mounted, and may still select kernel $old." \
		"Set it up again with proxmox-boot-tool format and init"
	rm -f $note $self
	sync -f "${note%/*}"
}

case $1 in
arm) shift; lock; arm "$@" ;;
guard) load; guard ;;
count) lock; load; count ;;
retreat) lock; load; set_pin "$old" ;;
rest) lock; load; count; disarm "$old" ;;
end) lock; load; end "$2" "$3" ;;
esac
