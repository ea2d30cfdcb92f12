package lease

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func (w *world) takeAs(l *Locker, o engine.Owner) (engine.Lease, error) {
	return l.Acquire(w.t.Context(), o, nil, []inventory.Host{{Name: "pve1"}}, w.connect)
}

// rewrite edits both lease files of pve1.
func (w *world) rewrite(pattern, with string) {
	for _, file := range []string{"lock-pve1/lease.json", "pve-lab/priv/pxrun-lease.json"} {
		text := regexp.MustCompile(pattern).ReplaceAllString(w.text(file), with)
		require.NoError(w.t, os.WriteFile(w.path(file), []byte(text), 0o600))
	}
}

func (w *world) text(file string) string {
	text, err := os.ReadFile(w.path(file))
	require.NoError(w.t, err)
	return string(text)
}

func TestEachTakeoverRaisesTheNumberAndFencesTheSleeper(t *testing.T) {
	w := newWorld(t, "pve1")
	w.form("lab", "pve1")
	clock := &later{}
	sleeper := New(Config{Now: func() time.Time { return clock.now().Round(0) }}) // only the wall clock moves
	first, err := w.takeAs(sleeper, engine.Owner{Run: "run1"})
	require.NoError(t, err)
	require.NoError(t, sleeper.Fence(t.Context(), "pve1"))

	for i, next := range []engine.Owner{{Run: "run1", Holder: "B"}, {Run: "run2"}} {
		_, err = w.takeAs(New(Config{}), next)
		require.Equal(t, "run1", locked(t, err).Owner.Run)
		w.rewrite(`"expires": \d+`, `"expires": 1`)
		_, err = w.takeAs(New(Config{}), next)
		require.NoError(t, err)
		require.Contains(t, w.text("pve-lab/priv/pxrun-lease.json"), fmt.Sprintf(`"number": %d,`, i+2))
	}

	require.NoError(t, os.Remove(w.path("lock-pve1/lease.json"))) // as by a restart
	clock.pass(time.Hour)
	isLost(t, sleeper.Fence(t.Context(), "pve1"))
	require.NoFileExists(t, w.path("lock-pve1/lease.json"))
	w.release(first)
	require.Contains(t, w.text("pve-lab/priv/pxrun-lease.json"), "run2")
}

func TestALowerNumberCannotRenew(t *testing.T) {
	w := newWorld(t, "pve1")
	first, clock := w.held("run1", nil, "pve1")
	_, err := w.takeAs(New(Config{}), engine.Owner{Run: "run1", Generation: 2}) // from a copy of the state folder
	require.NoError(t, err)
	clock.pass(time.Minute)
	isLost(t, first.Confirm(t.Context(), "pve1"))
}

func TestALeaseWithoutHolderBelongsToTheMachineThatBeganTheRun(t *testing.T) {
	w := newWorld(t, "pve1")
	w.form("lab", "pve1")
	w.held("run1", nil, "pve1")
	w.rewrite(`"(holder|number)": .*\n`, "")
	_, err := w.takeAs(New(Config{}), engine.Owner{Run: "run1", Holder: "B", Generation: 2})
	require.Equal(t, "run1", locked(t, err).Owner.Run)
	_, err = w.takeAs(New(Config{}), engine.Owner{Run: "run1"})
	require.NoError(t, err)
}
