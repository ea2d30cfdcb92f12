package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// blockRefusals are the refusals in the plan of a rolling block over pve2.
func blockRefusals(t *testing.T, tgt *labkit.Target, args drainArgs) module.Refusals {
	t.Helper()
	args.Policy, args.Containers, args.BringHome, args.Reserve = "block", "block", "never", "2GiB"
	course, err := drainer{nobody, nobody}.roll(t.Context(), tgt, module.Roll{
		Block: "nodes", Planning: true, MaxUnavailable: 1, Hosts: []module.RollHost{{Name: "pve2", Args: &args}},
	})
	require.NoError(t, err)
	return course.Refusals
}

// The plan of a block and the drain of a node come to the same verdict on Ceph, and neither waits for a flag.
func TestPlanAndDrainAgreeOnCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		tgt.Fault(lab.Fault{Kind: "snaptrim", Value: "vm"})
		for _, c := range []struct {
			do, accept string
			refused    string
		}{
			{do: "true"},
			{do: "ceph osd pool set noautoscale"},
			{do: "for f in noscrub nodeep-scrub nosnaptrim; do ceph osd set $f; done"},
			{do: "ceph mgr fail"},
			{do: "sed -i 's/mon_host/mon host/' /etc/pve/ceph.conf"},
			{do: "ceph osd set norebalance", refused: "norebalance"},
			{do: "true", accept: "ceph_flags:norebalance"},
			{do: "ceph osd unset norebalance; ceph osd set-group noout pve3", refused: "noout on pve3"},
			{do: "true", accept: "ceph_flags:noout:pve3"},
			{do: "ceph osd unset-group noout pve3; ceph osd pool set vm min_size 3", refused: "EBUSY"},
		} {
			tgt.Must("pve1", c.do)
			began := tgt.Lab.Clock().Elapsed()
			tgt.Accepted = strings.Fields(c.accept)
			block := blockRefusals(t, tgt, drainArgs{})
			changes, err := tgt.Plan(drainModule(), "")
			assert.Less(t, tgt.Lab.Clock().Elapsed()-began, 4*time.Minute, "%s: the gates were waited for", c.do)
			if c.refused != "" {
				assert.ErrorContains(t, block, c.refused, c.do)
				assert.ErrorContains(t, err, c.refused, c.do)
				continue
			}
			assert.Empty(t, block, "%s %s", c.do, c.accept)
			assert.NoError(t, err, "%s %s", c.do, c.accept)
			assert.Contains(t, ids(changes), "pve2/noout", "%s %s", c.do, c.accept)
		}
	})
}

func TestAnEmptyNodeIsNotDrainedWhileCephIsSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		tgt.Fault(lab.Fault{Kind: "hang", Match: "^ceph .* fs ls"})
		changes, err := tgt.Plan(drainModule(), "")
		require.NoError(t, err)
		assert.Contains(t, ids(changes), "pve2/noout", "Ceph was silent at the first read only")

		for _, node := range []string{"pve1", "pve3"} {
			tgt.Must(node, "systemctl stop ceph-mon@"+node)
		}
		require.NoError(t, tgt.Sleep(t.Context(), time.Minute)) // the last monitor notices
		_, err = tgt.Plan(drainModule(), `wait = "20s"`)
		require.ErrorContains(t, err, "cannot query Ceph")
	})
}
