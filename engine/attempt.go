package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/pool"
)

// attempt plans the task anew for one subject and item, makes the changes one after the other, and proves that they
// hold.
func (r *run) attempt(ctx context.Context, n *node, subject string, on []inventory.Host, item *Item, o *outcome) (err error) {
	if err := r.stopped(); err != nil {
		return err
	}
	unbounded := ctx
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	defer func() { err = cause(ctx, err) }()

	block := r.blockOf(n.block, on[0].Name)
	trial := r.pendingCanaryTest(n, subject)
	if trial != nil {
		block.InTrial = true
	}
	look := r.newTarget(n, on)
	look.block = block
	act := r.newTarget(n, on)
	act.acts = true
	act.block = block
	look.output = &commandOutput{}
	act.output = look.output
	defer func() {
		if outputs := look.output.value; err != nil && outputs != nil {
			o.result.Outputs = n.encode(outputs)
		}
	}()
	if n.needsHost() {
		if err := look.connectWhenBooted(ctx, on[0]); err != nil {
			return err
		}
	}
	c, err := r.evaluate(ctx, n, subject, item)
	look.key = approvedKey{n.task.Path, subject, cmp.Or(item, &Item{}).Key}
	scope := r.e.scope(r.b, n, r.b.host(subject), item, r.results.view())
	look.resumed = r.b.past.decideResumption(n, c, scope, &r.fresh)
	if !r.b.resumesByJournal() {
		look.resumed = r.e.resumeInScript(ctx, r.b, n, c)
	}
	if refusal := r.checkResumedCall(ctx, n, c, scope, look.resumed); refusal != nil {
		return refusal
	}
	act.identity = r.recordPerformedCall(o, look, c, item)
	if f := look.resumed.replayedFailure; f != nil {
		o.result.Outputs = f.outputs()
		return f
	}
	if look.resumed.skipped {
		o.result = look.resumed.result
		if o.result.Status != event.Skipped {
			o.status = event.OK // this process changes nothing
		}
		r.recordCompletion(ctx, n, c, on[0].Name)
		return nil
	}
	if err != nil || c.skip != "" {
		return cmp.Or(err, look.resumed.refusal)
	}
	act.asked = c
	hp := r.approval(n, subject, c.item)
	if r.readsOtherHosts(hp) {
		r.e.links.forgetReads(func(host string) bool { return host == on[0].Name })
	}
	r.warm(ctx, n, c, on)
	changes, err := n.planPastHook(ctx, look, c)
	if err == nil && len(changes) > 0 {
		err = look.recheckClosedGates(ctx, c)
	}
	if err == nil && len(changes) > 0 && (len(n.task.Checks) > 0 || look.gateRole(c)&sitegate.Leaves != 0) {
		if err := look.checkGates(ctx, c); err != nil {
			return err
		}
		if err := n.pass(ctx, look, c, changes); err != nil {
			return err
		}
		changes, err = n.planPastHook(ctx, look, c) // the checks may have been waited for
	}
	if err != nil {
		return err
	}
	before, after, err := n.enclose(ctx, look, c, changes, r.owes(n))
	if err != nil {
		return err
	}
	if len(before) > 0 {
		changes = slices.Concat(before, changes)
	}
	if err := cmp.Or(n.rejectUnapproved(hp, changes), n.rejectChangedValues(hp, c.args, changes)); err != nil {
		o.notDone = promises(changes)
		return hp.addVolatileAdvice(err)
	}
	if err := r.checkIncidentsBeforeWork(ctx, n, subject, changes); err != nil {
		o.notDone = promises(changes)
		return safeguardError{err}
	}
	if len(changes) > 0 && (hp == nil || len(hp.Changes) == 0 || hp.Condition != "" || hp.Changes[0].Predicted != "") {
		r.e.tell(ctx, n.task.Path, subject, event.StepPlanned{Changes: n.shown(changes, r.e.cfg.Secrets)})
	}
	if err := r.recordChanges(ctx, n, c, changes); err != nil {
		o.notDone = promises(changes)
		return err
	}
	madeEarlier := len(o.done)
	err = r.converge(ctx, unbounded, c, look, act, hp, changes, o)
	if isUntouched(err) && len(o.done) == madeEarlier {
		r.withdrawChanges(ctx, n, c, changes)
	}
	if err == nil && trial != nil {
		err = trial.await(unbounded, look)
		ctx, cancel = n.timeout(unbounded)
		defer cancel()
		if err == nil {
			err = r.finishDrain(ctx, unbounded, c, look, act, o)
		}
	}
	if err != nil {
		o.notDone = append(o.notDone, promises(after)...)
		return err
	}
	if act.output.unchanged { // the command comes last, after the before script
		changes = changes[:len(changes)-1]
		o.done = o.done[:len(o.done)-1]
	}
	if err := r.changes(ctx, n, c, act, after, o); err != nil {
		return err
	}
	changed := len(changes)+len(after) > 0
	if err = act.keepError(); err == nil {
		err = r.result(ctx, n, look, c.args, changed, o)
	}
	if changed || err == nil { // a read is done only when it has its result
		r.recordCompletion(ctx, n, c, on[0].Name)
	}
	return err
}

func isUntouched(err error) bool { return errors.As(err, new(*module.UntouchedError)) }

// readsOtherHosts reports whether a task may see the changes of other hosts. What was fetched for it along with the last
// change of its own host may be older than those.
func (r *run) readsOtherHosts(hp *HostPlan) bool {
	return hp != nil && hp.Condition != "" && len(r.b.hosts) > 1 && hp.whatItReads.SeesOtherHosts()
}

func (r *run) gatherFacts(ctx context.Context, n *node, subject string, item *Item) {
	if n.task.NeedsFacts {
		if k, err := r.e.links.get(ctx, r.b.rb.Site, subject); err == nil {
			_ = r.e.gather(ctx, k) // told as a warning; the expression that needs them fails
		}
		r.e.gatherOtherFacts(ctx, r.b, n, r.e.scope(r.b, n, r.b.host(subject), item, r.results.view()))
	}
}

func (r *run) evaluate(ctx context.Context, n *node, subject string, item *Item) (*call, error) {
	r.gatherFacts(ctx, n, subject, item)
	c := n.callOf(r.e.scope(r.b, n, r.b.host(subject), item, r.results.view()))
	switch {
	case c.problems.HasErrors():
		return c, c.problems
	case c.unknown != "":
		return c, fmt.Errorf("a result that the task needs is missing: %s", c.unknown)
	}
	return c, nil
}

// change makes one change: first it is written down, with the way back if it is temporary.
func (r *run) change(ctx context.Context, n *node, act *target, c module.Change) error {
	shown := n.shownOne(c, r.e.cfg.Secrets)
	leave, err := r.occupy(ctx, n, c)
	if err != nil {
		return err
	}
	defer leave()
	if lost, ok := r.e.lostCommands.Load(c.Host); ok && n.isUserTask() { // As after a kill, only a resume continues there.
		return fmt.Errorf("not started, because an earlier command may still be running: %w", lost.(error))
	}
	if err := r.confirm(ctx, c.Host); err != nil {
		return err
	}
	if c.Undo != nil {
		undo := *c.Undo
		if undo.Host == "" {
			undo.Host = c.Host
		}
		c.Undo = &undo
		if err := r.undos.registerChangeUndo(ctx, n, c); err != nil {
			return err
		}
	}
	if err := r.undos.requireAfterHook(ctx, act, c); err != nil {
		return err
	}
	before := r.undos.countersOf(c.Host)
	r.undos.recordChange(n, c)
	if !n.onlyWaits(c) {
		r.records[n.index].acted.Store(true)
	}
	r.owe(n, c, false)
	hookDue := n.task.After != nil || act.gateRole(act.asked)&sitegate.Returns != 0
	started := event.ChangeStarted{Change: shown, HookDue: hookDue, Raw: c.Impact.Opaque, Identities: act.identity}
	if act.asked != nil {
		started.Receipt = r.newReceipt(n, act.asked, c)
		ctx = context.WithValue(ctx, receiptKey{}, started.Receipt)
		r.fresh.add(n, act.asked.host)
		r.warnOfRepeatedCommand(ctx, n, act.asked.host, c)
		if n.isDelegated() {
			started.For = act.asked.host
		}
	}
	if err := r.announce(ctx, n, c.Host, started); err != nil {
		return err
	}
	start := r.e.cfg.Clock.Now()
	over := r.e.links.calm.change()
	if r.b.findings != nil {
		r.b.findings.changesBegun.Add(1)
	}
	err = cause(ctx, guard(n.spec.Name, func() error { return n.conceal(c.Apply(ctx, act)) }))
	if err != nil || !c.Setting || c.Action == module.Delete {
		r.e.links.memory.clear()
	}
	over()
	done := event.ChangeDone{ID: c.ID, Duration: r.e.cfg.Clock.Now().Sub(start), Waited: n.onlyWaits(c)}
	done.Unchanged = r.discountChange(ctx, act, c)
	if err != nil {
		done.Error = err.Error()
		lost, isLost := errors.AsType[*transport.LostError](err)
		if isLost && started.Receipt != nil {
			r.e.lostCommands.Store(c.Host, lost)
		}
		// A command may also outlive its time limit, if it installs packages or the host cannot be reached to end it.
		lostContact := isLost || started.Receipt != nil && errors.Is(err, context.DeadlineExceeded)
		done.GoesOn = lostContact || ctx.Err() != nil || errors.Is(err, ErrInterrupted)
		if _, untouched := errors.AsType[*module.UntouchedError](err); untouched && c.Undo == nil {
			r.undos.restoreCounters(c.Host, before)
			done.Untouched = !done.GoesOn
		} else {
			r.undos.recordFailure(c.Host)
		}
		err = changeError(c, err)
	} else {
		r.owe(n, c, true)
		r.saveCommandOutput(ctx, act)
		r.recordScriptCommand(ctx, act, c)
		r.disconnectRestartedGuest(c)
		if c.Action == module.Create && act.asked != nil {
			r.b.ledger.NoteCreated(act.asked.args)
		}
	}
	r.e.tell(ctx, n.task.Path, c.Host, done)
	if err == nil && c.Hook == module.After {
		return r.undos.completeAfterHook(ctx, act, c.Host)
	}
	if reverted, ok := errors.AsType[*module.RevertedError](err); ok {
		reverting := []module.Change{c}
		if reverted.By != nil {
			reverting = append(reverting, *reverted.By)
		}
		return errors.Join(err, r.undos.dropReverted(context.WithoutCancel(ctx), reverting))
	}
	return err
}

// onlyWaits reports whether a change is a check's wait for what it wants to see.
func (n *node) onlyWaits(c module.Change) bool {
	harmless := c.Imperative && c.Risk == module.RiskNone
	return n.spec.Purpose == module.Check && harmless && c.Hook == ""
}

func (n *node) made(c module.Change) made { return made{c.Host, c.Summary, n.onlyWaits(c)} }

// prove judges the plan that follows the changes: nothing but bare commands may be left to do.
func (r *run) prove(ctx context.Context, n *node, look *target, made, left []module.Change, o *outcome) error {
	left = slices.DeleteFunc(left, func(c module.Change) bool { return c.Imperative })
	if len(left) > 0 && look.Incomplete() {
		look.LeaveOut("the check that the change took effect")
	} else if len(left) > 0 {
		for _, c := range left {
			r.undos.recordFailure(c.Host)
		}
		o.notDone = promises(left)
		return holdError(n.spec.Name, made, left)
	}
	hosts := make([]string, len(look.hosts))
	for i, h := range look.hosts {
		hosts[i] = h.Name
	}
	return errors.Join(r.undos.dropReverted(ctx, made), r.undos.dropRevertedEarlier(ctx, n, hosts, nil))
}

// crossOffWithin is how long a look may take that only serves the list of what is left.
const crossOffWithin = 2 * time.Minute

// crossOffSome takes temporary changes off the list that a task took back before it failed, if planning again shows that it did.
func (r *run) crossOffSome(ctx context.Context, n *node, look *target, asked *call, changes []module.Change, o *outcome) {
	back := slices.DeleteFunc(slices.Clone(changes), func(c module.Change) bool {
		return len(c.Undoes) == 0 || c.Imperative || !slices.Contains(o.done, n.made(c))
	})
	if len(back) == 0 || ctx.Err() != nil {
		return
	}
	ctx, done := r.stopper.waiting(ctx)
	defer done()
	ctx, cancel := context.WithTimeout(ctx, crossOffWithin)
	defer cancel()
	r.warm(ctx, n, asked, look.hosts)
	left, err := n.plan(ctx, look, asked)
	if err != nil {
		return // the list stays longer than it must be
	}
	_ = r.undos.dropReverted(ctx, slices.DeleteFunc(back, func(c module.Change) bool {
		return slices.ContainsFunc(left, func(l module.Change) bool { return l.ID == c.ID })
	}))
}

// holdError explains what is left to do after everything was done.
func holdError(name string, made, left []module.Change) error {
	var all []error
	for _, l := range left {
		i := slices.IndexFunc(made, func(c module.Change) bool { return c.ID == l.ID })
		why := fmt.Sprintf("module %s plans this change only after its other changes, so the module is not idempotent", name)
		switch {
		case i >= 0 && reflect.DeepEqual(made[i].Before, l.Before) && reflect.DeepEqual(made[i].After, l.After):
			why = "the host reported success, but its state did not change"
		case i >= 0 && reflect.DeepEqual(made[i].After, l.After):
			why = fmt.Sprintf("the state of the host changed, but module %s still finds a difference", name)
		case i >= 0:
			why = fmt.Sprintf("module %s now plans a different change, so the module is not idempotent", name)
		}
		all = append(all, &HoldError{Module: name, Summary: l.Summary, Why: why})
	}
	return errors.Join(all...)
}

// result completes the outcome of a task that has succeeded for one host and item.
func (r *run) result(ctx context.Context, n *node, look *target, args any, changed bool, o *outcome) error {
	outputs, err := look.readOutputs(ctx, args)
	if err != nil {
		return fmt.Errorf("cannot read the task's results: %w", err)
	}
	r.printValue(ctx, look.key, look.printed(args))
	status := event.OK
	if changed {
		status = event.Changed
	}
	o.status = worse(o.status, status)
	o.result = HostResult{Status: o.status, Changed: o.status == event.Changed, Outputs: outputs}
	if look.countsAsChangedEarlier() {
		o.result.Status = event.Changed
		o.result.Changed = true
	}
	if !footprintOf(args).IsCommand {
		r.saveOutputs(ctx, n, look.key, args, outputs)
		r.recordChecksum(n, args, o)
	}
	return nil
}

// strict tasks judge by more than their own host, so reads from before a change anywhere do not count.
func (n *node) strict() bool {
	return n.spec.Scope == module.PerCluster || n.block != nil || n.isDelegated()
}

// warm fetches what the task is about to read, together with what later tasks will, up to the next change. Failed
// reads are not reported here: whoever makes them finds out.
func (r *run) warm(ctx context.Context, n *node, c *call, on []inventory.Host) {
	if n.whole() {
		probes := map[string][]command{}
		if !n.runsItemsInParallel() { // the changes of other items would void what is fetched ahead
			for _, p := range r.e.probesOf(r.b, n, c, on, false) {
				probes[p.Host] = append(probes[p.Host], p.Command)
			}
		}
		work := pool.New().WithMaxGoroutines(max(len(on), 1))
		for _, h := range on {
			k, err := r.e.links.of(r.b.rb.Site, h.Name)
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
	k, err := r.e.links.of(r.b.rb.Site, on[0].Name)
	if err != nil {
		return
	}
	k.freshen(n.strict())
	if k.isWarm(n.index, n.strict()) {
		return
	}
	probes, upTo := r.upcoming(n.index, on[0].Name, n.block)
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
		key := ""
		if item != nil {
			key = item.Key
		}
		if hp := r.approved.of(n.task.Path, host, key); hp != nil && (len(hp.Changes) > 0 || hp.Deferred != "") {
			return true
		}
	}
	return false
}

// followUp sends the proof of a host's last change, and what the next tasks read, along with the change itself.
func (r *run) followUp(n *node, c *call, on []inventory.Host, changes []module.Change) {
	if n.whole() || n.isDelegated() {
		return
	}
	if n.spec.PinsPackages { // its first write only prepares the installation, which discards the answers
		return
	}
	k, err := r.e.links.of(r.b.rb.Site, on[0].Name)
	if err != nil {
		return
	}
	probes, upTo := r.upcoming(n.index+1, on[0].Name, n.block)
	if slices.ContainsFunc(changes, func(c module.Change) bool { return !c.Imperative }) {
		own := make([]command, 0, len(c.probes)+len(probes))
		for _, p := range r.e.probesOf(r.b, n, c, on, false) {
			if p.Host == on[0].Name {
				own = append(own, p.Command)
			}
		}
		probes = append(own, probes...)
	}
	k.follow(probes, upTo)
}
