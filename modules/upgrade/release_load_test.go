package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestGuestsReturnUpToTheLoadBeforeTheDrain(t *testing.T) {
	t.Parallel()
	for name, running := range map[string]int{"unchanged": 2, "newcomer": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "lxc", false)
				second := onSAN(101)
				second.Type = "lxc"
				addGuest(t, tgt, "pve2", second)
				tgt.Must("pve2", "pct set 100 --memory 900000 && pct set 101 --memory 900000")
				tgt.Converge(drainModule(), restartAndReturn+"\novercommit = true")
				if name == "newcomer" {
					addGuest(t, tgt, "pve2", onSAN(102))
				}
				tgt.Converge(release(), "")
				require.Equal(t, running, strings.Count(tgt.Must("pve2", "pct list"), "running"))
			})
		})
	}
}

func TestStoredLoad(t *testing.T) {
	l, _, err := parseLedgers("pve1", transport.Result{Stdout: []byte(`{"guests":[],"load":{"committed":1500,"memory":1000}}`)})
	require.NoError(t, err)
	require.EqualValues(t, 1500, l.Load.Allowance(&guest.Node{Memory: 995}))
	require.Zero(t, l.Load.Allowance(&guest.Node{Memory: 900}))
}
