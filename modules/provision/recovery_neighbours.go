package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// twin is a guest of another cluster of the site.
type twin struct {
	guestconf.Identity
	cluster string
	running bool
	// active says that it runs, may run, or starts by itself.
	active bool
}

func (t twin) String() string { return fmt.Sprintf("%s of cluster %s", t.Identity, t.cluster) }

// neighbour is another cluster of the site. err is why it cannot tell which guests are its own.
type neighbour struct {
	name   string
	guests []twin
	err    error
}

type neighbours []neighbour

// askNeighbours reads the site's other clusters, except some. A rehearsal has no copy of them.
func askNeighbours(ctx context.Context, t module.Target, except []string) neighbours {
	if t.Situation().Rehearsal {
		return nil
	}
	others := lists.Filter(t.Site().Clusters, func(c *inventory.Cluster) bool {
		return c.Name != t.Cluster().Name && !slices.Contains(except, c.Name)
	})
	mapper := iter.Mapper[*inventory.Cluster, neighbour]{MaxGoroutines: readers}
	return mapper.Map(others, func(c **inventory.Cluster) neighbour {
		n, _ := module.Remember(t, "neighbour "+(*c).Name, module.UntilWrite, func() (neighbour, error) {
			found, err := readTwins(ctx, t, *c)
			return neighbour{(*c).Name, found, err}, nil
		})
		return n
	})
}

func readTwins(ctx context.Context, t module.Target, c *inventory.Cluster) (all []twin, err error) {
	w, err := members.Ask(ctx, c.Nodes, func(ctx context.Context, node string) (*guests, error) {
		w, err := readGuestsFrom(ctx, t, node, nil)
		switch {
		case err != nil:
			return nil, err
		case w.Members.Cluster == nil && len(c.Nodes) > 1:
			return nil, errors.New(node + " is not in a cluster")
		case w.blank(): // it may have been lost too
			return nil, errors.New(node + " is newly installed")
		}
		return w, nil
	})
	if err != nil {
		return nil, err
	}
	power := w.ask(ctx, t, w.Names())
	for _, g := range w.Guests {
		running := power.running[g.ID]
		conf := guestconf.Parse(g.Kind, w.texts[g.ID])
		if mark, _ := restoreMarkOf(conf, g.ID); mark.recovery && !running { // a copy that asks before it starts
			continue
		}
		node := power.nodes[g.Node]
		unknown := node == nil || node.Err != nil
		active := running || unknown || startsByItself(g)
		all = append(all, twin{conf.Identity(g.ID), c.Name, running, active && !g.Template})
	}
	return all, nil
}

// blank reports whether a cluster has no guests, and no storage for backups but the installer's.
func (w *guests) blank() bool {
	sources, _ := backupSources(w.Storages, nil, w.Names(), w.Names())
	attached := slices.ContainsFunc(sources, func(s backupSource) bool { return s.storage != "local" })
	return len(w.Guests) == 0 && !attached
}

func startsByItself(g guest.Guest) bool { return g.OnBoot || g.Managed.State == "started" }

// twinOf finds a guest on the other clusters, under any ID. An active one comes first.
func (all neighbours) twinOf(who guestconf.Identity) (best twin, found bool) {
	for _, n := range all {
		for _, t := range n.guests {
			better := !best.active || t.running
			if better && t.Same(who) {
				best, found = t, true
			}
		}
	}
	return best, found
}

func (all neighbours) silent() neighbours {
	return lists.Filter(all, func(n neighbour) bool { return n.err != nil })
}

// runsElsewhere refuses the restore of a guest that runs on another cluster, unless its MAC address is reused.
func (p *planning) runsElsewhere(who guestconf.Identity) error {
	t, _ := askNeighbours(p.ctx, p.t, nil).twinOf(who)
	if !t.running || who.HasMAC(p.restore.reused) {
		return nil
	}
	refusal := p.refuse(fmt.Sprintf("the backup belongs to %s, which is running", t), "an original guest that is powered off",
		"shut down the original guest")
	if len(who.MACs) > 0 {
		module.Offer(refusal, permit.List("reused_addresses", who.MACs[0]).Then(", if the two guests cannot reach each other"))
	}
	return refusal
}

// vouched reports whether the site or a person says that this cluster has a guest with an ID.
func (r *recovery) vouched(id int) bool {
	if r.wanted(id) || r.namedBackup(id) != "" || r.pools[id] != "" {
		return true
	}
	own := r.t.Cluster().Name
	return slices.ContainsFunc(r.t.Site().Hosts, func(h inventory.Host) bool {
		if h.Guest != nil && h.Guest.ID == id && h.Guest.Cluster == own {
			return true
		}
		return h.Node != nil && h.Cluster == own && slices.Contains(h.Node.Guests, id)
	})
}
