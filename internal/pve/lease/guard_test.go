package lease

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// renewBehindGuard renews a lease while another node holds the guard. During the first wait, that node writes a fresh
// lease for the given run. During the second wait, it releases the guard.
func renewBehindGuard(t *testing.T, run string) (guard string, err error) {
	t.Helper()
	const file = "pve-lab/priv/pxrun-lease.json"
	w := newWorld(t, "pve1")
	w.form("lab", "pve1")
	lease, clock := w.held("run1", nil, "pve1")
	w.rewrite(`"expires": \d+`, `"expires": 99999999999`)
	fresh := strings.ReplaceAll(w.text(file), "run1", run)
	require.NoError(t, os.WriteFile(w.path("fresh"), []byte(fresh), 0o600))
	w.rewrite(`"expires": \d+`, `"expires": 1`)
	guard = w.path("pve-lab/priv/lock/pxrun")
	require.NoError(t, os.Mkdir(guard, 0o700))
	w.conns["pve1"].Program(t, "sleep", fmt.Sprintf("mv %s %s 2>/dev/null || rmdir %s", w.path("fresh"), w.path(file), guard))
	clock.pass(time.Minute)
	return guard, lease.Confirm(t.Context(), "pve1")
}

func TestARenewalByAnotherNodeEndsTheWaitForTheGuard(t *testing.T) {
	guard, err := renewBehindGuard(t, "run1")
	require.NoError(t, err)
	require.DirExists(t, guard)
}

func TestATakeoverDuringTheWaitForTheGuardIsNotARenewal(t *testing.T) {
	_, err := renewBehindGuard(t, "run2")
	isLost(t, err)
}
