package updates_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/behind"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

var (
	builtIn = module.NewRegistry(modules.All()...)
	common  lab.Common
)

func TestMain(m *testing.M) {
	if home := os.Getenv(childHome); home != "" {
		os.Exit(runAsChild(home))
	}
	time.Local = time.UTC
	labkit.HidePrograms()
	m.Run()
}

// layout describes a lab, and the site that declares it.
type layout struct {
	spec     lab.Spec
	clusters []lab.Formed
	hcl      string
}

func (l *layout) addMachine(h lab.HostSpec) (address string) {
	n := len(l.spec.Hosts)
	h.Address = fmt.Sprintf("198.18.%d.%d", n/200, 11+n%200)
	l.spec.Hosts = append(l.spec.Hosts, h)
	return h.Address
}

// cluster adds a cluster whose nodes have fresh package lists, and no updates.
func (l *layout) cluster(name string, nodes ...string) {
	formed := lab.Formed{Node: nodes[0], Guests: map[string][]guest.Spec{}, Lists: map[string]time.Duration{}}
	var nodelist string
	l.hcl += fmt.Sprintf("cluster %q {\n", name)
	for i, node := range nodes {
		address := l.addMachine(lab.HostSpec{Name: node, PVE: "9.1.8", Subscription: "pve1c-0123456789", MemoryMiB: 1 << 18})
		l.hcl += fmt.Sprintf("  node %q { address = %q }\n", node, address)
		nodelist += fmt.Sprintf("node {\nname: %s\nnodeid: %d\nquorum_votes: 1\nring0_addr: %s\n}\n", node, i+1, address)
		formed.Lists[node] = time.Hour
	}
	l.hcl += "}\n"
	if len(nodes) > 1 {
		formed.Corosync = "nodelist {\n" + nodelist + "}\nquorum {\nprovider: corosync_votequorum\n}\n" +
			"totem {\ncluster_name: " + name + "\nconfig_version: 2\ninterface {\nlinknumber: 0\n}\nsecauth: on\nversion: 2\n}\n"
	}
	l.clusters = append(l.clusters, formed)
}

// host adds a Debian host to the site.
func (l *layout) host(name string, updates ...string) {
	l.hcl += fmt.Sprintf("host %q { address = %q }\n", name, l.addMachine(lab.HostSpec{Name: name, Updates: updates}))
}

// bare adds a guest without a system to a node of the last cluster.
func (l *layout) bare(node string, g guest.Spec) {
	g.MemoryMiB, g.Disks = 64, []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
	guests := l.clusters[len(l.clusters)-1].Guests
	guests[node] = append(guests[node], g)
}

// debian adds a running guest, whose system is the lab's machine "inID".
func (l *layout) debian(node string, g guest.Spec, updates ...string) {
	g.Running, g.System = true, fmt.Sprint("in", g.ID)
	l.addMachine(lab.HostSpec{Name: g.System, Updates: updates})
	l.bare(node, g)
}

func ct(id int, name string) guest.Spec { return guest.Spec{ID: id, Type: "lxc", Name: name} }

type site struct {
	t          testing.TB
	home       string
	lab        *lab.Lab
	controller labkit.Controller
}

func newSite(t testing.TB, l layout) *site {
	t.Helper()
	s := &site{t: t, home: t.TempDir()}
	l.spec.Seed, l.spec.Common = 1, &common
	var err error
	s.lab, err = lab.New(l.spec)
	require.NoError(t, err)
	t.Cleanup(func() {
		s.controller.Cut("")
		s.lab.Close()
		s.controller.Processes.Wait()
	})
	for _, formed := range l.clusters {
		require.NoError(t, s.lab.Form(t.Context(), formed))
	}
	s.controller.LabOf = func(string) *lab.Lab { return s.lab }
	s.write("site/site.hcl", l.hcl)
	s.write(".ssh/id_ed25519", string(s.lab.ClientKey()))
	labkit.WriteKnownHosts(t, s.lab, filepath.Join(s.home, ".ssh", "known_hosts"), l.spec.Hosts)
	return s
}

// onLab runs a test in simulated time.
func onLab(t *testing.T, describe func(*layout), test func(*testing.T, *site)) {
	t.Helper()
	labkit.SkipIfQuick(t)
	synctest.Test(t, func(t *testing.T) {
		var l layout
		describe(&l)
		test(t, newSite(t, l))
	})
}

func (s *site) write(name, text string) {
	file := filepath.Join(s.home, name)
	require.NoError(s.t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(s.t, os.WriteFile(file, []byte(text), 0o600))
}

func streams(home string, dial func(context.Context, string, string) (net.Conn, error), out *testkit.Transcript) cli.Streams {
	return cli.Streams{
		Modules: builtIn, In: strings.NewReader(""), Out: out, Err: out, Home: home, Hostname: "desk", Now: time.Now, Dial: dial,
		Environ: []string{"LC_ALL=C.UTF-8", "USER=admin"}, Signals: func(chan<- os.Signal) func() { return func() {} },
	}
}

// run runs a command line on the site, and checks its exit code.
func (s *site) run(code int, args ...string) string {
	s.t.Helper()
	defer labkit.Limit(s.t)()
	var out testkit.Transcript
	got := judged.Main(s.t, append(args, "-i", filepath.Join(s.home, "site")), streams(s.home, s.controller.Dial, &out), s.lab)
	require.Equal(s.t, code, got, "%v\n%s", args, &out)
	return out.String()
}

// rows are the machines that the command reports, in their order.
type rows []behind.Machine

func (s *site) updates(code int, flags ...string) (all rows) {
	s.t.Helper()
	for line := range strings.Lines(s.run(code, append([]string{"status", "--updates", "--json"}, flags...)...)) {
		var object struct {
			Type string
			behind.Machine
		}
		require.NoError(s.t, json.Unmarshal([]byte(line), &object), line)
		if object.Type == "machine_updates" {
			all = append(all, object.Machine)
		}
	}
	return all
}

// key is a guest's ID, or another machine's name.
func key(m behind.Machine) string {
	if m.ID != 0 {
		return fmt.Sprint(m.ID)
	}
	return m.String()
}

// states lists the rows as "KEY STATE".
func (r rows) states() (all []string) {
	for _, m := range r {
		all = append(all, key(m)+" "+string(m.State))
	}
	return all
}

func (r rows) of(wanted string) behind.Machine {
	for _, m := range r {
		if key(m) == wanted {
			return m
		}
	}
	panic("no row for " + wanted)
}

// shell runs a script on a machine of the lab, without pxrun.
func (s *site) shell(host, script string) string {
	s.t.Helper()
	var out testkit.Transcript
	code := s.lab.Machine(host).Exec(s.t.Context(), machine.Proc{
		Argv: []string{"/bin/sh", "-ec", script}, Env: map[string]string{"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
	})
	require.Zero(s.t, code, "%s\n%s", script, &out)
	return out.String()
}

// refresh gives machines the package lists of yesterday, so that their age looks the same throughout a test.
func (s *site) refresh(hosts ...string) {
	s.t.Helper()
	for _, host := range hosts {
		s.shell(host, "apt-get -qq update")
		s.ageLists(host, 1)
	}
}

// ageLists makes a machine's package lists older. Its sources stay older than the lists.
func (s *site) ageLists(host string, days int) {
	s.t.Helper()
	date := func(days int) string { return fmt.Sprint("@", time.Now().AddDate(0, 0, -days).Unix()) }
	s.shell(host, "find /var/lib/apt /var/cache/apt -exec touch -d "+date(days)+" {} +; find /etc/apt -exec touch -d "+date(days+1)+" {} +")
}

func (s *site) fault(f lab.Fault) {
	s.t.Helper()
	_, err := s.lab.AddFault(f)
	require.NoError(s.t, err)
}

// onEntry calls f whenever a node is about to run a command in a guest.
func (s *site) onEntry(node string, f func(ctx context.Context, id string)) {
	s.lab.Machine(node).BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
		switch command := strings.Join(p.Argv, " "); {
		case strings.HasPrefix(command, "pct exec "), strings.HasPrefix(command, "lxc-attach -n "):
			f(ctx, p.Argv[2])
		case strings.HasPrefix(command, "qm guest exec "):
			f(ctx, p.Argv[3])
		}
		return 0, false
	})
}
