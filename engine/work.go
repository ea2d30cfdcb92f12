package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/pool"
)

// hostWork is what a rolling block has to do on a host.
type hostWork struct {
	changes  []module.Planned // of the tasks for which the others make way
	unknown  string           // why some cannot be told yet
	idle     string           // why there are none; "" if there are, or may be
	idleCode string           // the code of idle, if it has one
	// cleanUp says that the host is idle and something is left on it that the last tasks of the block clear up.
	cleanUp bool
	// unfinished are the hooks and checks that an earlier run has left undone on an idle host. They make cleanUp true.
	// inService says that nothing else is left to do there.
	unfinished []*node
	inService  bool
	// results are those that the tasks of the block have on an idle host.
	results map[*node]HostResult
	// wishes are what the tasks of the block would do on an idle host, as far as that could be planned.
	wishes []wish
	// stale is set if the work begins with a task for which the approved plan has nothing to do.
	stale error
}

// wish is what one task of a block would do.
type wish struct {
	n       *node
	changes []module.Change
}

// parts are the tasks of a block by what they are for.
type parts struct {
	work  []*node // what the block is about
	after []*node // serving tasks behind all of those: they clear up
	tail  int     // the first step behind the last one that holds work
}

// partsOf takes a block apart. Without serving tasks, or without others, no host is idle: there is nothing to weigh.
func (b *book) partsOf(block *Rolling) (parts, bool) {
	var p parts
	serving := false
	for i, s := range block.Steps {
		all := b.under(s)
		work := slices.DeleteFunc(slices.Clone(all), func(n *node) bool { return n.yields() || n.left != "" })
		serving = serving || slices.ContainsFunc(all, func(n *node) bool { return n.spec.Serves })
		p.work = append(p.work, work...)
		if len(work) > 0 {
			p.tail = i + 1
		}
	}
	for _, s := range block.Steps[p.tail:] {
		p.after = append(p.after, b.under(s)...)
	}
	return p, serving && len(p.work) > 0
}

// under are the tasks of a step.
func (b *book) under(s Step) []*node {
	switch s := s.(type) {
	case *Task:
		return []*node{b.byTask[s]}
	case *Parallel:
		var all []*node
		for _, child := range s.Steps {
			all = append(all, b.under(child)...)
		}
		return all
	}
	return nil
}

// owesBetween reports whether a task stands between hosts, and is due for a host whose turn was cut off.
func (b *book) owesBetween(terms event.Terms, n *node, host string) bool {
	return terms.Of(n.block.Name, host).Open &&
		slices.ContainsFunc(n.block.Between, func(s Step) bool { return slices.Contains(b.under(s), n) })
}

// roller is the task of a block that knows its course; nil if none does.
func (b *book) roller(block *Rolling) (*node, module.Roller) {
	for _, n := range b.nodes {
		if r, ok := n.task.Module.(module.Roller); ok && n.block == block && n.left == "" {
			return n, r
		}
	}
	return nil, nil
}

// due reports whether a serving task has something to do that does not rest on what the block would do first.
func due(changes []module.Change) bool {
	return slices.ContainsFunc(changes, func(c module.Change) bool { return c.Predicted == "" && !c.Imperative })
}

// needsCleanUp reports whether a task that returns an idle host to service has work to do, or cannot tell. A host that
// does not answer is left to the checks of the block, since it may be allowed to be offline.
func (h *HostPlan) needsCleanUp() bool {
	silent := h.Unreachable && len(h.Away)+len(h.Refused) == 0
	return due(h.Changes) || (h.Error != "" && !silent)
}

// withoutQuestions omits the changes that only ask a person something.
func withoutQuestions(changes []module.Change) []module.Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c module.Change) bool { return c.Asks })
}

// add counts what one task would do on the host.
func (w *hostWork) add(n *node, h HostPlan) {
	if h.handled && (h.replaysFailure || n.spec.Purpose == module.Check || isRead(h.footprint)) {
		return
	}
	if h.guessed {
		w.unknown = fmt.Sprintf("%s: it runs %s", n.task.Name, h.Condition)
		return
	}
	for _, c := range withoutQuestions(h.Changes) {
		w.changes = append(w.changes, asPlanned(n.task.Module, c))
	}
	switch {
	case h.Deferred != "":
		w.unknown = fmt.Sprintf("%s: %s", n.task.Name, h.Deferred)
	case h.Error != "":
		w.unknown = fmt.Sprintf("task %q could not be planned", n.task.Name)
	}
}

// doneBefore is why a host is left alone whose turn an earlier process of the run has completed.
const doneBefore = prose.DoneBefore

// finishedBefore reports whether an earlier process of the run has completed a host's turn, and no task has failed in it.
func (e *Engine) finishedBefore(b *book, block *Rolling, host string) bool {
	if e.cfg.Past == nil {
		return false
	}
	own := e.cfg.Past.Terms.Of(block.Name, host)
	return own.Started && !own.Open && !b.past.hasRepairedFailure(block, host) && !b.past.blockUsesRegeneratedOutput(block)
}

// settle decides whether the host is idle. Bare commands are always due, so on a finished host they do not count.
func (w *hostWork) settle(finished bool) {
	bare := !slices.ContainsFunc(w.changes, func(c module.Planned) bool { return isVerifiable(c.Change) })
	if finished && bare && len(w.changes) > 0 {
		*w = hostWork{idle: doneBefore, idleCode: reasons.DoneBefore}
		return
	}
	if len(w.changes) > 0 || w.unknown != "" {
		return
	}
	w.idle = "nothing to do"
}

// works finds out anew, from the hosts, what a block has to do on some of them.
func (r *run) works(ctx context.Context, block *Rolling, hosts []string) map[string]*hostWork {
	all := make(map[string]*hostWork, len(hosts))
	p, weighs := r.b.partsOf(block)
	var mu sync.Mutex
	work := pool.New().WithMaxGoroutines(r.e.cfg.Parallelism)
	for _, host := range hosts {
		work.Go(func() {
			w := &hostWork{}
			if finished := r.e.finishedBefore(r.b, block, host); weighs || (finished && len(p.work) > 0) {
				w = r.work1(module.WithOnlyWork(ctx), p, host, finished)
			}
			mu.Lock()
			defer mu.Unlock()
			all[host] = w
		})
	}
	work.Wait()
	return all
}

// work1 plans the tasks of a block for one host, as if nothing of it were going to be done.
func (r *run) work1(ctx context.Context, p parts, host string, finished bool) *hostWork {
	scratch := r.e.newScratchPlanner(r.b, r.results.view())
	scratch.fresh.copyFrom(&r.fresh)
	w := &hostWork{results: map[*node]HostResult{}}
	plan := func(n *node) []HostPlan {
		plans := scratch.planAlone(ctx, n, host, w.changes)
		if result, _ := n.joinPredictions(plans); len(plans) > 0 && !result.Forecast {
			w.results[n] = result
		}
		if changes, ok := allOf(plans); ok {
			w.wishes = append(w.wishes, wish{n, changes})
		}
		return plans
	}
	for _, n := range p.work {
		if n.once() && !r.isCandidateForRunOnce(n, host) {
			continue
		}
		for _, h := range plan(n) {
			if was := r.approved.of(n.task.Path, host, h.Item); was != nil && was.Error == "" && len(was.Changes)+len(w.changes) == 0 && w.unknown == "" {
				w.stale = was.refuse(withoutQuestions(h.Changes))
			}
			w.add(n, h)
		}
	}
	if problems := scratch.problems; problems.HasErrors() {
		w.unknown = problems.Error()
	}
	w.settle(finished && !r.b.past.isReopened(p.work[0].block, host))
	if w.idle == "" {
		return w
	}
	for _, n := range p.after {
		for _, h := range plan(n) {
			w.cleanUp = w.cleanUp || (n.spec.Serves && h.needsCleanUp())
		}
	}
	w.unfinished = r.e.unfinishedTasks(r.b, p, host, func() bool { return w.cleanUp })
	w.inService = !w.cleanUp
	w.cleanUp = w.cleanUp || len(w.unfinished) > 0
	return w
}

// newScratchPlanner makes a planner that only finds out whether there is something to do.
func (e *Engine) newScratchPlanner(b *book, results map[string]TaskResult) *planner {
	p := e.newPlanner(b, &Plan{}, results)
	p.weighs = true
	return p
}

// planAlone plans a task of a rolling block for one host. It gives nothing if that is not a host of the task.
func (p *planner) planAlone(ctx context.Context, n *node, host string, planned []module.Planned) []HostPlan {
	hosts, unknown, _ := p.e.selectHosts(p.b, n, Scope{Results: p.results.view()})
	if unknown != nil {
		return []HostPlan{{Host: host, Deferred: unknown.Reason}}
	}
	if !slices.Contains(hosts, host) {
		p.results.put(n.task, nil)
		return nil
	}
	on := []inventory.Host{*n.actsOn(p.b, host)} // readBook has seen to it that there is one
	plans := p.planHost(ctx, n, &subject{name: host, machines: on, earlierChanges: slices.Clip(planned)})
	p.putResults(n, []string{host}, plans)
	p.noteBlockFailures(n, []string{host}, plans)
	return plans
}

// allOf are the changes of plans, if all could be made.
func allOf(plans []HostPlan) (changes []module.Change, ok bool) {
	for _, h := range plans {
		if h.looked {
			changes = append(changes, h.spared...)
			continue
		}
		if h.Error != "" || h.isUnpredictable() || h.Skipped != "" {
			return nil, false
		}
		changes = append(changes, h.Changes...)
	}
	return changes, len(plans) > 0
}

// works returns the works of a block as a plan has them.
func (p *planner) works(block *Rolling, hosts []string) map[string]*hostWork {
	all := make(map[string]*hostWork, len(hosts))
	for _, h := range hosts {
		all[h] = &hostWork{}
	}
	parts, weighs := p.b.partsOf(block)
	byStep := map[string]*node{}
	for _, n := range parts.work {
		byStep[n.task.Path] = n
	}
	for _, t := range p.plan.Tasks {
		n := byStep[t.Step]
		if n == nil {
			continue
		}
		if t.Deferred != "" {
			for _, w := range all {
				w.unknown = t.Deferred
			}
		}
		for _, h := range t.Hosts {
			if w := all[h.Host]; w != nil {
				w.add(n, h)
			}
		}
	}
	for host, w := range all {
		if finished := p.e.finishedBefore(p.b, block, host); weighs || (finished && len(parts.work) > 0) {
			w.settle(finished && !p.b.past.isReopened(block, host))
		} else {
			*w = hostWork{}
		}
	}
	for _, t := range p.plan.Tasks {
		for i, h := range t.Hosts {
			if w := all[h.Host]; byStep[t.Step] != nil && w != nil && w.idleCode == reasons.DoneBefore {
				p.b.past.listAsFinished(byStep[t.Step], h)
				t.Hosts[i] = HostPlan{Host: h.Host, Item: h.Item, Skipped: doneBefore, Code: reasons.DoneBefore}
			}
		}
	}
	return all
}

// idleHosts selects the hosts on which the block has nothing to do.
func idleHosts(works map[string]*hostWork) map[string]*hostWork {
	idle := map[string]*hostWork{}
	for host := range idleOf(works) {
		idle[host] = works[host]
	}
	return idle
}

// idleOf are the idle hosts with the reason.
func idleOf(works map[string]*hostWork) map[string]string {
	idle := map[string]string{}
	for host, w := range works {
		if w.idle != "" && !w.cleanUp {
			idle[host] = w.idle
		}
	}
	return idle
}

// skipped closes the records of those tasks of a block that are left out on a host.
func (r *run) skipped(block *Rolling, host string, which func(*node) bool) {
	for _, rec := range r.recordsOf(block) {
		if !which(rec.n) {
			continue
		}
		rec.begin(r.e.cfg.Clock.Now())
		rec.put(host, &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}})
	}
}

// putResults gives every task of a block a result on an idle host: the one in known, the one that it had before a
// resume, or "skipped".
func (r *run) putResults(block *Rolling, host string, known map[*node]HostResult) {
	for _, rec := range r.recordsOf(block) {
		n := rec.n
		result, ok := known[n]
		if !ok {
			result = r.b.past.resultOf(n, host)
		}
		if n.includes(host) {
			r.results.put(n.task, map[string]HostResult{host: result})
		} else {
			r.results.put(n.task, nil)
		}
	}
}

// putPastResults lets any_changed and any_failed count the hosts that were worked on before a resume, whichever host
// the resume begins with. A host's own tasks replace these results before they use them.
func (r *run) putPastResults(block *Rolling, hosts []string) {
	if r.b.past == nil {
		return
	}
	for _, rec := range r.recordsOf(block) {
		results := map[string]HostResult{}
		for _, host := range hosts {
			if result, ok := r.b.past.changeOrFailureOf(rec.n, host); ok && !rec.n.once() {
				results[host] = result
			}
		}
		if len(results) > 0 {
			r.results.put(rec.n.task, results)
		}
	}
}

// completeResults gives a task of a block that is over a result on the hosts that never got to it.
func (r *run) completeResults(n *node, hosts []string) {
	has := r.results.all()[n.task.Name].Hosts
	missing := map[string]HostResult{}
	for _, host := range hosts {
		if _, ran := has[host]; !ran && n.includes(host) {
			missing[host] = HostResult{Status: event.NotRun}
		}
	}
	r.results.put(n.task, missing)
}
