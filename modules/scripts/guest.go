package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lua"
)

// scriptGuest is a guest in the hands of a script.
type scriptGuest struct {
	c  *cluster
	id int
	// withoutScript says that a module uses the operations, so that nobody could pass their options.
	withoutScript bool

	mu     sync.Mutex
	fields map[string]lua.Value // replaced, never modified
}

// Guest gives methods to one of the results of Guests.
func (c *cluster) Guest(fields map[string]lua.Value) lua.Guest {
	return &scriptGuest{c: c, id: fields["id"].(int), fields: fields}
}

func (g *scriptGuest) Fields() map[string]lua.Value {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.fields
}

func (g *scriptGuest) node() string { return g.Fields()["node"].(string) }

func (g *scriptGuest) Host() lua.Host {
	node := g.node()
	return lists.First(g.c.hosts, func(h lua.Host) bool { return h.Name() == node })
}

// locate reads the guest from the node that has it: one round trip if it has not moved. If its last node does not answer, the others
// are asked where it is.
func (g *scriptGuest) locate(ctx context.Context) (guest.Detail, error) {
	failed := map[string]error{}
	ask := func(node string) (d guest.Detail, err error) {
		if err := failed[node]; err != nil {
			return d, err
		}
		conn, err := g.c.connect(ctx, node)
		if err == nil {
			d, err = guest.ReadDetail(ctx, node, conn, g.id)
		}
		failed[node] = err
		return d, err
	}
	d, err := ask(g.node())
	for _, node := range g.c.wanted.Nodes {
		if err != nil && !errors.Is(err, guest.ErrNoGuest) {
			d, err = ask(node)
		}
	}
	if err == nil && d.Status == "" {
		if d, err = ask(d.Node); err == nil && d.Status == "" {
			err = errors.New("the guest is migrating between nodes")
		}
	}
	if err != nil {
		return d, fmt.Errorf("cannot read guest %d: %w", g.id, err)
	}
	return d, nil
}

// read is locate as the script sees it: with --check, after the changes that were only planned.
func (g *scriptGuest) read(ctx context.Context) (guest.Detail, error) {
	d, err := g.locate(ctx)
	if err == nil {
		d = g.c.preview.apply(d)
		g.remember(d)
	}
	return d, err
}

func (g *scriptGuest) remember(d guest.Detail) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.fields
	g.fields = told(d.Guest)
	g.fields["pool"] = old["pool"]
	if identity, known := old[replay.GuestIdentity]; known {
		g.fields[replay.GuestIdentity] = identity
	}
	if d.Name == "" {
		g.fields["name"] = old["name"]
	}
	if d.Running() && !slices.Contains([]lua.Value{"", "unknown", "stopped"}, old["status"]) {
		g.fields["status"] = old["status"] // "paused" says more than the process does
	}
}

func (g *scriptGuest) Config(ctx context.Context, current bool) (map[string]string, error) {
	d, err := g.read(ctx)
	if current {
		return d.Current, err
	}
	return d.Options, err
}

func (g *scriptGuest) Snapshots(ctx context.Context) ([]lua.Value, error) {
	d, err := g.read(ctx)
	all := make([]lua.Value, len(d.History))
	for i, s := range d.History {
		description, _ := cutRunLine(s.Description)
		all[i] = map[string]lua.Value{
			"name": s.Name, "time": s.Time, "description": description, "parent": s.Parent, "memory": s.Memory, "complete": s.State == "",
		}
	}
	return all, err
}

// preview holds the effects of changes that --check has only planned, so that later calls build on them. It is nil otherwise.
type preview struct {
	mu      sync.Mutex
	effects map[int][]func(guest.Detail) guest.Detail
}

func (p *preview) add(id int, effect func(guest.Detail) guest.Detail) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.effects == nil {
		p.effects = map[int][]func(guest.Detail) guest.Detail{}
	}
	p.effects[id] = append(p.effects[id], effect)
}

func (p *preview) apply(d guest.Detail) guest.Detail {
	if p == nil {
		return d
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, effect := range p.effects[d.ID] {
		d = effect(d)
	}
	return d
}
