package certificate

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 42e63911 stores it.
func TestStoredOutdated(t *testing.T) {
	const line = "81:AC:D7:62:14:0F:A6:92:A1:42:82:2D:2F:BE:4D:C6:F5:4B:CA:A5:01:F6:8A:B3:7E:5A:EE:D0:BA:FE:4D:99\n"
	host := storedkit.NewHost(t, storedkit.Files{
		"/etc/pve/.members": "{}", "/etc/pve/nodes/pve1/pxrun-acme-outdated": line,
	})
	f, err := readFiles(t.Context(), host, "pve1")
	require.NoError(t, err)
	require.Equal(t, chain{{Raw: []byte("a certificate")}}.fingerprint(), f.outdated)
}
