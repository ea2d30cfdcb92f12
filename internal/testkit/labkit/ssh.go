package labkit

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// HostKey is the public key of a machine, as a site or known_hosts names it.
func HostKey(t testing.TB, l *lab.Lab, host string) string {
	t.Helper()
	key, err := l.Machine(host).FS.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
	require.NoError(t, err)
	return strings.TrimSpace(string(key))
}

// WriteKnownHosts writes a known_hosts file with the present keys of some machines.
func WriteKnownHosts(t testing.TB, l *lab.Lab, file string, hosts []lab.HostSpec) {
	t.Helper()
	var known []byte
	for _, h := range hosts {
		known = fmt.Appendf(known, "%s %s\n", h.Address, HostKey(t, l, h.Name))
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, known, 0o600))
}

// SSH returns a dialer that reaches the SSH servers of a lab.
func SSH(t testing.TB, l *lab.Lab) *sshx.Dialer {
	t.Helper()
	dir := t.TempDir()
	key, known := filepath.Join(dir, "key"), filepath.Join(dir, "known_hosts")
	require.NoError(t, os.WriteFile(key, l.ClientKey(), 0o600))
	WriteKnownHosts(t, l, known, l.Spec().Hosts)
	var pipes conc.WaitGroup
	d := sshx.New(sshx.Config{
		ExtraIdentities: []string{key}, ExtraKnownHosts: []string{known},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			return Connect(l, address, time.Millisecond, &pipes)
		},
	})
	t.Cleanup(func() {
		d.Close()
		l.Close()
		pipes.Wait()
	})
	return d
}

// DetachOverSSH makes the jobs of the target's host real systemd units, whose output arrives while they run.
func (t *Target) DetachOverSSH() {
	conn, err := SSH(t.TB, t.Lab).Dial(t.TB.Context(), t.Of)
	require.NoError(t.TB, err)
	t.OnDetach = func(host string, j module.Job) (transport.Result, error) {
		return new(detach.Runner).Run(t.TB.Context(), conn, host, t.RunID, j)
	}
}
