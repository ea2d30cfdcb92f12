package kinds_test

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules"
	example "github.com/pxrun/pxrun/modules/testdata/recipe"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

var (
	// builtIn also has the example of docs/internals/recipes.md, so that the example must satisfy each table of modules.
	builtIn = module.NewRegistry(modules.All()...).With(example.All()...)
	common  lab.Common
)

const corosyncNode = `  node {
    name: pve%[1]d
    nodeid: %[1]d
    quorum_votes: 1
    ring0_addr: %[2]s
  }
`

const corosync = `nodelist {
%s}

quorum {
  provider: corosync_votequorum
}

totem {
  cluster_name: lab
  config_version: 2
  interface {
    linknumber: 0
  }
  secauth: on
  version: 2
}
`

// site is a folder and the cluster that it describes. The addresses of a lab exist only in memory.
type site struct {
	t          testing.TB
	lab        *lab.Lab
	real       *realCluster      // in place of the lab
	emulated   emulated          // in place of the lab
	names      map[string]string // those of the real cluster, by the lab's
	dir, home  string
	inventory  string
	modules    []module.Module    // in place of the built-in ones of the same names
	env        []string           // NAME=SECRET
	eager      bool               // pxrun polls at its real pace
	cutAfter   int                // see cutOff
	cutBy      func() int         // what cutAfter counts instead of requests
	signals    chan<- os.Signal   // of the command that runs
	onApproval func(*engine.Plan) // may be nil
	pipes      conc.WaitGroup
	sent       testkit.Transcript // the notifications
}

// emulated is a machine with a real kernel, in a network of its own.
type emulated interface {
	Run(ctx context.Context, script string) (string, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
}

// newSite forms the cluster. pve1 has the stopped VMs 100 and 101.
func newSite(t testing.TB, speed float64, more ...lab.HostSpec) *site {
	t.Helper()
	return newSiteOf(t, speed, 2, more...)
}

func newSiteOf(t testing.TB, speed float64, nodes int, more ...lab.HostSpec) *site {
	t.Helper()
	return newSiteWith(t, speed, nodes, func(*lab.Spec, *lab.Formed) {}, more...)
}

// newSiteWith lets a test change the machines and what is on them.
func newSiteWith(t testing.TB, speed float64, nodes int, adjust func(*lab.Spec, *lab.Formed), more ...lab.HostSpec) *site {
	t.Helper()
	s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	spec := lab.Spec{Seed: 1, Common: &common, Speed: speed}
	var nodelist string
	for i := 1; i <= nodes; i++ {
		spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: fmt.Sprint("pve", i), Address: fmt.Sprint("192.0.2.", 10+i), PVE: "9.1.8"})
		nodelist += fmt.Sprintf(corosyncNode, i, spec.Hosts[i-1].Address)
	}
	spec.Hosts = append(spec.Hosts, more...)
	guests := map[string][]guest.Spec{"pve1": {{ID: 100, MemoryMiB: 512}, {ID: 101, MemoryMiB: 512}}}
	formed := lab.Formed{Corosync: fmt.Sprintf(corosync, nodelist), Guests: guests}
	adjust(&spec, &formed)
	var err error
	s.lab, err = lab.New(spec)
	require.NoError(t, err)
	require.NoError(t, s.lab.Form(t.Context(), formed))
	require.NoError(t, os.WriteFile(s.key(), s.lab.ClientKey(), 0o600))
	s.inventory = fmt.Sprintf("cluster \"lab\" {\n  ssh {\n    user = \"root\"\n    identity_file = %q\n  }\n", s.key())
	for _, h := range spec.Hosts[:nodes] {
		s.inventory += fmt.Sprintf("  node %q { address = %q }\n", h.Name, h.Address)
	}
	s.trust(spec.Hosts[:nodes]...)
	s.inventory += "}\n"
	return s
}

// trust makes the user know the present keys of some machines, and no others.
func (s *site) trust(hosts ...lab.HostSpec) {
	labkit.WriteKnownHosts(s.t, s.lab, filepath.Join(s.home, ".ssh", "known_hosts"), hosts)
}

func (s *site) close() {
	s.lab.Close()
	s.pipes.Wait()
}

func (s *site) key() string   { return filepath.Join(s.home, "key") }
func (s *site) state() string { return filepath.Join(s.home, "state") }

func (s *site) write(name, text string) {
	path := filepath.Join(s.dir, name)
	require.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(s.t, os.WriteFile(path, []byte(text), 0o600))
}

// declare writes the site with a runbook of some tasks.
func (s *site) declare(tasks string) {
	s.write("site.hcl", s.inventory+s.named("runbook \"site\" {\ncluster = cluster.lab\n")+tasks+"\n}\n")
}

// run runs a command line. No secret may be in its output.
func (s *site) run(args ...string) (int, string) {
	s.t.Helper()
	defer labkit.Limit(s.t)()
	var out testkit.Transcript
	streams := s.streams(&out)
	streams.OnApproval = s.onApproval
	streams.Signals = func(to chan<- os.Signal) func() { s.signals = to; return s.cutOff(to) }
	code := judged.Main(s.t, args, streams, s.lab)
	s.noSecretIn("the output of "+args[0], out.String())
	return code, out.String()
}

func (s *site) pollPause() time.Duration {
	if s.eager || s.lab == nil {
		return 0
	}
	return labkit.PollPause
}

// streams run what a command spawns when it waits for that.
func (s *site) streams(out *testkit.Transcript) cli.Streams {
	return cli.Streams{
		Modules: builtIn.With(s.modules...), In: strings.NewReader(""), Out: out, Err: out, Home: s.home, Now: time.Now, Dial: s.dial,
		Environ: append([]string{"USER=ann", "PXRUN_STATE_DIR=" + s.state(), s.agent()}, s.env...),
		Signals: func(chan<- os.Signal) func() { return func() {} }, PollPause: s.pollPause(),
		Send: func(_ context.Context, _ secret.String, title, body string) error {
			_, err := fmt.Fprintln(&s.sent, title, body)
			return err
		},
		Spawn: func(args []string, _ string) (func() error, error) {
			return func() error {
				if code := judged.Main(s.t, args, s.streams(out), s.lab); code != 0 {
					return fmt.Errorf("exit status %d", code)
				}
				return nil
			}, nil
		},
	}
}

// expect runs a command line that must end with a code.
func (s *site) expect(want int, args ...string) string {
	s.t.Helper()
	code, out := s.run(args...)
	require.Equal(s.t, want, code, "pxrun %s\n%s", strings.Join(args, " "), out)
	return out
}

// agent is the variable that names the user's SSH agent. Only a real cluster is shown its keys.
func (s *site) agent() string {
	if s.real == nil {
		return "SSH_AUTH_SOCK="
	}
	return "SSH_AUTH_SOCK=" + os.Getenv("SSH_AUTH_SOCK")
}

func (s *site) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.real != nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	if s.emulated != nil {
		return s.emulated.Dial(ctx, network, address)
	}
	return labkit.Connect(s.lab, address, time.Millisecond, &s.pipes)
}

// shell runs a script on pve1.
func (s *site) shell(script string) string {
	s.t.Helper()
	return s.shellOn("pve1", script)
}

func (s *site) shellOn(node, script string) string {
	s.t.Helper()
	if s.real != nil {
		out, err := s.real.exec(s.named(node), script)
		require.NoError(s.t, err, script)
		return out
	}
	if s.emulated != nil {
		out, err := s.emulated.Run(s.t.Context(), script)
		require.NoError(s.t, err, script)
		return out
	}
	var out testkit.Transcript
	code := s.lab.Machine(node).Exec(s.t.Context(), machine.Proc{
		Argv: []string{"/bin/sh", "-ec", script}, Env: map[string]string{"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
	})
	require.Zero(s.t, code, "%s%s", script, &out)
	return out.String()
}

func (s *site) noSecretIn(where, text string) {
	s.t.Helper()
	for _, entry := range s.env {
		_, value, _ := strings.Cut(entry, "=")
		require.NotContains(s.t, text, value, where)
	}
}

func (s *site) noSecretIsStored() {
	require.NoError(s.t, filepath.WalkDir(s.home, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		s.noSecretIn(path, string(text))
		return err
	}))
}
