package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
)

func TestARepositoryThatFailsIsRefused(t *testing.T) {
	const fetch = "Failed to fetch https://repo.example/pve/dists/trixie/InRelease  "
	for want, reply := range map[string]testkit.Reply{
		"":                        {},
		"missing or wrong":        {Exit: 100, Stderr: "E: " + fetch + "401  Unauthorized\n"},
		"apt-get update reported": {Stderr: "W: " + fetch + "Could not resolve 'repo.example'\n"},
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("").On("apt-get", reply))
		testkit.Refused(t, refreshLists(t.Context(), target, "pve1", "upgrade"), want)
	}
}

func TestAHandoverNeedsARollingBlock(t *testing.T) {
	_, err := planHandover(t.Context(), testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), handoverArgs{})
	testkit.Refused(t, err, "not in a rolling block")
}

func TestAClusterStartNeedsQuorumAndItsDeadNodesOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 2, nil)
		tgt.Form()
		tgt.Must("pve1", "mkdir -p /var/lib/pxrun; echo 1 "+power.Stopped+" pve1 open >"+power.File)
		args := powerRestoreArgs{Dead: []string{"pve2"}}
		_, err := planPowerRestore(t.Context(), tgt, args)
		testkit.Refused(t, err, "pve2 is online")

		tgt.Lab.Machine("pve2").PowerOff()
		tgt.Eventually("pve1", "pvecm status | grep -q 'Quorate: *No'")
		_, err = planPowerRestore(t.Context(), tgt, args)
		testkit.Refused(t, err, "cannot be read from a node with quorum")
	})
}
