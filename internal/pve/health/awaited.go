package health

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// This file says which reads can show that a finding has ended, so that a wait need not repeat the others.

const (
	ofMembership = "id pmxcfs members conf localconf quorum units certs here joining"
	ofHA         = "id pmxcfs members units ha_resources ha_groups ha_rules ha_manager ha_commands ha_lrm ha_guests ha_rrd"
	ofStatistics = "id pmxcfs members h_started h_rrd ha_rrd ha_guests h_locks"
)

// readsByCheck omits the local checks, which name their own reads, and the checks that rarely change during a wait.
var readsByCheck = map[string]string{
	"quorum":      ofMembership,
	"membership":  ofMembership,
	"reachable":   ofMembership,
	"qdevice":     ofMembership,
	"pmxcfs":      ofMembership,
	"links":       "conf localconf links stats",
	"services":    "units",
	"units":       "units h_failed",
	"time":        "time",
	"ha":          ofHA,
	"ceph":        "h_ceph h_osds h_mons h_ceph_installed",
	"statistics":  ofStatistics,
	"guests":      ofStatistics,
	"memory":      ofStatistics + " mem",
	"storage":     ofStatistics + " h_storage h_storage_time h_shares h_zfs h_multipath",
	"disk":        "h_df",
	"replication": "h_replication",
	"certificate": "id h_cert",
	"release":     "packages",
}

// ReadsOfFindings names the reads that some findings depend on. It returns nil if one of them needs a full reading.
func ReadsOfFindings(findings []pve.Finding) (names []string) {
	for _, f := range findings {
		own := slices.Concat(strings.Fields(readsByCheck[f.Check]), ReadsOfLocalCheck(f.Check))
		if len(own) == 0 {
			return nil
		}
		names = append(names, own...)
	}
	return names
}

// ReadsOfLocalCheck names the reads of one of the LocalChecks.
func ReadsOfLocalCheck(check string) (names []string) {
	for _, c := range localChecks() {
		if c.name == check {
			names = append(names, c.read.Name)
		}
	}
	return names
}
