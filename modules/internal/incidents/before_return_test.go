package incidents

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestFunctionsBeforeANodeReturns(t *testing.T) {
	onCluster(t, "an old fault costs no wait", 2, func(t *testing.T, tgt *labkit.Target) {
		failing("^pct ")(tgt)
		require.NoError(t, New(nil, nil).BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", "systemctl restart pvestatd pveproxy; "+logUpdate)
		tolerated, err := CheckFunctions(t.Context(), tgt, "pve1", func() { t.Error("a function is under suspicion") })
		require.NoError(t, err)
		require.Equal(t, []string{"pct"}, tolerated)
	})
	onCluster(t, "a daemon starts slowly", 2, func(t *testing.T, tgt *labkit.Target) {
		require.NoError(t, New(nil, nil).BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; systemctl stop pvedaemon; (sleep 40; systemctl start pvedaemon) >/dev/null 2>&1 &")
		tolerated, err := CheckFunctions(t.Context(), tgt, "pve1", func() {})
		require.NoError(t, err)
		require.Empty(t, tolerated)
	})
	for name, breakIt := range map[string]func(*labkit.Target){
		"function:pve1:firewall":   failing("^pve-firewall "),
		"function:pve1:statistics": running("sleep 1; systemctl stop pvestatd"),
	} {
		onCluster(t, name, 2, func(t *testing.T, tgt *labkit.Target) {
			require.NoError(t, New(nil, nil).BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must("pve1", logUpdate)
			breakIt(tgt)
			_, err := CheckFunctions(t.Context(), tgt, "pve1", func() {})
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
	require.Equal(t, []string{"api", "pct"}, incident.SuspectFunctions(results, incident.NodeMark{}, false))
	require.Equal(t, []string{"pct"}, incident.SuspectFunctions(results, incident.NodeMark{}, true))
}
