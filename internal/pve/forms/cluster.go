package forms

const (
	// membership are the problems of a node whose place in the cluster is unknown.
	membership = "membership: quorum: qdevice: votes: join: configuration: inventory: pmxcfs: stale: links: unverified: " +
		"reachable: read:quorum read:members read:conf read:localconf "
	serviceStates = "stopped|request_stop|request_start|request_start_balance|started|fence|recovery|migrate|relocate|freeze|error|" +
		"ignored|disabled|queued"
	ofHA = "ha: failover:unread unverified:"
)

// clusterForms are those of corosync, pmxcfs and Proxmox VE. Proxmox VE skips unknown lines in its configuration files,
// so such a file is unread only if it has no known line.
func clusterForms() []form {
	section := some(`^[\w-]+:\s*\S`)
	votes := all(some(`^Expected votes:`), some(`^Total votes:`), some(`^Quorum:`))
	quorum := all(where(`^Quorate:`, `:\s+(Yes|No)\s*$`), where(`^(Expected votes|Total votes|Quorum):`, `:\s+\d+`),
		some(`^(Quorate|Expected votes):`), sections("Quorum provider:", "Membership", some(`^Quorate:`)),
		sections("Quorate:          Yes", "Membership", votes))
	links := all(some(`^(Local node ID|nodeid:) \d`), rows(`^(Local node ID |\s*[\w ()/-]+: )`), where(`reachable`, `^\s*nodeid: \d+ `),
		where(`LINK|->`, `^\s*LINK: \d+[\w ]*(\(.*\))?( +(en|dis)abled)?( +(dis|dyn)?connected\b.*| +\w+: .*|\s*)$`))
	manager := document("node_status.*=online|maintenance|unknown|fence|gone", "service_status.*.state="+serviceStates, "timestamp?=#")
	agent := document("timestamp=#", "mode?=active|maintenance|restart|shutdown|disarm",
		"state?=wait_for_agent_lock|active|maintenance|lost_agent_lock")
	return []form{
		{reads: "node/quorum", program: "corosync-quorumtool -s", weight: Essential, shape: quorum, exit: 2, hides: membership},
		{reads: "node/links", program: "corosync-cfgtool -n", shape: links},
		{reads: "node/stats", program: "corosync-cmapctl -m stats", weight: Minor, shape: rows(`^stats\.knet\.node\d+\.link\d\.\w+ .*= \d+`)},
		{reads: "node/conf", program: "/etc/pve/corosync.conf", weight: Essential, shape: some(`^\s*\w+\s*\{`), hides: membership},
		{reads: "node/localconf", program: "/etc/corosync/corosync.conf", weight: Essential, shape: some(`^\s*\w+\s*\{`), hides: membership},
		{
			reads: "node/pmxcfs", program: "stat /etc/pve/local", weight: Essential, shape: rows(`^(nodes/|\d+$)`),
			hides: membership + "read:pmxcfs " + ofHA,
		},
		{reads: "ha_quorate", program: "stat /etc/pve/local", weight: Essential, shape: value(`^\d+$`), hides: ofHA},
		{
			reads: "node/members guests/members", program: "/etc/pve/.members", weight: Essential, hides: membership,
			shape: document("nodename", "nodelist?.*.online=0|1|true|false", "cluster?.quorate=0|1|true|false"),
		},
		{
			reads: "node/guests ha_guests", program: "/etc/pve/.vmlist", weight: Essential, hides: "read:guests backups:unread recovery: " + ofHA,
			// The list can be long, so it is not decoded twice.
			shape: orEmpty(all(some(`^\{?\s*"(version|ids)":`), where(`^"\D\w*": [{[]$`, `^"ids": \{`),
				where(`^"\d+":`, `"node": ?"[^"]+",.*"type": ?"(qemu|lxc|openvz)"`))),
		},
		{reads: "h_started", program: "/etc/pve/.version", weight: Minor, shape: some(`"starttime": ?\d`)},
		{reads: "h_rrd ha_rrd", program: "/etc/pve/.rrd", weight: Essential, shape: some(`^pve[\w.-]+/[^:]+:`), hides: "statistics: storage: " + ofHA},
		{reads: "ha_manager", program: "/etc/pve/ha/manager_status", weight: Essential, shape: orEmpty(manager), hides: ofHA, partial: true},
		{reads: "ha_lrm", program: "/etc/pve/nodes/*/lrm_status", weight: Essential, shape: sections("#", "#", orEmpty(agent)), hides: ofHA, partial: true},
		{reads: "ha_resources", program: "/etc/pve/ha/resources.cfg", weight: Essential, shape: section, hides: ofHA},
		{reads: "ha_groups", program: "/etc/pve/ha/groups.cfg", weight: Essential, shape: section, hides: ofHA},
		{reads: "ha_rules", program: "/etc/pve/ha/rules.cfg", weight: Essential, shape: section, hides: ofHA},
		{
			reads: "h_storage guests/storages ceph/storages", program: "/etc/pve/storage.cfg", weight: Essential, shape: section,
			hides: "storage: failover:unread recovery:",
		},
		{reads: "guests/replication", program: "/etc/pve/replication.cfg", weight: Essential, shape: section, hides: "failover:unread"},
		{reads: "guests/mappings", program: "/etc/pve/mapping", weight: Essential, shape: some(`^(\S+\s*$|\s+\w)`), hides: "failover:unread"},
		{reads: "guests/datacenter", program: "/etc/pve/datacenter.cfg", weight: Essential, shape: section},
		{reads: "guests/users", program: "/etc/pve/user.cfg", weight: Essential, shape: section},
		{reads: "guests/configs", program: "/etc/pve/nodes/*/*/*.conf", weight: Essential, shape: some(`^(==> |[\w-]+:)`)},
		{reads: "u_jobs guests/jobs", program: "/etc/pve/jobs.cfg", weight: Minor, shape: section, hides: "backups:unread"},
		{reads: "u_root_cert", program: "/etc/pve/pve-root-ca.pem", weight: Minor, shape: some(`^-----BEGIN `), hides: "certificate:unread"},
		{reads: "h_tasks u_backup_tasks", program: "/var/log/pve/tasks/index", weight: Minor, shape: some(`UPID:`), hides: "backups:unread"},
		{reads: "i_tasks", program: "/var/log/pve/tasks/index", shape: some(`UPID:`)},
	}
}
