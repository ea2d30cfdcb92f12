package upgrade

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// homecomers are the guests that drain has moved and that come home by policy. Those that stay are told why.
func (f filling) homecomers() (home []module.Change, stay []string) {
	options := f.returnOptions()
	options.Allowance -= f.awaitedMemory()
	var returning []guest.Guest
	for _, g := range f.w.Guests {
		d, drained := f.l.Find(g.SID())
		mustReturn := f.isCrowded(g, returning) || f.failsBack(g) || f.w.LosesBackup(g.ID, f.node, g.Node)
		isWanted := mustReturn || f.l.Home != string(rolling.ReturnNever) && f.l.Home != ""
		if !drained || !d.MovesWithoutHA() || !isWanted {
			continue
		}
		runs, known := f.w.Runs(g)
		_, started := f.died(d)
		switch {
		case g.Node == f.node:
			continue
		case g.Node != d.To:
			stay = append(stay, fmt.Sprintf("%s was migrated to %s outside this run, and stays there", g, g.Node))
			continue
		case !started && (!known || !runs):
			stay = append(stay, fmt.Sprintf("%s is no longer running on %s, so it stays there", g, g.Node))
			continue
		case !mustReturn && f.l.Home == string(rolling.ReturnBalanced) && !f.improvesBalance(g, returning):
			continue
		}
		afterBackup := g // bringHome waits for it
		if g.Lock == "backup" {
			afterBackup.Lock = ""
		}
		if m := guest.CanMove(f.w.Site, afterBackup, f.node, options); !m.Can() {
			stay = append(stay, fmt.Sprintf("%s stays on %s: %s", g, g.Node, m.Reasons[0]))
			continue
		}
		options.Promised += g.Memory
		returning = append(returning, g)
	}
	return f.planReturns(returning), stay
}

// improvesBalance reports whether a guest's present node is fuller than its original node would be with it, after the returns
// that precede it. The plan's simulation decides the same way.
func (f filling) improvesBalance(g guest.Guest, returning []guest.Guest) bool {
	there := f.w.Committed(g.Node)
	home := f.w.Committed(f.node) + f.awaitedMemory() + g.Memory
	for _, other := range returning {
		home += other.Memory
	}
	for _, other := range append(lists.Filter(f.w.Guests, f.returnsByHA), returning...) {
		if other.Node == g.Node {
			there -= other.Memory
		}
	}
	from, to := f.w.Nodes[g.Node], f.w.Nodes[f.node]
	return from != nil && to != nil && float64(there)/float64(from.Memory) > float64(home)/float64(to.Memory)
}

func (f filling) returnOptions() guest.Options {
	return guest.Options{LocalDisks: true, Restart: true, Returning: true, Allowance: f.l.Load.Allowance(f.w.Nodes[f.node])}
}

// awaitedMemory is that of the guests that are yet to start on the node, or to be returned by the HA manager.
func (f filling) awaitedMemory() (sum int64) {
	for _, d := range f.l.Guests {
		g, _ := f.guest(d.SID)
		runs, _ := f.w.Runs(g)
		starts := g.Node == f.node && !runs && !f.staysStopped(d.SID)
		if starts || f.returnsByHA(g) {
			sum += g.Memory
		}
	}
	return sum
}
