package lease

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// As c28e260 stores it: without a holder, a number and a host.
func TestStoredLease(t *testing.T) {
	const text = `{
"expires": END,
"run": "old",
"boot": "BOOT",
"owner": {"run":"old","controller":"bob@desk","pid":9,"runbook":"site","since":"2026-11-22T01:02:03Z"}
}
`
	for _, file := range []string{"lock-pve1/lease.json", "pve-lab/priv/pxrun-lease.json"} {
		w := newWorld(t, "pve1")
		w.form("lab", "pve1")
		require.NoError(t, os.MkdirAll(w.path("lock-pve1"), 0o700))
		until := func(end string) {
			filled := strings.NewReplacer("END", end, "BOOT", bootID(t)).Replace(text)
			require.NoError(t, os.WriteFile(w.path(file), []byte(filled), 0o600))
		}

		until("7000000000")
		_, err := w.acquire("new", "pve1")
		require.Equal(t, "bob@desk", locked(t, err).Owner.Controller, file)

		until("1")
		l, err := w.acquire("new", "pve1")
		require.NoError(t, err, file)
		w.release(l)
	}
}
