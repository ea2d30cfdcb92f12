# Saves the state of a node of a disposable cluster before a script, and puts it back afterwards. The suite calls each
# function on all nodes at once. $1 is the node that acts for the cluster. The saved state is on the node, so that the
# next run cleans up after one that was killed.
saved=/var/lib/pxrun-accept

pending() { [ -e $saved/ready ]; }
leads() { [ "$(readlink /etc/pve/local)" = "nodes/$1" ]; }

# The files of pmxcfs, without those that Proxmox VE rewrites by itself.
pmxcfs_files() {
	(cd "$1" && find . -type f ! -path './.*' ! -path './priv/lock/*' ! -name 'authkey.*' ! -name 'lrm_status*' \
		! -name 'manager_status*' ! -name 'crm_commands*' ! -name corosync.conf | sort)
}

# volumes [FILE] prints the volumes of the storages that the cluster had. It frees those that FILE does not list.
volumes() {
	perl -MPVE::Storage -MPVE::RPCEnvironment -e '
		PVE::RPCEnvironment->setup_default_cli_env();
		my ($saved, $leads, $list) = @ARGV;
		my $old = PVE::Storage::Plugin->parse_config("storage.cfg", -e $saved ? PVE::Tools::file_get_contents($saved) : "");
		my %keep = map { $_ => 1 } split /\n/, $list ? PVE::Tools::file_get_contents($list) : "";
		for my $id (sort keys %{$old->{ids}}) {
			next if $old->{ids}{$id}{shared} && !$leads || !PVE::Storage::storage_check_enabled($old, $id, undef, 1);
			my @all = sort map { $_->{volid} } @{PVE::Storage::volume_list($old, $id)};
			print "$_\n" for @all;
			next if !$list;
			# A linked clone goes before its base.
			PVE::Storage::vdisk_free($old, $_) for sort { ($b =~ /vm-|subvol-/) <=> ($a =~ /vm-|subvol-/) } grep { !$keep{$_} } @all;
		}' $saved/pmxcfs/storage.cfg "$(! leads "$1" || echo 1)" "${2-}"
}

# What must be the same after a script as before.
fingerprint() {
	pmxcfs_files /etc/pve | (cd /etc/pve && xargs -d '\n' md5sum)
	find /etc /usr/local /root /srv /opt -xdev -path /etc/pve -prune -o -type f ! -name '*-' ! -name .pwd.lock \
		! -path '/root/.[!s]*' ! -name 'known_hosts*' ! -path '/etc/lvm/*' ! -name ld.so.cache \
		! -name ifupdown2_vrf_map.conf ! -name corosync.conf -size -1024k -print0 |
		xargs -0r md5sum | sort -k2
	corosync-cmapctl 2>/dev/null | grep '^nodelist.*ring\|knet_link_priority' || :
	ip -o addr show scope global | awk '{ print $2, $4 }' | sort
	ls /sys/class/net
	findmnt -rno TARGET | grep -v '^/\(run\|proc\|sys\|dev\)' | sort
	dpkg-query -W
}

save() {
	rm -rf $saved
	mkdir -m 700 $saved $saved/pmxcfs
	pmxcfs_files /etc/pve | tar -C /etc/pve -cT - | tar -C $saved/pmxcfs -x
	for dir in /var/lib/pxrun /var/backups/pxrun; do [ ! -e $dir ] || cp -a --parents $dir $saved; done
	volumes "$1" >$saved/volumes
	fingerprint >$saved/fingerprint
	sync -f $saved
	touch $saved/ready
}

# keep saves the paths that follow $1. One that does not exist is removed afterwards.
keep() {
	shift
	[ $# != 0 ] || return 0
	tar -cPf $saved/kept.tar --ignore-failed-read "$@"
	printf '%s\n' "$@" >$saved/kept
}

owe() { printf '%s\n' "$2" >$saved/cleanup.sh; }

# taken lists what a script must not find: the words by which it would name the thing, "|", and the thing.
taken() {
	for id in $(pvesm status | awk 'NR > 1 { print $1 }'); do
		[ "$id" = local ] || printf '%s|the storage %s\n' "\"storage\" \"$id\"" "$id" "no storage $id" "$id"
		pvesm list "$id" 2>/dev/null | awk 'NR > 1 && $3 != "vztmpl" { print ($5 ? $5 : $1) "|" $1 }'
	done
	for path in /srv/* /var/lib/dumps /var/www/html; do [ ! -e "$path" ] || echo "$path|$path"; done
	for path in /sys/class/net/vmbr[1-9]*; do echo "${path##*/}|the bridge ${path##*/}"; done
	awk -F: '$3 >= 1000 && $3 < 60000 { print "\"account\" \"" $1 "\"|the account " $1 }' /etc/passwd
}

# Scripts find the storage local as the lab has it.
reset_local() { ! leads "$1" || pvesm set local --content iso,vztmpl,backup --disable 0; }

add_guests() {
	leads "$1" || return 0
	for id in 100 101; do
		printf '%s\n' 'cores: 1' 'memory: 512' "name: guest$id" "net0: virtio=BC:24:11:00:0${id%??}:${id#?},bridge=$2,firewall=1" \
			'ostype: l26' 'scsihw: virtio-scsi-single' >/etc/pve/local/qemu-server/$id.conf
	done
}

# A pxrun that was killed leaves its lease, and jobs and reverts that go on without it.
end_runs() {
	pending || return 0
	timeout 500 sh -c 'while systemctl list-units --no-legend --state=running "pxrun-*.service" | grep -q .; do sleep 1; done' ||
		{ echo "pxrun's jobs still run: stop them with systemctl stop 'pxrun-*', and run the suite again"; exit 1; }
	rm -rf /run/lock/pxrun
}

# The HA manager must let go first, or it starts the guests again.
release_ha() {
	pending && leads "$1" && [ -s /etc/pve/ha/resources.cfg ] || return 0
	rm -f /etc/pve/ha/rules.cfg /etc/pve/ha/groups.cfg /etc/pve/ha/resources.cfg
	timeout 300 sh -c 'while grep -qs "\"\(vm\|ct\):" /etc/pve/ha/manager_status; do sleep 1; done'
}

stop_guests() {
	pending || return 0
	timeout 300 sh -c 'while pgrep -f "^task UPID:[^ ]*:\(qm\|vz\)" >/dev/null; do sleep 1; done'
	for file in /etc/pve/local/qemu-server/*.conf /etc/pve/local/lxc/*.conf; do
		id=$(basename "$file" .conf)
		case $file in
		*/\*.conf) continue ;;
		*/lxc/*) ! lxc-info -sn "$id" 2>&1 | grep -q 'RUNNING\|FROZEN' || pct stop "$id" --skiplock ;;
		*) [ ! -e "/run/qemu-server/$id.pid" ] || qm stop "$id" --skiplock ;;
		esac
		rm -rf "$file" "/var/lib/lxc/$id"
	done
}

free_volumes() {
	pending || return 0
	volumes "$1" $saved/volumes >/dev/null
	find /var/lib/vz -name '.*.pxrun' | while read -r note; do
		name=$(basename "$note" .pxrun)
		[ -e "$(dirname "$note")/${name#.}" ] || rm "$note"
	done
}

restore_pmxcfs() {
	pending && leads "$1" || return 0
	pmxcfs_files /etc/pve | while read -r file; do [ -e "$saved/pmxcfs/$file" ] || rm -f "/etc/pve/$file"; done
	pmxcfs_files $saved/pmxcfs | while read -r file; do
		cmp -s "$saved/pmxcfs/$file" "/etc/pve/$file" || cat "$saved/pmxcfs/$file" >"/etc/pve/$file"
	done
	rmdir /etc/pve/priv/lock/file-* /etc/pve/priv/lock/pxrun* 2>/dev/null || :
}

clean_up() {
	pending || return 0
	if [ -e $saved/kept ]; then
		xargs rm -rf <$saved/kept
		tar -xPf $saved/kept.tar
	fi
	[ ! -e $saved/cleanup.sh ] || sh $saved/cleanup.sh || :
	for dir in /var/lib/pxrun /var/backups/pxrun; do
		rm -rf $dir
		[ ! -e $saved$dir ] || cp -a $saved$dir $dir
	done
}

compare() {
	pending || return 0
	rm $saved/ready
	trap 'rm -rf $saved' EXIT
	volumes "$1" | diff $saved/volumes -
	fingerprint | diff $saved/fingerprint - || { echo "the script has left this behind"; exit 1; }
}
