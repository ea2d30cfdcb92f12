package forms

const (
	activeState     = `^ActiveState=(active|inactive|failed|activating|deactivating|reloading|refreshing|maintenance)$`
	journalSearches = "i_boots i_units i_containers i_ends i_scopes i_starved i_kernel i_nics i_iommu i_hardware i_controllers i_requests i_noise i_corrected"
)

// systemForms are those of the kernel, systemd and Debian's tools.
func systemForms() []form {
	units := all(some(`^Id=`), some(`^ActiveState=`), where(`^ActiveState=`, activeState))
	entries := all(some(`^\{|^-- No entries|journal (file|boot)|specified boot`),
		where(`^\{`, `"__REALTIME_TIMESTAMP" ?: ?"\d+"`), where(`^\{`, `"MESSAGE" ?:`))
	bond := all(some(`^Bonding Mode: `), some(`^MII Status: `), where(`^MII Status: `, `: (up|down|going down|going back|unknown)$`),
		where(`^\w+ Interface: `, `^Slave `))
	return []form{
		{
			reads: "node/id", program: "date +%s.%N", weight: Essential, shape: prefixed("time ", some(`^\d+`)),
			partial: true, exit: 1, hides: "updates: ha:",
		},
		{reads: "ha_time i_now", program: "date +%s", weight: Essential, shape: value(`^\d+(\.\d+)?$`), hides: "ha:"},
		{reads: "h_storage_time", program: "stat -c %Y /etc/pve/storage.cfg", weight: Minor, shape: value(`^\d+$`)},
		{reads: "node/fqdn", program: "hostname -f", weight: Minor, shape: value(`^\S+$`)},
		{reads: "node/resolve", program: "getent ahosts $(hostname)", shape: some(`^[[:xdigit:]]*[.:]\S+\s| STREAM\b`), hides: "hostname:"},
		{reads: "node/os packages/os", program: "/etc/os-release", weight: Essential, shape: some(`^(ID|VERSION_CODENAME)=`), hides: "release:"},
		{
			reads: "node/mem guests/memory", program: "/proc/meminfo", weight: Essential, hides: "memory:",
			shape: all(some(`^MemTotal:`), where(`^Mem(Total|Available):`, `:\s+\d+ kB`)),
		},
		{reads: "guests/cpu", program: "/proc/cpuinfo", weight: Essential, shape: some(`^(processor|vendor_id|flags|CPU part)\s*:`)},
		{reads: "h_load", program: "/proc/loadavg", weight: Minor, shape: rows(`^[\d.]+ [\d.]+`)},
		{reads: "i_uptime", program: "/proc/uptime", shape: value(`^[\d.]+( |$)`)},
		{reads: "i_boot_id", program: "/proc/sys/kernel/random/boot_id", weight: Essential, shape: value(`^[\w-]+$`)},
		{
			reads: "node/addr guests/addresses", program: "ip -j addr", weight: Essential, shape: document("*.ifname", "*.addr_info?.*"),
			hides: "read:addr hostname: inventory: link_setup: links: configuration:",
		},
		{reads: "guests/interfaces well_network", program: "/proc/net/dev", weight: Essential, shape: some(`^\s*\S+:( *\d|\s*$)`), hides: "unverified:network"},
		{reads: "h_bonds", program: "/proc/net/bonding", shape: sections("@ ", "@ ", bond)},
		{reads: "h_bonds", program: "ovs-appctl bond/show", shape: where(`^member \S+: `, `: (en|dis)abled$`)},
		{reads: "node/units", program: "systemctl show", weight: Essential, shape: units, hides: "services:"},
		{reads: "inhibitors", program: "systemd-inhibit --list", weight: Minor, shape: some(`^WHO |^No inhibitors`), partial: true},
		{reads: "h_reloads", program: "systemctl show", shape: units},
		{
			reads: "h_failed well_failed", program: "systemctl list-units --failed", hides: "unverified:units",
			shape: rows(`^[●×* ]*\S+\.[a-z]+( |$)`),
		},
		{
			reads: "node/time", program: "chronyc -c tracking",
			shape: value(`^([^,]*,){4}[-+]?[\d.]+,([^,]*,){8}(Normal|Insert second|Delete second|Not synchronised)(,|$)`),
		},
		{reads: "h_journal " + journalSearches, program: "journalctl -n 1 -o json", shape: entries},
		{reads: "i_boot_errors", program: "journalctl -n 1 -o json", weight: Minor, shape: entries, partial: true},
		{reads: "h_sshd", program: "sshd -T", shape: sections("@ ", "@ ", some(`(?i)^(port|permit\w+|\w+forwarding) \S`))},
		{reads: "h_cert", program: "openssl x509 -enddate", shape: value(`^notAfter=\w{3} +\d+ [\d:]+ \d+ GMT$`), hides: "certificate:unread"},
	}
}
