package lease

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneMachineUnderTwoNamesIsRefused(t *testing.T) {
	w := newWorld(t, "web")
	w.conns["www"] = w.conns["web"]
	_, err := w.acquire("run1", "web", "www")
	require.ErrorContains(t, err, "web and www are the same machine")
	require.NoFileExists(t, w.path("lock-web", "lease.json"))
}

func TestRenamedHostKeepsItsLease(t *testing.T) {
	w := newWorld(t, "web")
	w.conns["www"] = w.conns["web"]
	_, err := w.acquire("run1", "web")
	require.NoError(t, err)
	resumed, err := w.acquire("run1", "www")
	require.NoError(t, err)
	w.release(resumed)
}
