package incidents

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestFunctionsBeforeANodeReturns(t *testing.T) {
	onCluster(t, "an old fault costs no wait", 2, func(t *testing.T, tgt *labkit.Target) {
		failing("^pct ")(tgt)
		require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", "systemctl restart pvestatd pveproxy; "+logUpdate)
		tolerated, err := CheckNode(t.Context(), tgt, "pve1", time.Time{}, func() { t.Error("a function is under suspicion") })
		require.NoError(t, err)
		require.Equal(t, []string{"pct"}, tolerated)
	})
	onCluster(t, "a daemon starts slowly", 2, func(t *testing.T, tgt *labkit.Target) {
		require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; systemctl stop pvedaemon; (sleep 40; systemctl start pvedaemon) >/dev/null 2>&1 &")
		tolerated, err := CheckNode(t.Context(), tgt, "pve1", time.Time{}, func() {})
		require.NoError(t, err)
		require.Empty(t, tolerated)
	})
	for name, breakIt := range map[string]func(*labkit.Target){
		"function:pve1:firewall":   failing("^pve-firewall "),
		"function:pve1:statistics": running("sleep 1; systemctl stop pvestatd"),
	} {
		onCluster(t, name, 2, func(t *testing.T, tgt *labkit.Target) {
			require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must("pve1", logUpdate)
			breakIt(tgt)
			_, err := CheckNode(t.Context(), tgt, "pve1", time.Time{}, func() {})
			require.ErrorAs(t, err, new(module.Refusals))
			stored, err := load(t.Context(), tgt)
			require.NoError(t, err)
			require.Contains(t, names(stored.Open), name)
		})
	}
}

func TestFunctionsThatMustWorkWithoutABaseline(t *testing.T) {
	results := map[string]function.Result{
		"api": {Failure: "500"}, "web": {Failure: "denied", Unclear: true}, "pct": {Failure: "broken"}, "firewall": {Failure: "bad rule"},
	}
	require.Equal(t, []string{"api", "pct"}, incident.SuspectFunctions(results, incident.NodeBaseline{}, false))
	require.Equal(t, []string{"pct"}, incident.SuspectFunctions(results, incident.NodeBaseline{}, true))
}

func TestHazardsBeforeANodeReturns(t *testing.T) {
	const iommu = "AMD-Vi: Completion-Wait loop timed out"
	for name, c := range map[string]struct {
		node, message      string
		old, empty, refuse bool
	}{
		"IOMMU":           {node: "pve1", message: iommu, refuse: true},
		"disk":            {node: "pve1", message: "ata3: hard resetting link", refuse: true},
		"oops":            {node: "pve1", message: "Oops: 0002", refuse: true},
		"pmxcfs":          {node: "pve1", message: "pmxcfs[12]: segfault at 0", refuse: true},
		"harmless daemon": {node: "pve1", message: "spiceproxy[12]: segfault at 0"},
		"another node":    {node: "pve2", message: iommu},
		"an old fault":    {node: "pve1", message: iommu, old: true},
		"no guest away":   {node: "pve1", message: iommu, empty: true},
	} {
		onCluster(t, name, 2, func(t *testing.T, tgt *labkit.Target) {
			logIt := "sleep 10; logger -t kernel '" + c.message + "'; sleep 1; "
			if c.old {
				tgt.Must(c.node, logIt+logIt)
			}
			require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must(c.node, logIt+logUpdate)
			left := time.Unix(1, 0)
			if c.empty {
				left = time.Time{}
			}
			waits := false
			_, err := CheckNode(t.Context(), tgt, "pve1", left, func() { waits = true })
			require.Equal(t, c.refuse, waits)
			require.Equal(t, c.refuse, err != nil, err)
			stored, err := load(t.Context(), tgt)
			require.NoError(t, err)
			require.Equal(t, c.refuse, len(stored.Open) > 0)
		})
	}
}

func TestASlowDaemonDoesNotRepeatTheToolsThatWork(t *testing.T) {
	onCluster(t, "pvedaemon", 2, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; systemctl stop pvedaemon; (sleep 40; systemctl start pvedaemon) >/dev/null 2>&1 &")
		starts := tgt.CountStarts("pve1", "pct")
		tgt.Watch = w
		_, err := CheckNode(t.Context(), tgt, "pve1", time.Time{}, func() {})
		require.NoError(t, err)
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve2"))
		require.EqualValues(t, 1, starts.Load())
	})
}
