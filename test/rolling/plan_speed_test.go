package rolling_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
)

// planCost is what a plan has cost the nodes. took is simulated time, in which pxrun's own work takes none.
type planCost struct {
	took     time.Duration
	perl     map[string]int
	requests int
	out      string
}

func planWith(t *testing.T, s shape, faults ...lab.Fault) (c planCost) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s.rtt = time.Millisecond
		w := newWorld(t, s, 1)
		for _, f := range faults {
			_, err := w.lab.AddFault(f)
			require.NoError(t, err)
		}
		w.lab.ResetCosts()
		began := time.Now()
		_, out := w.controller().runbook("plan")
		c = planCost{time.Since(began), w.lab.PerlStarts(), w.lab.APIRequests(), out}
		require.Empty(t, w.watch.end())
	})
	t.Logf("%s, Perl programs: %v, API requests: %d", c.took, c.perl, c.requests)
	return c
}

func withVMs(n int) shape {
	s := shape{nodes: 3, pve: nine}
	for i := range n {
		disks := []guest.Disk{{Storage: "san", SizeGiB: 4}}
		s.guests = append(s.guests, placed{
			node: nodeName(1 + i%3), Spec: guest.Spec{ID: 100 + i, Running: true, MemoryMiB: 256, Disks: disks},
		})
	}
	return s
}

func TestAPlanStartsNoPerlProgramForEachVM(t *testing.T) {
	for _, vms := range []int{3, 24} {
		c := planWith(t, withVMs(vms))
		require.Equal(t, map[string]int{"perl": 3}, c.perl, "a ticket for each node")
		require.Equal(t, vms+3, c.requests, "one metadata server for each file system VM, and the storages of each node")
		require.Less(t, c.took, 2*time.Second)
	}
}

func TestAPlanAsksAboutEachVMWhateverAilsTheAPI(t *testing.T) {
	const check = "^pvesh get /nodes/pve1/qemu/%d/migrate"
	refusal := lab.Fault{Kind: "fail", Target: "pve1", Match: fmt.Sprintf(check, 109), Every: true, Value: "255:it stays"}
	for name, f := range map[string]lab.Fault{
		"pveproxy is down": {Kind: "pveproxy-down", Target: "pve1"},
		"checks hang":      {Kind: "hang", Target: "pve1", Match: "^pvesh get /nodes/pve1/qemu/10[03]/migrate", Every: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := planWith(t, withVMs(12), refusal, f)
			require.Contains(t, c.out, "it stays")
			if f.Kind == "hang" {
				require.Contains(t, c.out, "the migration preconditions of 100, 103: timed out after 60 s")
				require.Less(t, c.took, 3*time.Minute)
			}
		})
	}
}

func TestThePlanOfThirtyTwoNodes(t *testing.T) {
	if testing.Short() || raceDetector() {
		t.Skip("32 nodes with 1,000 guests")
	}
	c := planWith(t, large(32, 1))
	require.Equal(t, map[string]int{"perl": 32}, c.perl)
	require.Less(t, c.took, 2*time.Second)
}
