package guarded

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const (
	interfaces = "/etc/network/interfaces"
	clusterFW  = "/etc/pve/firewall/cluster.fw"
)

// bench runs trials through the engine and SSH, on a lab whose first node runs a guest.
type bench struct {
	*labkit.Target
	t      *testing.T
	dialer *sshx.Dialer
	boots  map[string]string

	mu     sync.Mutex
	events []event.Event
	// after is called when a guard has answered a verb. If it returns true, pxrun is dead from then on.
	after func(host, verb string) bool
	kill  func()
	dead  bool
}

func onLab(t *testing.T, name string, nodes int, test func(b *bench)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			site := labkit.New(t, nodes, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 100, Running: true}} })
			if nodes > 1 {
				site.Form()
			}
			b := &bench{Target: site, t: t, dialer: labkit.SSH(t, site.Lab), boots: map[string]string{}}
			for _, node := range b.nodes() {
				b.boots[node] = b.Lab.Machine(node).BootID()
			}
			test(b)
		})
	})
}

func (b *bench) nodes() []string { return b.In.Nodes }

func (b *bench) sleep(d time.Duration) { require.NoError(b.t, b.Sleep(b.t.Context(), d)) }

func (b *bench) armWatchdog() {
	b.Must("pve1", "ha-manager add vm:100")
	b.Eventually("pve1", "ha-manager status | grep -q 'lrm pve1 (active'")
}

// network is a trial that edits the first node's interfaces with sed.
func (b *bench) network(sed string) Change {
	f := File{Path: interfaces, Old: []byte(b.Must("pve1", "cat "+interfaces)), New: []byte(b.Must("pve1", "sed '"+sed+"' "+interfaces))}
	require.NotEqual(b.t, f.Old, f.New)
	return Change{Name: "network", Nodes: []string{"pve1"}, Files: []File{f}, Activate: "ifreload -a", Restore: "ifreload -a"}
}

// firewall is a trial that turns the cluster's firewall on.
func (b *bench) firewall(rule string) Change {
	const load = "systemctl restart pve-firewall; sleep 1" // it also ends corosync's established flows
	f := File{Path: clusterFW, New: []byte("[OPTIONS]\nenable: 1\n[RULES]\n" + rule + "\n")}
	return Change{Name: "firewall", Nodes: b.nodes(), Files: []File{f}, Activate: load, Rescue: "pve-firewall stop", Restore: load}
}

// try runs a trial with the usual proofs.
func (b *bench) try(trial Change) error {
	return b.apply(func(ctx context.Context, t module.Target) error { return proved(ctx, t, trial) })
}

func proved(ctx context.Context, t module.Target, trial Change) error {
	before, err := Baseline(ctx, t, trial.Nodes...)
	if err != nil {
		return err
	}
	trial.Prove, trial.Reverted = before.Prove, before.Reverted
	return Run(ctx, t, trial)
}

// apply makes one change in a run of its own.
func (b *bench) apply(change func(context.Context, module.Target) error) (outcome error) {
	plan := func(context.Context, module.Target, struct{}) ([]module.Change, error) {
		return []module.Change{{ID: "c", Host: "pve1", Summary: "c", Imperative: true, Apply: func(ctx context.Context, t module.Target) error {
			ctx, b.kill = context.WithCancel(ctx)
			defer b.kill()
			outcome = change(ctx, t)
			return nil
		}}}, nil
	}
	rb := &engine.Runbook{Name: "r", Site: b.Whole, Steps: []engine.Step{&engine.Task{
		Path: "r/t", Name: "t", Module: module.Define(module.Spec{Name: "trial"}, module.Funcs[struct{}, struct{}]{Plan: plan}),
		Hosts: func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{"pve1"}, nil, nil },
		Args:  func(engine.Scope) (any, *engine.Unknown, diag.List) { return &struct{}{}, nil, nil },
	}}}
	b.dead = false
	e := engine.New(engine.Config{
		RunID: "run1", Bus: event.NewBus(event.BusConfig{Run: "run1", Sinks: []event.Sink{b}}), Redial: b,
		Dial: func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
			conn, err := b.dialer.Dial(ctx, h)
			return mortal{conn, b, h.Name}, err
		},
	})
	defer func() { require.NoError(b.t, e.Close()) }()
	p, problems := e.Plan(b.t.Context(), rb)
	require.False(b.t, problems.HasErrors(), "%v", problems)
	_, err := e.Apply(b.t.Context(), rb, p)
	require.NoError(b.t, err)
	return outcome
}

func (b *bench) DialAnew(ctx context.Context, h inventory.Host, address string) (transport.Conn, error) {
	conn, err := b.dialer.DialAnew(ctx, h, address)
	return mortal{conn, b, h.Name}, err
}

func (b *bench) Reconnect(host, address string) { b.dialer.Reconnect(host, address) }

func (b *bench) Handle(_ context.Context, e event.Event) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.events = append(b.events, e)
	return nil
}

func (*bench) Close() error { return nil }

func (b *bench) warnings() string {
	var texts []string
	for _, e := range b.events {
		if w, ok := e.Body.(event.Warning); ok {
			texts = append(texts, w.Text)
		}
	}
	return strings.Join(texts, "\n")
}

func (b *bench) dieAfter(host, verb string) {
	b.after = func(h, v string) bool { return h == host && v == verb }
}

// isBack demands the state before a trial: the old files, a login to each node, all votes, and no trace of a guard.
func (b *bench) isBack(trial Change) { b.has(trial, trial.Files[0].Old) }

func (b *bench) has(trial Change, content []byte) {
	b.t.Helper()
	for _, h := range b.All {
		if slices.Contains(trial.Nodes, h.Name) {
			require.Equal(b.t, string(content), b.Must(h.Name, "cat "+trial.Files[0].Path+" 2>/dev/null || true"), h.Name)
		}
		conn, err := b.dialer.Dial(b.t.Context(), h)
		require.NoError(b.t, err)
		require.NoError(b.t, conn.Close())
		require.Empty(b.t, b.Must(h.Name, "ls -a /etc/systemd/system /etc/systemd/system/*.wants /etc/pve/priv /etc/network "+root+
			" 2>/dev/null | grep -e ^open -e pxrun- || true"), h.Name)
		require.Equal(b.t, b.boots[h.Name], b.Lab.Machine(h.Name).BootID(), "%s has restarted", h.Name)
		b.Must(h.Name, "systemctl is-active pve-firewall")
		if len(b.All) > 1 {
			require.Equal(b.t, len(b.All)*2-2, strings.Count(b.Must(h.Name, "corosync-cfgtool -n"), " connected"), h.Name)
		}
	}
}

// mortal is a connection of a pxrun that can be killed.
type mortal struct {
	transport.Conn
	b    *bench
	host string
}

var errKilled = errors.New("killed")

func (m mortal) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	b := m.b
	b.mu.Lock()
	dead := b.dead
	b.mu.Unlock()
	if dead {
		return transport.Result{}, errKilled
	}
	result, err := m.Conn.Run(ctx, c)
	if c.Script != "" || len(c.Argv) < 3 || b.after == nil || !b.after(m.host, c.Argv[2]) {
		return result, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dead = true
	b.kill()
	return transport.Result{}, errKilled
}
