package forms

import "github.com/pxrun/pxrun/internal/base/unread"

const (
	cephHealth       = "health.status=HEALTH_OK|HEALTH_WARN|HEALTH_ERR"
	deviceStates     = `(ONLINE|DEGRADED|FAULTED|OFFLINE|REMOVED|UNAVAIL|SUSPENDED|SPLIT|AVAIL|INUSE)\b`
	replicationState = "/var/lib/pve-manager/pve-replication-state.json"
	ofCeph           = "ceph_unavailable: unverified:"
)

// CephGate judges the answers on which the gates decide. They are not read in a frame.
func CephGate(status, dump, tree, metadata string) error {
	for _, answer := range []struct {
		program, text string
		shape         shape
	}{
		{"ceph -s -f json", status, document(cephHealth, "pgmap.num_pgs=#", "pgmap.pgs_by_state?.*.state_name")},
		{"ceph osd dump -f json", dump, osdDump()},
		{"ceph osd tree -f json", tree, document("nodes.*.id=#", "nodes.*.type")},
		{"ceph osd metadata -f json", metadata, document("*.id=#")},
	} {
		if _, unknown := answer.shape(answer.text); unknown != "" {
			return unread.Output(answer.program, unknown)
		}
	}
	return nil
}

func osdDump() shape { return document("osds.*.osd=#", "osds.*.up=0|1", "osds.*.in=0|1") }

// storageForms are those of disks, storages and Ceph.
func storageForms() []form {
	pools := all(some(`^ *pool: \S|^no pools available`), some(`^\s*state: |^no pools available`), where(`^\s*state: `, `: +`+deviceStates),
		where(`^\s+\S+ +\S+ +\d+ +\d+ +\d+(\s|$)`, `^\s+\S+ +`+deviceStates))
	arrays := all(some(`^(Personalities|md\S+) :`), where(`^md`, `^md\S+ : (active|inactive|broken)\b`), where(`\[\d+/\d+\]`, `\] \[[U_]+\]`))
	storages := all(some(`^\S+ +\S+ +(active|inactive|disabled) +\d+ +\d`), where(`^\S+ +\S+ +\S+ +\d+ +\d+ +\d`, `^\S+ +\S+ +(active|inactive|disabled) `))
	status := document(cephHealth, "osdmap.num_osds=#", "osdmap.num_up_osds=#", "pgmap.num_pgs=#", "pgmap.pgs_by_state?.*.state_name")
	osds := osdDump()
	question := func(name, program string, s shape) form {
		return form{reads: "ceph/ceph", program: program, weight: Essential, shape: sections("#"+name+" 0", "#", s), hides: ofCeph}
	}
	return []form{
		{
			reads: "h_df packages/df archive/free", program: "df -PB1", weight: Essential, exit: 1, hides: "read:space",
			shape: all(some(`( +-?\d+){3} +\S+ +/`), rows(`^(at|Filesystem|df:)\s|( +(-?\d+|-)){3} +\S+ +/`)),
		},
		{reads: "h_zfs", program: "zpool status", shape: before("#list", pools)},
		{reads: "h_zfs", program: "zpool list", shape: sections("#list", "#", rows(`^[^\t]+\t(\d+%?|-)(\t|$)|^no pools`)), partial: true},
		{reads: "zfs_pools", program: "zpool get all", shape: some(`^[^\t]+\t\S+\t|ZFS modules|^/dev/zfs|^no pools`)},
		{reads: "zfs_tools", program: "zpool upgrade -v", shape: some(`^[a-z0-9]+_\w+`)},
		{reads: "h_raid", program: "/proc/mdstat", shape: arrays},
		{reads: "h_multipath", program: "multipathd show paths", shape: rows(`^[^|]*\|(active|failed|undef)\|[^|]+$|^ok$|^/`)},
		{reads: "h_drbd", program: "drbdsetup status", shape: some(` disk:| role:|^# No currently`)},
		{reads: "well_storages", program: "pvesm status", shape: storages, hides: "storage:unread"},
		{reads: "h_replication i_replication", program: replicationState, shape: document("*.*.fail_count?=#")},
		{reads: "u_replicas", program: "date +%s", shape: some(`^\d+ [-+]\d{4}$`), partial: true},
		{reads: "replicating", program: replicationState, weight: Essential, shape: some(`^\s*\{`), hides: "unverified:"},
		{reads: "h_ceph", program: "ceph -s -f json", weight: Essential, shape: before("#", document(cephHealth, "health.checks?.*")), hides: ofCeph},
		{reads: "h_ceph", program: "ceph versions", shape: sections("#versions", "#", some(`"ceph version \d`)), partial: true},
		{reads: "h_ceph", program: "ceph osd dump -f json", weight: Minor, shape: sections("#osdmap", "#", osds), partial: true},
		{reads: "boot_ceph", program: "ceph versions", shape: some(`"ceph version \d`), optional: true},
		{reads: "gates/osds", program: "ceph osd dump -f json", weight: Essential, shape: osds},
		{reads: "ceph/ceph", program: "ceph -s -f json", weight: Essential, shape: some(`^#`), hides: ofCeph},
		question("status", "ceph -s -f json", status),
		question("dump", "ceph osd dump -f json", osds),
		question("tree", "ceph osd tree -f json", document("nodes.*.id=#", "nodes.*.type")),
		question("metadata", "ceph osd metadata -f json", document("*.id=#")),
		question("rules", "ceph osd crush rule dump -f json", document("*.rule_name")),
		question("fs", "ceph fs ls -f json", document("*.name")),
	}
}
