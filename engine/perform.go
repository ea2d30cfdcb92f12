package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// task performs a task, on the hosts of a rolling block if only is given. It reports whether the run may go on.
func (r *run) task(ctx context.Context, n *node, only []string) bool {
	rec := r.records[n.index]
	hosts, skip, err := r.prepare(n)
	rec.begin(r.e.cfg.Clock.Now())
	if rec.announce() {
		r.e.tell(ctx, n.task.Path, "", event.StepStarted{
			Index: r.b.before + n.index + 1, Module: n.spec.Name, Hosts: hosts, Remaining: r.estimateFromTask(n),
			Reserved: n.task.LoopItem != nil,
		})
	}
	if only != nil {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return !slices.Contains(only, h) })
	}
	var ended map[string]*outcome
	switch {
	case err != nil:
		rec.because(err.Error())
		if n.keepsGoing() {
			r.b.recordSetback(n, Scope{}, event.Failed, oneLineReason(nil, err.Error()))
		}
		ended = r.everywhere(hosts, &outcome{status: event.Failed, err: err})
		if len(hosts) == 0 {
			r.e.tell(ctx, n.task.Path, "", event.HostDone{Status: event.Failed, Error: err.Error()})
		}
	case skip != "":
		rec.skip(skip)
		ended = r.everywhere(hosts, &outcome{status: event.Skipped})
	default:
		ended = r.work(ctx, n, hosts)
	}
	goesOn := r.conclude(ctx, n, ended, err, only != nil)
	if goesOn && n.task.Point != nil && len(only) == 1 {
		if !r.hasLeftHook(n, only[0]) {
			r.undos.recordHookTask(ctx, n, only[0])
		}
	}
	return goesOn
}

// prepare finds the hosts of a task, or why it does not run.
func (r *run) prepare(n *node) (hosts []string, skip string, err error) {
	hosts, unknown, problems := r.e.hostsOf(r.b, n, Scope{Results: r.results.view()})
	switch {
	case n.left != "":
		return hosts, n.left, nil
	case problems.HasErrors() && r.skipsEverywhere(n):
		return nil, noHosts, nil
	case problems.HasErrors():
		return nil, "", problems
	case unknown != nil:
		return nil, "", fmt.Errorf("cannot determine the task's hosts: %s", unknown.Reason)
	case len(hosts) == 0:
		return hosts, noHosts, nil
	}
	if items, fixed := n.fixedItems(); fixed && len(items) == 0 {
		return hosts, noItems, nil
	}
	return hosts, "", nil
}

func (r *run) everywhere(hosts []string, o *outcome) map[string]*outcome {
	ended := make(map[string]*outcome, len(hosts))
	for _, h := range hosts {
		one := *o
		one.result = HostResult{Status: o.status, Failed: isFailure(o.status)}
		ended[h] = &one
	}
	return ended
}

// work performs a task on its hosts, at once where the module allows it.
func (r *run) work(ctx context.Context, n *node, hosts []string) map[string]*outcome {
	ended := make(map[string]*outcome, len(hosts))
	var going []string
	for _, h := range hosts {
		if o := r.outBefore(n, h); o != nil {
			ended[h] = o
		} else {
			going = append(going, h)
		}
	}
	if len(hosts) == 0 || len(going) == 0 {
		return ended
	}
	acting := going
	switch {
	case n.whole():
		o := r.host(ctx, n, hosts[0], r.b.inventory(going))
		r.records[n.index].recordOtherHostChanges(o, going)
		maps.Copy(ended, o.split(going))
	case n.once():
		acting = going[:1]
		r.performOnce(ctx, n, going, ended)
	case n.spec.InTurn:
		r.inTurn(ctx, n, hosts, ended)
	default:
		outcomes := make([]*outcome, len(going))
		atOnce := r.e.cfg.Parallelism
		if n.isDelegated() {
			atOnce = 1 // in the order of the hosts, as planned
		}
		r.crew.each(len(going), atOnce, func(i int) { outcomes[i] = r.perHost(ctx, n, going[i]) })
		for i, h := range going {
			ended[h] = outcomes[i]
		}
	}
	r.doubtOthers(n, acting, ended)
	return ended
}

// inTurn performs a task on those of its hosts that have not ended, one after another, until one fails.
func (r *run) inTurn(ctx context.Context, n *node, hosts []string, ended map[string]*outcome) {
	failed := ""
	for _, h := range hosts {
		switch {
		case ended[h] != nil:
		case failed == "":
			ended[h] = r.perHost(ctx, n, h)
			if isFailure(ended[h].status) && !n.continuesAfter(ended[h].err) && !n.handlesError(ended[h].err) {
				failed = h
			}
			if len(ended[h].done) > 0 {
				r.e.links.forgetReads(func(other string) bool { return other != h })
			}
		default:
			o := &outcome{status: event.NotRun, err: fmt.Errorf("%s failed earlier in the run", failed)}
			items, _ := n.inventoryItems(r.b.host(h))
			for _, item := range items {
				o.notDone = append(o.notDone, r.promised(n, h, item)...)
			}
			ended[h] = o
		}
	}
}

// doubtOthers forgets what was read of the hosts that a task did not work on, if it changed anything: what they share
// with its hosts, such as /etc/pve, has changed with them. A host that was worked on forgot when it was changed itself.
func (r *run) doubtOthers(n *node, subjects []string, ended map[string]*outcome) {
	worked := map[string]bool{}
	changed := false
	for _, h := range subjects {
		if o := ended[h]; o != nil && o.status != event.NotRun {
			changed = changed || len(o.done) > 0 || isFailure(o.status)
			worked[n.actsOn(r.b, h).Name] = true
		}
	}
	if changed {
		r.e.links.forgetReads(func(host string) bool { return !worked[host] })
	}
}

// outBefore is the outcome on a host that does not take part: it failed in an earlier task, or when this one was planned.
func (r *run) outBefore(n *node, host string) *outcome {
	if step, out := r.droppedAt(host); out && !r.staysForBlock(n, host, step) {
		return &outcome{status: event.NotRun, err: fmt.Errorf("the host failed earlier, in task %s", step), result: HostResult{Status: event.NotRun}}
	}
	if o := r.skipInBlock(n, host); o != nil {
		return o
	}
	hp := r.plannedFailure(n, host)
	if hp == nil || hp.replaysFailure || (n.whole() && !hp.Unreachable) {
		return nil
	}
	o := &outcome{status: hp.status(), err: safeguardError{errors.New(hp.Error)}, result: HostResult{Status: hp.status(), Failed: true, Error: hp.Error}}
	r.updateStoredFailure(n, host, nil, o)
	return o
}

func (r *run) perHost(ctx context.Context, n *node, subject string) *outcome {
	if n.isDelegated() && !n.once() { // the hosts of a rolling block may arrive together
		n.turn.Lock()
		defer n.turn.Unlock()
	}
	h := n.actsOn(r.b, subject) // readBook has seen to it that there is one
	return r.host(ctx, n, subject, []inventory.Host{*h})
}

// host performs all items of a task for one subject.
func (r *run) host(ctx context.Context, n *node, subject string, on []inventory.Host) *outcome {
	if n.itemsMayUseFacts() {
		r.gatherFacts(ctx, n, subject, nil)
	}
	items, unknown, problems := r.e.itemsOf(r.b, n, subject, r.results.view())
	switch {
	case problems.HasErrors():
		return r.failItems(n, subject, problems)
	case unknown != nil:
		return r.failItems(n, subject, fmt.Errorf("cannot evaluate the task's for_each: %s", unknown.Reason))
	}
	release, err := r.e.fork(ctx)
	if err != nil {
		o := &outcome{}
		o.end(err)
		return o
	}
	defer release()
	start := r.e.cfg.Clock.Now()
	for _, h := range on {
		if k, err := r.e.links.of(r.b.rb.Site, h.Name); err == nil {
			k.at(n.task.Path)
		}
	}
	r.records[n.index].count(1, start)
	o := assignment{r, n, subject, on}.performItems(ctx, items)
	o.took = r.e.cfg.Clock.Now().Sub(start)
	r.records[n.index].count(-1, start.Add(o.took))
	return o
}

func (r *run) gatherFacts(ctx context.Context, n *node, subject string, item *Item) {
	if n.task.NeedsFacts {
		_ = r.e.refreshFacts(ctx, r.b, subject) // told as a warning; the expression that needs them fails
		r.e.gatherOtherFacts(ctx, r.b, n, r.e.scope(r.b, n, r.b.host(subject), item, r.results.view()))
	}
}

// failItems is the outcome on a host for which the task's for_each cannot be evaluated.
func (r *run) failItems(n *node, subject string, err error) *outcome {
	if n.keepsGoing() && !n.handlesError(err) {
		r.b.recordSetback(n, Scope{Host: r.b.host(subject)}, event.Failed, oneLineReason(nil, err.Error()))
	}
	o := &outcome{}
	o.end(err)
	return o
}

// conclude tells how a task ended, makes its results known and decides whether the run goes on.
func (r *run) conclude(ctx context.Context, n *node, ended map[string]*outcome, whole error, inBlock bool) bool {
	rec := r.records[n.index]
	results := make(map[string]HostResult, len(ended))
	status := event.Skipped
	var failed []string
	r.recordBlockFailures(n, ended)
	for host, o := range ended {
		o.done = lists.Filter(o.done, func(m made) bool { return !m.waited })
		if o.status == event.Changed && n.spec.Purpose == module.Check && !rec.acted.Load() {
			o.status = event.OK
		}
		rec.put(host, o)
		if o.result.Status == "" {
			o.result.Status = o.status
		}
		results[host] = o.result
		status = worse(status, o.status)
		if o.status != event.NotRun && !r.e.continuesAfterRestart(o.status) {
			done := event.HostDone{Status: o.status, Changed: len(o.done), Duration: o.took, Handled: o.handled, Identities: o.identities()}
			done.Checksums = o.checksums()
			if o.err != nil {
				done.Error = transport.Explain(o.err)
			}
			r.e.tell(ctx, n.task.Path, host, done)
		}
		if o.handled != "" {
			continue
		}
		if isFailure(o.status) && (inBlock || !isPartial(o.err)) {
			failed = append(failed, host)
		}
		if isFailure(o.status) && !r.staysInRun(n, host, o) {
			r.drop(host, n.task.Path)
		}
	}
	r.results.put(n.task, results)
	if !inBlock {
		r.stepDone(ctx, rec)
	}
	if whole == nil && (len(failed) == 0 || len(n.handlingBlocks) > 0) { // a block applies on_failure at its end
		return true
	}
	if inBlock {
		return n.repaired // else the block decides
	}
	if n.task.OnFailure == Continue || n.keepsGoing() {
		return true
	}
	slices.Sort(failed)
	reason := fmt.Sprintf("the run ended after %s failed", n.task.Path)
	if len(failed) > 0 {
		reason += " on " + strings.Join(failed, ", ")
	}
	r.fail(worse(status, event.Unreachable), reason)
	return false
}

func (r *run) stepDone(ctx context.Context, rec *record) {
	rec.mu.Lock()
	status := event.Skipped
	for _, o := range rec.outcomes {
		status = stepStatus(status, o.status)
	}
	if len(rec.doneElsewhere) > 0 {
		status = stepStatus(status, event.Changed)
	}
	if len(rec.outcomes) == 0 && rec.reason != "" && !rec.skipped {
		status = event.Failed
	}
	took := r.e.cfg.Clock.Now().Sub(rec.start)
	if rec.n.block != nil { // other tasks run between its hosts
		took = rec.busy
	}
	rec.mu.Unlock()
	if r.e.continuesAfterRestart(status) {
		return
	}
	r.e.tell(ctx, rec.n.task.Path, "", event.StepDone{Status: status, Duration: took})
}

// performItem performs a task for one subject and item, again if it fails and the task allows it.
func (s assignment) performItem(ctx context.Context, item *Item, o *outcome) (failed error) {
	if s.n.hasBeforeOrAfterScript() {
		defer func() { s.r.undos.resolveTaskUndos(ctx, s.n, s.subject, item, endingOf(failed == nil)) }()
	}
	for try := 1; ; try++ {
		o.notDone = nil
		err := s.attemptWithRedrain(ctx, item, o)
		for s.awaitNeededHosts(ctx, err) {
			o.notDone = nil
			err = s.attemptWithRedrain(ctx, item, o)
		}
		if err == nil {
			return nil
		}
		s.r.e.tellCrash(ctx, s.n, s.subject, err)
		if len(o.notDone) == 0 {
			o.notDone = s.r.promised(s.n, s.subject, item)
		}
		if try >= s.n.task.Retry.Attempts || !retryable(err) || s.r.stopped() != nil || ctx.Err() != nil {
			return err
		}
		s.r.e.tell(ctx, s.n.task.Path, s.subject, event.Note{Text: fmt.Sprintf(
			"attempt %d of %d failed, retrying in %s: %v", try, s.n.task.Retry.Attempts, humanize.Span(s.n.task.Retry.Delay), err)})
		waiting, stop := s.r.stopper.waiting(ctx)
		slept := s.r.e.cfg.Clock.Sleep(waiting, s.n.task.Retry.Delay)
		stop()
		if slept != nil || s.r.stopped() != nil {
			return err
		}
		s.r.e.links.memory.clear()
		for _, h := range s.machines {
			if k, err := s.r.e.links.of(s.r.b.rb.Site, h.Name); err == nil {
				k.forget()
			}
		}
	}
}

// promised are the changes that the plan announced.
func (r *run) promised(n *node, subject string, item *Item) []made {
	hp := r.approved[approvedKey{n.task.Path, subject, cmp.Or(item, &Item{}).Key}]
	if hp == nil {
		return nil
	}
	return promises(hp.Changes)
}

// retryable reports whether trying again can help and cannot hurt.
func retryable(err error) bool {
	if _, lost := errors.AsType[*transport.LostError](err); lost {
		return false
	}
	if _, crashed := errors.AsType[*PanicError](err); crashed {
		return false
	}
	if _, replayed := errors.AsType[*replayedError](err); replayed {
		return false
	}
	return statusOf(err) == event.Failed || statusOf(err) == event.Unreachable
}
