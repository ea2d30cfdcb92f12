package ceph

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// Problem is a health check, with the daemon that it is about if that is known.
func Problem(check, daemon string) checks.Problem {
	return checks.Problem{Check: "ceph", Subject: strings.TrimSuffix(check+":"+daemon, ":")}
}

// OSDProblem is an OSD that is down.
func OSDProblem(id int) checks.Problem { return Problem("OSD_DOWN", "osd."+strconv.Itoa(id)) }

// MonProblem is a monitor that is not in quorum.
func MonProblem(name string) checks.Problem { return Problem("MON_DOWN", "mon."+name) }

// UnavailableProblem is a Ceph that does not answer, or has inactive placement groups.
func UnavailableProblem() checks.Problem { return checks.Problem{Check: "ceph_unavailable"} }

// FlagProblem is a flag on an OSD or a CRUSH node, or with an empty on, on the cluster.
func FlagProblem(flag, on string) checks.Problem {
	return checks.Problem{Check: "ceph_flags", Subject: strings.TrimSuffix(flag+":"+on, ":")}
}

// harmlessChecks say nothing about whether Ceph can spare a daemon, so they stop no runbook.
var harmlessChecks = append([]string{
	// With LegacyKeyChecks, these are the checks that Proxmox's own rolling restart ignores (pve-manager, PVE/Ceph/Services.pm).
	"MON_CLOCK_SKEW", "RECENT_CRASH", "TELEMETRY_CHANGED", "AUTH_INSECURE_GLOBAL_ID_RECLAIM", "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED",
	"BLUESTORE_BLUEFS_OVERSIZED", "BLUESTORE_DISK_SIZE_MISMATCH", "BLUESTORE_SLOW_OP_ALERT", "PG_NOT_SCRUBBED", "PG_NOT_DEEP_SCRUBBED",
	"LARGE_OMAP_OBJECTS",
	// An upgrade raises these itself.
	"OSD_UPGRADE_FINISHED", "DAEMON_OLD_VERSION",
	// These last until an admin acts, and a restart does not make them worse.
	"POOL_TOO_FEW_PGS", "POOL_TOO_MANY_PGS", "POOL_PG_NUM_NOT_POWER_OF_TWO", "MANY_OBJECTS_PER_PG", "POOL_APP_NOT_ENABLED",
	"POOL_TARGET_SIZE_BYTES_OVERCOMMITTED", "POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO", "MON_MSGR2_NOT_ENABLED", "BLUEFS_SPILLOVER",
	"RECENT_MGR_MODULE_CRASH",
}, LegacyKeyChecks...)

// Harmless reports whether the complaint is only a warning to pxrun, whichever severity Ceph gives it.
func (c Complaint) Harmless() bool { return slices.Contains(harmlessChecks, c.Check) }

// Critical reports whether a complaint is an error that is not harmless.
func (s *Status) Critical(c Complaint) bool {
	return s.Health.Checks[c.Check].Severity == "HEALTH_ERR" && !c.Harmless()
}

// countedChecks count daemons, pools, disks or damage. The counts of the others vary by themselves.
var countedChecks = []string{
	"MON_DOWN", "MON_DISK_LOW", "MON_DISK_CRIT", "OSD_DOWN", "OSD_HOST_DOWN", "OSD_NEARFULL", "OSD_BACKFILLFULL", "OSD_FULL",
	"POOL_NEARFULL", "POOL_BACKFILLFULL", "POOL_FULL", "POOL_NO_REDUNDANCY", "PG_DAMAGED", "OSD_SCRUB_ERRORS", "OBJECT_UNFOUND",
	"OSD_TOO_MANY_REPAIRS", "RECENT_CRASH", "DEVICE_HEALTH", "DEVICE_HEALTH_IN_USE",
}

// FollowOSDs are the checks that OSDs raise by being down.
var FollowOSDs = []string{"OSD_HOST_DOWN", "OSD_RACK_DOWN", "OSD_DATACENTER_DOWN", "PG_DEGRADED", "OBJECT_MISPLACED"}

// Problems names one health check, with at least one problem. mons are all monitors. They and the map may be nil.
func (s *Status) Problems(check string, m *OSDMap, mons []string) []checks.Problem {
	if named := s.bySubject(check, m, mons); len(named) > 0 {
		return named
	}
	raised := s.Health.Checks[check]
	p := Problem(check, "")
	if raised.Severity == "HEALTH_ERR" {
		p = Problem(check, "error")
	}
	if slices.Contains(countedChecks, check) {
		p.Level = raised.Summary.Count
	}
	if check == "OSD_DOWN" { // Ceph does not count those that are out
		p.Level = s.OSDs.Total - s.OSDs.Up
	}
	if slices.Contains(FollowOSDs, check) {
		p.Parts = m.downProblems()
	}
	return []checks.Problem{p}
}

func (s *Status) bySubject(check string, m *OSDMap, mons []string) []checks.Problem {
	switch check {
	case "OSD_DOWN":
		return m.downProblems()
	case "MON_DOWN":
		missing := lists.Filter(mons, func(name string) bool { return !s.InQuorum(name) })
		if len(missing) == s.MonMap.NumMons-len(s.QuorumNames) {
			return lists.Map(missing, MonProblem)
		}
	case "PG_AVAILABILITY":
		p := UnavailableProblem()
		p.Subject = check
		return []checks.Problem{p}
	case ClusterFlagsCheck:
		flags, _, _ := strings.Cut(strings.TrimSpace(s.Health.Checks[check].Summary.Message), " ")
		return lists.Map(strings.Split(flags, ","), func(flag string) checks.Problem { return FlagProblem(flag, "") })
	case OSDFlagsCheck:
		return m.flagProblems()
	}
	return nil
}

// downProblems leaves out the OSDs that are out, as Ceph does.
func (m *OSDMap) downProblems() (all []checks.Problem) {
	if m == nil {
		return nil
	}
	for _, o := range m.OSDs {
		if o.In && !o.Up {
			all = append(all, OSDProblem(o.ID))
		}
	}
	return all
}

// flagProblems are the flags of single OSDs, CRUSH nodes and device classes.
func (m *OSDMap) flagProblems() (all []checks.Problem) {
	if m == nil {
		return nil
	}
	for _, f := range MaintenanceFlags(&Status{}, m, nil) {
		if f.On != "" {
			all = append(all, FlagProblem(f.Name, f.On))
		}
	}
	return all
}
