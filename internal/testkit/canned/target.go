package canned

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
)

// Target is a testkit.Target with the further abilities of the engine. Its task is named "web".
type Target struct {
	*testkit.Target
	cluster   *Cluster
	memory    sync.Map
	situation module.Situation
	skipped   []string
	declared  map[string]any
	gates     map[string]error
	key       transport.HostKey
	confirms  bool
	ledger    *salvage.SetbackLog
}

func newTarget(c *Cluster) *Target {
	cluster := &inventory.Cluster{Name: "lab", Nodes: c.members}
	site := &inventory.Site{Clusters: []*inventory.Cluster{cluster}}
	conns := map[string]transport.Conn{}
	for _, node := range c.members {
		host := inventory.Host{Name: node, Address: addressOf(node), Cluster: "lab", Node: &inventory.Node{Votes: 1}}
		site.Hosts = append(site.Hosts, host)
		conns[node] = conn{c, node}
	}
	return &Target{
		Target: &testkit.Target{
			TB: c.tb, Of: site.Hosts[0], All: site.Hosts, Whole: site, In: cluster, Conns: conns, Named: "web",
		},
		cluster:   c,
		situation: module.Situation{Step: "web"},
		declared:  map[string]any{},
		gates:     map[string]error{},
	}
}

// Conn fails for a silent node.
func (t *Target) Conn(ctx context.Context, host string) (transport.Conn, error) {
	t.cluster.mu.Lock()
	defer t.cluster.mu.Unlock()
	if t.cluster.silent[host] {
		return nil, fmt.Errorf("%s: no route to host", host)
	}
	return t.Target.Conn(ctx, host)
}

// WaitFor looks a few times, however long the wait is: no answer changes with time.
func (t *Target) WaitFor(ctx context.Context, c module.Condition) error {
	c.Every = c.Timeout / 2
	return t.Target.WaitFor(ctx, c)
}

// Remember implements module.Memory. Every write ends every lifetime.
func (t *Target) Remember(key string, _ module.Lifetime, read func() (any, error)) (any, error) {
	if value, known := t.memory.Load(key); known {
		return value, nil
	}
	value, err := read()
	if err == nil {
		t.memory.Store(key, value)
	}
	return value, err
}

// Situation implements module.Situated.
func (t *Target) Situation() module.Situation { return t.situation }

// Declarations implements depends.Declarer.
func (t *Target) Declarations(_ string, wanted func(any) bool) iter.Seq2[string, any] {
	tasks := maps.Clone(t.declared)
	maps.DeleteFunc(tasks, func(_ string, args any) bool { return !wanted(args) })
	return maps.All(tasks)
}

// Gates implements module.Gated.
func (t *Target) Gates() (gates []module.Gate) {
	for name, verdict := range t.gates {
		gates = append(gates, module.Gate{Name: name, Ask: func(context.Context) error { return verdict }})
	}
	return gates
}

// HostKey implements module.Replacer.
func (t *Target) HostKey(context.Context, string) (transport.HostKey, error) {
	if t.key.Fingerprint == "" {
		return t.key, errors.New("connection refused")
	}
	return t.key, nil
}

// TrustHostKey counts as the write "trust FINGERPRINT".
func (t *Target) TrustHostKey(ctx context.Context, host string, key transport.HostKey) error {
	_, err := t.Conns[host].Run(ctx, transport.Command{Argv: []string{"trust", key.Fingerprint}, Mutates: true})
	return err
}

// Confirm implements module.Replacer.
func (t *Target) Confirm(_ context.Context, _, question string) error {
	if t.confirms {
		return nil
	}
	return fmt.Errorf("rejected: %s", question)
}
