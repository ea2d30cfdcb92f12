package resilience

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// weakness is why the cluster does not survive the loss of any one of some parts.
type weakness struct{ parts, reasons, fixes []string }

func (w *weakness) add(reason, fix string) {
	w.reasons = append(w.reasons, reason)
	w.fixes = lists.AppendNew(w.fixes, fix)
}

func (w weakness) String() string {
	parts := strings.Join(w.parts, " or ")
	if len(w.parts) > 2 {
		parts = "any one of " + humanize.Few(w.parts, 6)
	}
	return fmt.Sprintf("the cluster would not survive the loss of %s: %s. To fix this, %s (see %s)",
		parts, strings.Join(w.reasons, "; "), strings.Join(w.fixes, "; "), Guide)
}

func (l *Layout) warnings() (texts []string) {
	for _, g := range l.cluster.Site.Guests {
		if l.qdevice != "" && l.cluster.Roles.Has(g.ID, infra.QDevice) {
			texts = append(texts, fmt.Sprintf("the QDevice %s is %s, a guest of this cluster: if %s fails, the QDevice's vote is lost too; %s",
				l.qdevice, g, g.Node, moveQDevice))
		}
	}
	if l.expectsFailures() {
		weaknesses, doubts := l.weaknesses()
		texts = append(texts, lists.Map(weaknesses, weakness.String)...)
		for _, d := range doubts {
			texts = append(texts, "cannot check which failures the cluster would survive: "+d.Why+". After the run, see pxrun status --failures")
		}
	}
	return texts
}

// weaknesses judges the loss of each node and location. Parts with the same problem share a weakness.
func (l *Layout) weaknesses() (all []weakness, doubts []failure.Doubt) {
	add := func(part string, w weakness) {
		i := slices.IndexFunc(all, func(other weakness) bool {
			return slices.Equal(other.reasons, w.reasons) && slices.Equal(other.fixes, w.fixes)
		})
		if i >= 0 {
			all[i].parts = append(all[i].parts, part)
		} else if len(w.reasons) > 0 {
			w.parts = []string{part}
			all = append(all, w)
		}
	}
	// The HA tasks warn of the guests that cannot leave their node, and also know the replication jobs of later tasks.
	tied := map[int]bool{}
	for _, node := range l.nodes() {
		o := l.cluster.Without(failure.Loss{Nodes: []string{node}})
		for _, g := range o.Down {
			tied[g.ID] = tied[g.ID] || g.LacksPart() || g.Cause == failure.NoTarget
		}
		doubts = lists.AppendNew(doubts, o.Unknown...)
		add(node, l.judge(o, nodeFixes, tied))
	}
	for _, name := range slices.Sorted(maps.Keys(l.cluster.Locations)) {
		o := l.cluster.Without(failure.Loss{Nodes: l.cluster.Locations[name]})
		doubts = lists.AppendNew(doubts, o.Unknown...)
		add(name, l.judge(o, l.locationFixes(), tied))
	}
	return all, doubts
}

func (l *Layout) judge(o failure.Outcome, fix cephFixes, tied map[int]bool) (w weakness) {
	if !o.Quorum {
		w.add(shortfall(o.Votes, l.cluster.Ballot.Expected(), "votes"), l.votesFix())
	}
	if !o.Monitors.Holds() {
		w.add(shortfall(o.Monitors, l.ceph.Monitors, "Ceph monitors"), fix.monitors)
	}
	for _, pool := range l.ceph.Map.Pools {
		if copies := o.Copies[pool.Name]; !copies.Holds() && !strings.HasPrefix(pool.Name, ".") {
			w.add(shortfall(copies, pool.Size, "copies of pool "+pool.Name), fix.copies)
		}
	}
	if len(w.reasons) > 0 {
		return w // the fate of the guests follows from these
	}
	atRisk := lists.Filter(o.Restarted, func(g failure.Guest) bool { return g.Cause != "" })
	stranded := lists.Filter(slices.Concat(o.Down, o.Hung, atRisk), func(g failure.Guest) bool {
		resource, _ := l.cluster.Site.HA.Resource(g.SID)
		return resource.State == "started" && !tied[g.ID]
	})
	for len(stranded) > 0 {
		first := stranded[0]
		alike := func(g failure.Guest) bool { return g.Why == first.Why }
		sids := lists.Map(lists.Filter(stranded, alike), func(g failure.Guest) string { return g.SID })
		w.add(fmt.Sprintf("HA may not keep %s running (%s)", humanize.Few(sids, 5), first.Why), guestFix(first.Cause))
		stranded = slices.DeleteFunc(stranded, alike)
	}
	return w
}

func shortfall(c failure.Count, total int, what string) string {
	return fmt.Sprintf("%d of %d %s left, %d needed", c.Left, total, what, c.Needed)
}
