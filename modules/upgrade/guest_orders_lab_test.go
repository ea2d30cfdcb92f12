package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestAPowerOffStaysAndACrashIsRepaired(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind, fault  string
		revert, runs bool
	}{
		{"", "guest-poweroff", false, false},
		{"", "guest-poweroff", true, false},
		{"", "guest-kill", false, true},
		{"", "guest-oom", true, true},
		{"lxc", "guest-poweroff", false, false},
		{"lxc", "guest-poweroff", true, false},
		{"lxc", "guest-crash", false, true},
		{"lxc", "guest-kill", true, true},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, c.kind, false)
				changes, err := tgt.Plan(drainModule(), restartAndReturn)
				require.NoError(t, err)
				require.NoError(t, tgt.Apply(changes))
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				tgt.Fault(lab.Fault{Kind: c.fault, Target: tgt.Lab.Guests().Where(100)[0], Value: "100"})
				require.NoError(t, tgt.Sleep(t.Context(), 30*time.Second))
				require.Empty(t, tgt.Lab.Guests().Where(100))
				if c.revert {
					require.NoError(t, tryUndos(t, tgt, changes))
				} else {
					tgt.Converge(release(), "")
				}
				require.Equal(t, c.runs, len(tgt.Lab.Guests().Where(100)) == 1)
			})
		})
	}
}
