package ceph

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

const (
	labRooms = `
network    = "10.0.2.0/24"
repository = "no-subscription"
crush {
  locations = { pve1 = "north", pve2 = "north", pve3 = "south", pve4 = "south" }
}
`
	labStretch = labRooms + `stretch { tiebreaker = "pve5" }` + "\n"
)

func labOfRooms(t *testing.T) *labkit.Target {
	t.Helper()
	tgt := labOf(t, 6, nil)
	for _, h := range tgt.All[:4] {
		osdsOf(tgt.Target, h.Name, inventory.OSD{Device: "/dev/disk/by-id/ata-ACME_" + h.Name + "-A"})
	}
	return tgt
}

func TestLabUnsuitableLayoutsAreNotStretched(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOfRooms(t)
		refused := func(args, want string) {
			t.Helper()
			_, err := tgt.Plan(cephInit(), args)
			require.ErrorContains(t, err, want)
		}
		edited := func(old, text string) string { return strings.Replace(labStretch, old, text, 1) }
		refused(edited(`pve4 = "south"`, `pve4 = "east"`), "exactly two locations")
		refused(edited(`pve4 = "south"`, `pve4 = "south", pve5 = "south"`), "exactly two locations")
		refused(edited(`"pve5"`, `"pve4"`), "has OSDs")
		refused(edited(`pve4 = "south"`, `pve6 = "south"`), "1 hosts with OSDs")
		refused(labStretch+`mons = ["pve1", "pve3", "pve5"]`, "north has 1 of the 3 monitors")
		refused(labStretch+`mons = ["pve1", "pve2", "pve3", "pve4", "pve6"]`, "pve5 has no monitor")
		refused(labStretch+"pool \"cold\" {\nerasure_coding {\nk = 2\nm = 2\n}\n}", "pool cold has settings")
		refused(labStretch+"pool \"vm\" { min_size = 1 }", "pool vm has settings")

		tgt.Converge(cephInit(), labRooms+"mons = [\"pve1\", \"pve3\", \"pve5\"]\npool \"vm\" { size = 2 }")
		refused(labStretch, "pool vm has size 2")
		tgt.Must("pve1", "ceph osd pool set vm size 3; ceph osd crush rule create-replicated fast default host ssd; ceph osd pool set vm crush_rule fast")
		refused(labStretch, "the rule fast")
		tgt.Must("pve1", "ceph osd pool set vm crush_rule replicated_rule; ceph osd crush reweight osd.0 0.1")
		refused(labStretch, "the same weight")
	})
}

func TestLabMonitorsOfAStretchedCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOfRooms(t)
		changes, err := tgt.Plan(cephInit(), labStretch)
		require.NoError(t, err)
		enable := lists.First(changes, func(c module.Change) bool { return strings.HasSuffix(c.ID, "/ceph-stretch") })
		require.Equal(t, module.RiskDisruptive, enable.Risk)
		tgt.Converge(cephInit(), labStretch)

		for node, want := range map[string]string{"pve5": "is the tie-breaker", "pve4": "south would have 1"} {
			_, err = tgt.Plan(cephMon(), "ensure = \"absent\"\nnodes = [\""+node+"\"]")
			require.ErrorContains(t, err, want)
		}
		_, err = tgt.Plan(cephMon(), `nodes = ["pve6"]`)
		require.ErrorContains(t, err, "has no location")

		// A monitor that pveceph has created cannot join until it gets its location.
		tgt.Must("pve6", "pveceph mon create")
		six := strings.Replace(labStretch, `pve4 = "south"`, `pve4 = "south", pve6 = "south"`, 1)
		tgt.Converge(cephInit(), six)
		require.Regexp(t, `"crush_location":"{datacenter=south}","name":"pve6"`, tgt.Must("pve1", "ceph mon dump -f json"))
		tgt.Converge(cephMon(), "ensure = \"absent\"\nnodes = [\"pve4\"]")
	})
}
