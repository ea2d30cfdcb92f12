package labkit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/testkit/distance"
	"github.com/pxrun/pxrun/lab"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// SSH returns a dialer that reaches the SSH servers of a lab in memory, since a socket would hold simulated time up.
func SSH(t testing.TB, l *lab.Lab) *sshx.Dialer {
	t.Helper()
	var hosts []byte
	for _, h := range l.Spec().Hosts {
		key, err := l.Machine(h.Name).FS.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
		require.NoError(t, err)
		hosts = fmt.Appendf(hosts, "%s %s\n", h.Address, key)
	}
	dir := t.TempDir()
	key, known := filepath.Join(dir, "key"), filepath.Join(dir, "known_hosts")
	require.NoError(t, os.WriteFile(key, l.ClientKey(), 0o600))
	require.NoError(t, os.WriteFile(known, hosts, 0o600))
	var pipes conc.WaitGroup
	d := sshx.New(sshx.Config{
		ExtraIdentities: []string{key}, ExtraKnownHosts: []string{known},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			near, far, ended := distance.Pipe(time.Millisecond)
			pipes.Go(ended)
			if err := l.Accept(address, far); err != nil {
				return nil, errors.Join(err, near.Close(), far.Close())
			}
			return near, nil
		},
	})
	t.Cleanup(func() {
		d.Close()
		l.Close()
		pipes.Wait()
	})
	return d
}
