package provision

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// guests is a cluster's guests and what they can use. A plan reads all of them once, and shares that between its tasks.
// While it is applied, a task reads only its own guest and the source of its clone.
type guests struct {
	*guest.Site
	texts map[int]string // the configs
	// nodes are the cluster's nodes, with those that earlier tasks add. coming is why that is a forecast.
	nodes  []string
	coming string
}

// guestProbes lists the reads that all guests of a plan share. One task names them for the hundreds that may follow.
func guestProbes(t module.Target) []module.Probe {
	if t.Cluster() == nil || len(t.Cluster().Nodes) == 0 || t.Performing() {
		return nil
	}
	listed := "guest probes " + t.Cluster().Name
	if module.Noted(t, listed) {
		return nil
	}
	module.Note(t, listed)
	probes := []module.Probe{{Host: t.Cluster().Nodes[0], Command: guest.WholeProbe()}, {Host: t.Cluster().Nodes[0], Command: applied.Probe()}}
	return append(probes, members.ProbesOn(t.Cluster().Nodes, guest.NodeProbe())...)
}

// readGuests reads some guests, or all, from the first quorate node that answers.
func readGuests(ctx context.Context, t module.Target, ids ...int) (*guests, error) {
	if t.Cluster() == nil {
		return nil, members.ErrNoCluster
	}
	return members.Ask(ctx, t.Cluster().Nodes, func(ctx context.Context, node string) (*guests, error) {
		w, err := readGuestsFrom(ctx, t, node, ids)
		if err != nil {
			return nil, err
		}
		if c := w.Members.Cluster; c == nil && len(t.Cluster().Nodes) > 1 || c != nil && c.Name != t.Cluster().Name {
			return nil, fmt.Errorf("%s is not a member of the cluster %q", node, t.Cluster().Name)
		}
		return w, nil
	})
}

func readGuestsFrom(ctx context.Context, t module.Target, node string, ids []int) (*guests, error) {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	site, texts, err := guest.ReadWhole(ctx, node, conn, ids...)
	if err != nil {
		return nil, err
	}
	if !site.Quorate {
		return nil, fmt.Errorf("%s has no quorum: its guest data is stale", node)
	}
	if why := site.Missing("configs", "members", "storages", "users", "ha resources"); why != "" {
		return nil, fmt.Errorf("%s: %s", node, why)
	}
	return &guests{Site: site, texts: texts, nodes: site.Names()}, nil
}

// lookAtGuests is readGuests for a task's plan. joins is how many nodes earlier tasks make members.
func lookAtGuests(ctx context.Context, t module.Target, gate string, joins int, ids ...int) (*guests, error) {
	if t.Cluster() == nil {
		return nil, members.ErrNoCluster
	}
	if !t.Performing() {
		ids = nil
	}
	return module.Remember(t, fmt.Sprint("guests ", t.Cluster().Name, joins, ids), module.UntilWrite, func() (*guests, error) {
		if joins == 0 {
			if w, err := readGuests(ctx, t, ids...); err == nil {
				return w, nil
			}
		}
		view, err := members.Look(ctx, t, gate) // it knows what is coming, and explains what is missing
		if err != nil {
			return nil, err
		}
		w, err := members.Ask(ctx, view.Actors, func(ctx context.Context, node string) (*guests, error) {
			return readGuestsFrom(ctx, t, node, ids)
		})
		if err != nil {
			return nil, &module.Refusal{
				Gate: gate, Saw: err.Error(), Want: "a quorate member with a readable /etc/pve", Code: reasons.UnreadGuests,
				Look: "pvecm status; ls /etc/pve/nodes", Fix: "bring offline nodes back, or try again",
			}
		}
		w.nodes, w.coming = view.Nodes, view.Coming
		if joins > 0 && w.coming == "" {
			w.coming = "an earlier task forms the cluster"
		}
		return w, nil
	})
}

// offline reports whether a node is a member that the cluster does not see.
func (w *guests) offline(node string) bool {
	return slices.Contains(w.Names(), node) && !w.Online(node)
}

// capacity is what nodes say of themselves.
type capacity struct {
	nodes map[string]*guest.Node
	// running are the guests that run on any of them, free is the memory that is neither used nor promised to those.
	running map[int]bool
	free    map[string]int64
	// promised is the configured memory of the guests that run on a node.
	promised map[string]int64
}

// ask lets nodes say what they have, all at once.
func (w *guests) ask(ctx context.Context, t module.Target, nodes []string) *capacity {
	key := "capacity " + strings.Join(nodes, " ")
	if t.Performing() {
		key += fmt.Sprint(slices.Sorted(maps.Keys(w.texts)))
	}
	c, _ := module.Remember(t, key, module.UntilWrite, func() (*capacity, error) {
		c := &capacity{nodes: map[string]*guest.Node{}, running: map[int]bool{}, free: map[string]int64{}, promised: map[string]int64{}}
		for _, n := range (iter.Mapper[string, *guest.Node]{MaxGoroutines: 64}).Map(nodes, func(name *string) *guest.Node {
			if w.offline(*name) {
				return &guest.Node{Name: *name, Err: fmt.Errorf("%s is offline", *name)}
			}
			conn, err := t.Conn(ctx, *name)
			if err != nil {
				return &guest.Node{Name: *name, Err: err}
			}
			if t.Performing() {
				return guest.ReadNodeFor(ctx, *name, conn, w.Guests)
			}
			return guest.ReadNode(ctx, *name, conn)
		}) {
			for id := range n.Running {
				g, _ := w.Guest(id)
				c.running[id] = true
				c.promised[n.Name] += g.Memory
			}
			c.nodes[n.Name], c.free[n.Name] = n, min(n.Available, n.Memory-c.promised[n.Name])
		}
		return c, nil
	})
	return c
}

// holds reports whether a node sees a file of a storage, such as "local:iso/a.iso".
func (w *guests) holds(ctx context.Context, t module.Target, node, volume string) (bool, error) {
	type listing struct {
		volumes map[string]bool
		err     error // it is remembered too: a storage that hangs is asked once
	}
	storage, name, _ := strings.Cut(volume, ":")
	content, _, _ := strings.Cut(name, "/")
	path := api.Join("/nodes", node, "storage", storage, "content")
	l, _ := module.Remember(t, "files "+path+" "+content, module.UntilWrite, func() (listing, error) {
		var files []struct{ Volid string }
		via := w.From
		if !w.Online(node) { // it has yet to join
			via = node
		}
		err := members.Query(ctx, t, via, api.Get(path, url.Values{"content": {content}}), &files)
		l := listing{map[string]bool{}, err}
		for _, f := range files {
			l.volumes[f.Volid] = true
		}
		return l, nil
	})
	if content == "import" { // a disk inside an appliance is listed as the appliance
		if archive, _, inside := strings.Cut(volume, ".ova/"); inside {
			volume = archive + ".ova"
		}
	}
	return l.volumes[volume], l.err
}

// activeTasks lists the types of the tasks that run on a node, by the guest that they are about.
func activeTasks(ctx context.Context, t module.Target, node string) (map[string][]string, error) {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	var tasks []struct {
		ID, Type string
		End      int64 `json:"endtime"`
	}
	list := api.Get(api.Join("/nodes", node, "tasks"), url.Values{"source": {"active"}, "limit": {"10000"}})
	if err := api.Do(ctx, conn, list, &tasks); err != nil {
		return nil, fmt.Errorf("%s: %w", node, err)
	}
	active := map[string][]string{}
	for _, task := range tasks {
		if task.End == 0 && !strings.HasSuffix(task.Type, "proxy") { // a console changes nothing
			active[task.ID] = append(active[task.ID], task.Type)
		}
	}
	return active, nil
}
