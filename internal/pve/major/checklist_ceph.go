package major

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// poolsUnknown replaces the list of pools if no monitor answers.
const poolsUnknown = "/unknown"

func cephTooOld(h ruleHit) []Finding {
	return []Finding{{Name: "ceph:release", Kind: Blocker, Text: "Ceph is " + h.subject + ", and Proxmox VE 9 needs 19 Squid", Advice: "upgrade Ceph first, one release at a time: pxrun apply ceph_upgrade --arg to=squid"}}
}

// unlessAbandoned tells the remains of a Ceph that nothing uses from one that needs an upgrade or a repair. pxrun never removes them:
// monitors that are down look much like monitors that are gone.
func unlessAbandoned(inUse ruleJudge) ruleJudge {
	return func(h ruleHit) []Finding {
		storages, _ := config.ParseSections([]byte(h.node["storage.cfg"]))
		stored := slices.ContainsFunc(storages, func(s config.Section) bool {
			return (s.Type == "rbd" || s.Type == "cephfs") && s.Values["monhost"] == ""
		})
		pools, read := h.node["pools"]
		var evidence string
		switch {
		case stored || !read:
			return inUse(h)
		case pools == "" || pools == ".mgr":
			evidence = "it has no pool"
		case strings.HasSuffix(pools, poolsUnknown) && h.node["osds"] == "":
			evidence = "no monitor responds, this node has no OSD"
		default:
			return inUse(h)
		}
		return []Finding{{
			Name: "ceph:abandoned", Kind: Blocker, Text: "Ceph fails the pve8to9 checks and looks abandoned: " + evidence + ", and no storage uses it",
			Advice: "if Ceph is unused, move /etc/pve/ceph.conf away and remove only the server packages. Simulate the removal first: " +
				"apt-get -s remove ceph ceph-base ceph-mon ceph-mgr ceph-mgr-modules-core ceph-osd ceph-mds ceph-volume. " +
				"Do not use the pattern ceph*, because apt would remove QEMU too",
		}}
	}
}
