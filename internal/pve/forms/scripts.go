package forms

// This file has the forms of searches, of lists of files, and of scripts that print their own keywords. Each form names the
// program or file on which its read mainly depends.

const (
	runningGuest = `^((vm|ct):\d+|end)$`
	detachedJob  = `^pxrun-\S+ .*\b(gone|done|running) `
	wayBackDir   = "/var/lib/pxrun/wayback"
	guestFiles   = "/etc/pve/nodes/*/*/*.conf"
	// identity are the problems of a node whose name or kernel is unknown.
	identity = "hostname: reboot: next_boot: old_code: updates: root: read:id " + membership
)

// identityForms are those of the script that finds a node's name, kernel and user.
func identityForms() []form {
	part := func(program string, weight Weight, s shape, hides string) form {
		return form{reads: "node/id", program: program, weight: weight, shape: s, hides: hides, partial: true, exit: 1}
	}
	return []form{
		part("uname -nrm", Essential, all(keywords("uid hostname time"), prefixed("uname ", some(`^\S+ \d+\.\d\S* \S`))), identity),
		part("id -u", Essential, prefixed("uid ", some(`^\d+$`)), "root:"),
		part("nproc", Minor, prefixed("cpus ", some(`^\d+$`)), ""),
		{reads: "boot_staged", program: "hostname", shape: prefixed("hostname ", some(`^\S+$`)), partial: true, hides: "hostname: next_boot:hostname"},
	}
}

// nodeScriptForms are those of the state of a node.
func nodeScriptForms() []form {
	return []form{
		{reads: "node/here", program: "ls /etc/corosync", weight: Essential, shape: rows(`^/`), hides: membership + "read:here"},
		{reads: "node/certs", program: "ls /etc/pve/nodes", weight: Essential, shape: rows(`^/`), hides: membership + "read:certs certificate:"},
		{reads: "node/joining", program: "pgrep -af pvecm", weight: Essential, shape: some(`^\d+( |$)`), hides: membership + "read:joining"},
		{reads: "gates/version", program: "ls /usr/bin/pveversion", weight: Essential, shape: value(`^pve$`)},
		{reads: "h_jobs", program: "/run/pxrun", shape: some(detachedJob), hides: "jobs:"},
		{reads: "node_state", program: "stat /var/lib/dpkg/status", shape: keywords("dpkg begun back restoring archives manual boot_id now running")},
		{reads: "workers", program: "/var/log/pve/tasks/active", weight: Essential, shape: some(`^UPID:`), hides: "unverified:"},
		{reads: "old_code", program: "/proc/*/maps", weight: Minor, shape: some(`^/proc/\d+/`), hides: "old_code:"},
		{reads: "h_shares", program: "/proc/mounts", shape: some(`^(asked|\d+) /`), hides: "storage:unread"},
		{reads: "h_btrfs", program: "/sys/fs/btrfs", shape: keywords("btrfs"), hides: "btrfs:unread raid:unread"},
		{reads: "h_mons", program: "/etc/pve/ceph.conf", weight: Minor, shape: rows(`^\[mon\.`)},
		{reads: "ceph/conf", program: "/etc/pve/ceph.conf", weight: Essential, shape: some(`^\s*[\[;]|=`), hides: ofCeph},
		{reads: "gates/ceph_conf", program: "stat /etc/pve/ceph.conf", weight: Essential, shape: value(`^(yes|no)$`), hides: ofCeph},
		{reads: "ceph_dirs", program: "ls /var/lib/ceph", weight: Essential, shape: rows(`^(osd|mon)/`), hides: ofCeph},
		{reads: "ceph_notes", program: "ceph config-key dump", weight: Essential, shape: all(keywords("daemons"), sections("daemons", "#", some(`^\{`)))},
		{reads: "u_proxy_cert", program: "/etc/pve/local/pveproxy-ssl.pem", weight: Minor, shape: some(`BEGIN CERTIFICATE`), hides: "certificate:unread"},
		{reads: "u_subscription", program: "/etc/subscription", weight: Minor, shape: keywords("present"), hides: "subscription: updates:"},
	}
}

// guestScriptForms are those of guests and their backups.
func guestScriptForms() []form {
	const ofBackups = "backups:unread recovery:"
	// The first line lists the Linux bridges. Without bridges, ovs-vsctl prints only the UUID of its database.
	ovs := afterFirstLine(some(`^\s+Bridge |^exit \d|^[[:xdigit:]-]{36}$`))
	return []form{
		{reads: "guests/running", program: "/run/qemu-server", weight: Essential, shape: rows(runningGuest)},
		{reads: "guests/bridges", program: "ls /sys/class/net", weight: Essential, shape: some(`/bridge\b`)},
		{reads: "guests/bridges", program: "ovs-vsctl show", shape: ovs, partial: true},
		{reads: "guests/encryption", program: "zfs list", weight: Minor, shape: some(`\t(off|aes-\S+)$`)},
		{reads: "guests/speeds", program: "/sys/class/net/*/speed", weight: Minor, shape: some(`^\S+ -?\d*$`)},
		{reads: "qemu_flags", program: "/usr/share/kvm/recognized-CPUID-flags-x86_64", weight: Minor, shape: some(`^[\w. -]+$`)},
		{reads: "h_locks", program: guestFiles, shape: some(`\.conf:`), hides: "guests:unread failover:unread"},
		{reads: "templates", program: guestFiles, shape: rows(`\.conf$`)},
		{reads: "ha_commands", program: "/etc/pve/ha/crm_commands", weight: Minor, shape: some(`^[a-z][\w-]*( |$)|^\{.*"task":`), partial: true},
		{reads: "u_guest_lines", program: guestFiles, weight: Minor, shape: some(`\.conf:`), hides: ofBackups},
		{reads: "u_pools", program: "/etc/pve/user.cfg", weight: Minor, shape: rows(`^pool:`), hides: ofBackups},
		{reads: "u_cron guests/cron", program: "/etc/pve/vzdump.cron", weight: Minor, shape: some(`^\s*(\w+\s*=|[\d*@])`), hides: ofBackups},
		{reads: "u_backups", program: "stat /var/log/vzdump", weight: Minor, shape: some(`\.log:`), hides: ofBackups},
		{reads: "u_lists", program: "pvesh get /nodes/localhost/storage", weight: Minor, shape: some(`^@ \S+ \d`), hides: ofBackups},
	}
}

// packageScriptForms are those of the state of the packages and of the next boot.
func packageScriptForms() []form {
	return []form{
		{reads: "packages/files", program: "/etc/apt/sources.list.d", weight: Essential, shape: some(`^/etc/apt/`)},
		{reads: "packages/age", program: "stat /var/lib/apt/lists", weight: Essential, shape: value(`^-?\d+$`)},
		{reads: "packages/subscription", program: "ls /etc/subscription", weight: Essential, shape: value(`^yes$`)},
		{reads: "packages/interrupted", program: "ls /var/lib/dpkg/updates", weight: Essential, shape: value(`^yes$`)},
		{reads: "packages/jobs", program: "/run/pxrun", weight: Essential, shape: some(detachedJob)},
		{reads: "packages/nics", program: "/etc/network/interfaces", weight: Minor, shape: keywords("card name conf")},
		{reads: "packages/busy", program: "ps -e", weight: Minor, shape: rows(`^\s*\d+ `)},
		{reads: "packages/unattended", program: "apt-config dump", weight: Minor, shape: rows(`^(?i:APT::)|^` + packageStates + `$`)},
		{reads: "packages/offered", program: "find /etc", weight: Minor, shape: rows(`^/etc/`)},
		{reads: "exposure", program: "/proc/*/maps", weight: Minor, shape: keywords("corosync pmxcfs nftables rbd no-ha")},
		{reads: "packages/wayback", program: "df -PB1 " + wayBackDir, weight: Minor, shape: keywords("df size current")},
		{reads: "archive/files", program: "stat " + wayBackDir, weight: Essential, shape: some(`^\d+ /`)},
		{reads: "archive/records", program: wayBackDir, weight: Essential, shape: some(`^/\S+:`)},
		{reads: "summary_at", program: "stat /var/log/pxrun/upgrade.json", weight: Essential, shape: value(`^\d+$`)},
		{reads: "zfs_module", program: "ls /sys/module/zfs/features.pool", shape: some(`^\S+:\w+$`)},
		{reads: "selections", program: "dpkg-query -W", weight: Essential, shape: rows(`^(hold|install) `)},
		{reads: "unfinished", program: "dpkg-query -W", weight: Essential, shape: some(`^(exit \d|interrupted|` + packageStates + ` )`), hides: "packages:"},
		{reads: "u_versions", program: "dpkg-query -W", weight: Minor, shape: some(` ` + packageStates + `$`), hides: "rejected:unread"},
		{reads: "rollback", program: "ls " + wayBackDir, shape: rows(`^begun$`)},
		{reads: "boot_flag", program: "/var/run/reboot-required", weight: Essential, shape: keywords("required"), hides: "reboot:unread"},
		{reads: "boot_maps", program: "/proc/*/maps", weight: Essential, shape: rows(`^\S+ /`), hides: "reboot:unread"},
		{reads: "boot_pins", program: "/etc/kernel", weight: Essential, shape: keywords("next-boot-pin proxmox-boot-pin"), hides: "reboot:unread"},
		{reads: "boot_notes", program: "/etc/kernel", weight: Essential, shape: some(`^/\S+:`), hides: "reboot:unread"},
		{reads: "boot_settings", program: "/proc/cmdline", weight: Essential, shape: keywords("cmdline"), hides: "reboot:unread"},
		{reads: "boot_system", program: "ls /lib/modules", shape: keywords("container headers raid empty unmanaged encrypted prompt"), partial: true},
		{reads: "boot_bridges", program: guestFiles, shape: keywords("bridge"), partial: true},
		{reads: "boot_hooks", program: "/etc/network/if-up.d", shape: keywords("hook"), partial: true},
		{reads: "boot_shared", program: "/proc/mounts", shape: keywords("unmounted locked bound storage firewall sdn"), partial: true},
	}
}

// incidentScriptForms are those of the checks after a node's upgrade.
func incidentScriptForms() []form {
	return []form{
		{reads: "i_running", program: "/run/qemu-server", shape: rows(runningGuest)},
		{reads: "i_agents", program: "socat", shape: rows(`^vm\d+$`)},
		{reads: "i_stop_notes", program: "/var/lib/pxrun/stopped-*", shape: some(`:\d+$`)},
		{reads: "i_backup_stops", program: "grep -l in /var/log/vzdump", shape: some(`^/var/log/vzdump/`)},
		{reads: "i_backups", program: "/var/log/vzdump", shape: some(`^[-+]\d{4}$|ERROR: `)},
		{reads: "i_backup_jobs", program: "/var/log/pve/tasks", weight: Minor, shape: some(`^(storage:|task )`), partial: true},
		{reads: "i_devices", program: "/sys/block", weight: Minor, shape: some(`^\S*/`), partial: true},
		{reads: "i_ct_devices", program: guestFiles, weight: Minor, shape: rows(`^(ct\d+|present) /dev`), partial: true},
		{reads: "i_wayback", program: wayBackDir, weight: Minor, shape: rows(`^\d+$`), partial: true},
		{reads: "f_requests f_tools", program: "perl", shape: some(`^\S+ (works|failed|unclear)\b`)},
		{reads: "f_nftables", program: "proxmox-firewall compile", shape: keywords("nftables")},
		{reads: "f_reports", program: "/etc/pve/.rrd", shape: rows(`^(\d+ \d+$|pve)`)},
		{reads: "f_daemons", program: "systemctl show pvestatd", shape: value(`^\S+ \d+$`)},
	}
}

// recordForms are those of the files that pxrun writes. Their parsers still get the text, and decide what damage means for a run.
func recordForms() []form {
	record := func(reads, file string) form {
		return form{reads: reads, program: file, weight: Minor, shape: some(`^\s*[{[]`), partial: true}
	}
	return []form{
		record("h_update", "/etc/pve/priv/pxrun-update.json"),
		record("h_lease", "/etc/pve/priv/pxrun-lease.json"),
		record("qdevice_note", "/etc/pve/priv/pxrun-qdevice.json"),
		record("u_recovery", "/etc/pve/priv/pxrun-recovery.json"),
		record("packages/summary", "/var/log/pxrun/upgrade.json"),
	}
}
