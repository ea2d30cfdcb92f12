package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// cephRemedies say what is to be done about a health check of Ceph, by its name.
var cephRemedies = map[string]string{
	"MON_DOWN":                "bring the monitor's node back online, or start the monitor on that node: systemctl start ceph-mon@<node>",
	"DEGRADED_STRETCH_MODE":   "bring the nodes of the lost location back online. Until then, Ceph accepts writes with a single replica",
	"RECOVERING_STRETCH_MODE": "wait until Ceph has copied the data to the location that has returned",
	"MON_CLOCK_SKEW":          "synchronise the clocks of the monitor nodes: chronyc tracking",
	"MON_DISK_LOW":            "free up space in the root file system of the monitor's node",
	"MON_DISK_CRIT":           "free up space in the root file system of the monitor's node immediately: the monitor stops when / is full",
	"MGR_DOWN":                "start a manager: systemctl start ceph-mgr@<node>",
	"OSD_DOWN":                "bring the OSD's node back online (see ceph osd tree down), or start the OSD on that node: systemctl start ceph-osd@<id>",
	"OSD_HOST_DOWN":           "bring the node back online: the OSDs start when the node boots",
	"OSD_FLAGS":               "if no one is working on a node: unset the flag listed by ceph health detail",
	"OSD_NEARFULL":            "free up space or add OSDs before the OSD is full; see ceph osd df",
	"OSD_BACKFILLFULL":        "free up space or add OSDs, because Ceph can no longer backfill to this OSD; see ceph osd df",
	"OSD_FULL":                "free up space or add OSDs immediately, because writes are blocked; see ceph osd df",
	"POOL_NEARFULL":           "free up space or add OSDs: ceph df",
	"POOL_FULL":               "free up space or add OSDs immediately, because writes are blocked; see ceph df",
	"POOL_NO_REDUNDANCY":      "add replicas: ceph osd pool set <pool> size 3",
	"POOL_APP_NOT_ENABLED":    "set the pool's application: ceph osd pool application enable <pool> rbd",
	"POOL_TOO_FEW_PGS":        "let Ceph add placement groups: ceph osd pool set <pool> pg_autoscale_mode on",
	"POOL_TOO_MANY_PGS":       "let Ceph merge placement groups: ceph osd pool set <pool> pg_autoscale_mode on",
	"PG_DEGRADED":             "start the OSDs that are down (ceph osd tree down), then wait for recovery",
	"PG_AVAILABILITY":         "bring OSDs back: data cannot be reached without them (ceph osd tree down)",
	"PG_DAMAGED":              "find the placement groups with ceph health detail, then ceph pg repair <pg>",
	"OSD_SCRUB_ERRORS":        "find the placement groups with ceph health detail, then ceph pg repair <pg>",
	"PG_NOT_SCRUBBED":         "wait, or unset the noscrub flag",
	"PG_NOT_DEEP_SCRUBBED":    "wait, or unset the nodeep-scrub flag",
	"SLOW_OPS":                "check the disks and network of the daemons listed by ceph health detail",
	"RECENT_CRASH":            "list the crashes with ceph crash ls. After you have fixed the cause, run: ceph crash archive-all",
	"DEVICE_HEALTH":           "replace the disks listed by ceph health detail",
	"AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED": "when every client is up to date: ceph config set mon auth_allow_insecure_global_id_reclaim false",
}

// cephRemedy is what is to be done about a health check.
func cephRemedy(name string) string {
	if slices.Contains(ceph.LegacyKeyChecks, name) {
		return "after all daemons are upgraded, switch the Ceph keys to the new cipher: pveceph auth status shows the next step"
	}
	return cmp.Or(cephRemedies[name], "see ceph health detail; Ceph's documentation of health checks explains "+name)
}

// fitCephRemedy names the daemon or flag of a finding in its remedy. It does not advise unsetting a flag that a run still needs.
func (r *Report) fitCephRemedy(f pve.Finding, all Snapshot) string {
	name, subject, _ := strings.Cut(f.Fault.Subject, ":")
	if f.Fault.Check != "ceph_flags" {
		if _, id, named := strings.Cut(subject, "."); named {
			return strings.NewReplacer("<id>", id, "<node>", id).Replace(f.Remedy)
		}
		return f.Remedy
	}
	work, node := all.work(), r.States.Of(r.host(subject))
	switch half := all.cephUpgrade(); {
	case half.To != "":
		return "leave the flag set: " + half.String()
	case name == "noout" && node.OutOfService && node.Run != "":
		return "leave the flag set while the node is out of service; " + node.NextStep()
	case name == "noout" && work.on(work.Run):
		return "leave the flag set until run " + work.Run + " has finished"
	}
	return "if no one is working on a node: " + ceph.Flag{Name: name, On: subject}.Unset()
}
