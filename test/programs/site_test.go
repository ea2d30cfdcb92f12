package programs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var common lab.Common

// site is a lab and a folder of files for it. It needs simulated time.
type site struct {
	t   *testing.T
	lab *lab.Lab
	dir string
	// log has what all commands printed. A failed test shows it.
	log testkit.Transcript
	// stopLimit ends the limit of simulated time.
	stopLimit func()
}

func newSite(t *testing.T, hosts []lab.HostSpec) *site {
	t.Helper()
	labkit.SkipIfQuick(t)
	made, err := lab.New(lab.Spec{Seed: 1, Common: &common, Hosts: hosts})
	require.NoError(t, err)
	s := &site{t: t, lab: made, dir: t.TempDir(), stopLimit: labkit.Limit(t)}
	t.Cleanup(func() {
		made.Close()
		s.stopLimit()
		if t.Failed() {
			t.Log(&s.log)
		}
	})
	s.write(".ssh/id_ed25519", string(made.ClientKey()))
	labkit.WriteKnownHosts(t, made, s.path(".ssh/known_hosts"), hosts)
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) write(name, text string) {
	s.t.Helper()
	require.NoError(s.t, os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	require.NoError(s.t, os.WriteFile(s.path(name), []byte(text), 0o600))
}

// shell runs a script on a host, and returns its output. The script has to succeed.
func (s *site) shell(host, script string) string {
	s.t.Helper()
	var out testkit.Transcript
	env := map[string]string{"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
	exit := s.lab.Machine(host).Shell(s.t.Context(), script, machine.Proc{Env: env, Stdout: &out, Stderr: &out})
	require.Zero(s.t, exit, "%s: %s\n%s", host, script, &out)
	return out.String()
}

// hostBlocks declares hosts, with blocks of the kind host or node.
func hostBlocks(kind string, hosts []lab.HostSpec) string {
	var b strings.Builder
	for _, h := range hosts {
		fmt.Fprintf(&b, "%s %q { address = %q }\n", kind, h.Name, h.Address)
	}
	return b.String()
}
