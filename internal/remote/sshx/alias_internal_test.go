package sshx

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestAHostNameBesideAnIPAddress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(path, []byte("Host pve1\n HostName 198.51.100.1\nHost pve2\n HostName 192.0.2.11\n"), 0o600))
	d := dialer(t, Config{SSHConfigPath: path, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, syscall.ENETUNREACH
	}})
	for name, differs := range map[string]bool{"pve1": true, "pve2": false, "pve3": false} {
		h := inventory.Host{Name: name, Address: "192.0.2.11"}
		require.Equal(t, differs, d.HasAlias(t.Context(), h), name)
		_, err := d.Dial(t.Context(), h)
		var failed *transport.UnreachableError
		require.ErrorAs(t, err, &failed)
		if differs {
			require.Contains(t, failed.Hint, "HostName 198.51.100.1")
		} else {
			require.NotContains(t, failed.Hint, "HostName")
		}
	}
}
