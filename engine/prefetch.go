package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc/pool"
)

// This file decides which reads of a run are fetched together, so that a task costs few round trips.

// readsOtherHosts reports whether a task may see the changes of other hosts. What was fetched for it along with the last
// change of its own host may be older than those.
func (r *run) readsOtherHosts(hp *HostPlan) bool {
	return hp != nil && hp.Condition != "" && len(r.b.hosts) > 1 && hp.whatItReads.SeesOtherHosts()
}

// strict tasks judge by more than their own host, so reads from before a change anywhere do not count.
func (n *node) strict() bool {
	return n.spec.Scope == module.PerCluster || n.block != nil || n.isDelegated()
}

// prefetchReads fetches what the task is about to read, together with what later tasks will, up to the next change. Failed
// reads are not reported here: whoever makes them finds out.
func (t *target) prefetchReads(ctx context.Context, c *call) {
	if t.n.whole() {
		var probes map[string][]command
		if !t.n.runsItemsInParallel() { // the changes of other items would void what is fetched ahead
			probes = t.e.probesOf(t.b, t.n, c, t.hosts, false)
		}
		work := pool.New().WithMaxGoroutines(max(len(t.hosts), 1))
		for _, h := range t.hosts {
			k, err := t.e.links.of(t.b.rb.Site, h.Name)
			if err != nil {
				continue
			}
			work.Go(func() {
				k.freshen(true)
				_ = k.ahead(ctx, probes[h.Name])
			})
		}
		work.Wait()
		return
	}
	k, err := t.e.links.of(t.b.rb.Site, t.hosts[0].Name)
	if err != nil {
		return
	}
	k.freshen(t.n.strict())
	if k.isWarm(t.n.index, t.n.strict()) {
		return
	}
	probes, upTo := t.run.upcoming(t.n.index, t.hosts[0].Name, t.n.block)
	if k.ahead(ctx, probes) == nil {
		k.warmed(upTo)
	}
}

// upcoming lists the reads of a host from a task on, up to and with the next task that is expected to change it: what
// stands behind that one would have to be read again.
func (r *run) upcoming(from int, host string, block *Rolling) (probes []command, upTo int) {
	view := r.results.view()
	upTo = from - 1
	withFacts := false
	for i := from; i < len(r.b.nodes); i++ {
		m := r.b.nodes[i]
		if m.block != block || m.whole() {
			break
		}
		if i > from && r.readsOtherHosts(r.approved.of(m.task.Path, host, "")) {
			break
		}
		if m.task.NeedsFacts && m.left == "" && !withFacts {
			probes = append(probes, r.e.cfg.Facts.Probes...)
			withFacts = true
		}
		probes = append(probes, r.e.hostProbes(r.b, m, host, view, false)...)
		upTo = i
		if r.expectsChange(m, host) {
			break
		}
	}
	return probes, upTo
}

func (r *run) expectsChange(n *node, host string) bool {
	if n.left != "" {
		return false
	}
	items, fixed := n.fixedItems()
	if !fixed {
		return true
	}
	for _, item := range items {
		key := cmp.Or(item, &Item{}).Key
		if hp := r.approved.of(n.task.Path, host, key); hp != nil && (len(hp.Changes) > 0 || hp.Deferred != "") {
			return true
		}
	}
	return false
}

// followUp sends the proof of a host's last change, and what the next tasks read, along with the change itself.
func (a *attempt) followUp(changes []module.Change) {
	if a.n.whole() || a.n.isDelegated() {
		return
	}
	if a.n.spec.PinsPackages { // its first write only prepares the installation, which discards the answers
		return
	}
	host := a.writable.Host().Name
	k, err := a.r.e.links.of(a.r.b.rb.Site, host)
	if err != nil {
		return
	}
	probes, upTo := a.r.upcoming(a.n.index+1, host, a.n.block)
	if slices.ContainsFunc(changes, isVerifiable) {
		probes = slices.Concat(a.r.e.probesOf(a.r.b, a.n, a.call, a.writable.hosts, false)[host], probes)
	}
	k.follow(probes, upTo)
}
