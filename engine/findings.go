package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
)

// A finding is a problem that a module reports without stopping the run, such as a declared object that is not in effect.
// Each finding is emitted once as a warning. The plan and the run's summary also list those that still hold:
//
//  1. The engine wraps each plan of a task in collectFindings, and the module calls Found while it plans.
//  2. A task is planned several times, and only its latest findings are kept.
//  3. At the end of the run, recheckFindings plans a task once more if a later change may have fixed its findings.
//  4. listFindings returns what is left, except for the objects that a module has marked as Intended. It adds the follow-up
//     tasks that an earlier run has left pending.

// findings collects the problems that tasks report without stopping the run. It keeps those from the latest plan of
// each task, host and item. A script (Series) shows no list of findings, so it has no collector and emits warnings.
type findings struct {
	changesBegun atomic.Int64 // counts the changes that the run has begun

	mu               sync.Mutex
	last             map[taskHostItem]taskFindings
	intended         map[findingObject]bool
	pendingFollowUps []followUpFinding
}

func newFindings() *findings {
	return &findings{last: map[taskHostItem]taskFindings{}, intended: map[findingObject]bool{}}
}

// taskFindings holds the findings from one plan of a task, and the inputs needed to plan the task again.
type taskFindings struct {
	node               *node
	evaluated          *call
	hosts              []inventory.Host
	changesBegunAtPlan int64 // the value of findings.changesBegun when the task was planned
	found              []finding.Finding
}

// findingObject is what a finding is about.
type findingObject struct{ subject, host string }

// collectFindings calls planTask, which plans the target's task. The new findings replace the task's previous findings,
// unless planTask fails without reporting any.
func (t *target) collectFindings(evaluated *call, planTask func() error) error {
	all := t.b.findings
	if isForOneCall := t.key.step != ""; all == nil || !isForOneCall { // Findings are kept by task, host and item.
		return planTask()
	}
	t.found = nil
	// Only the findings of modules that declare a state are listed, unless a module asks for it (Finds).
	t.collects = t.n.spec.Purpose == module.State || traits.Of(t.n.task.Module).Finds
	err := planTask()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.collects = false
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(t.found) > 0 {
		all.last[t.key] = taskFindings{t.n, evaluated, t.hosts, all.changesBegun.Load(), t.found}
	} else if err == nil {
		delete(all.last, t.key)
	}
	return err
}

// Found reports a finding. It is listed if a task that declares a state is being planned, and is otherwise only a
// warning.
func (t *target) Found(f finding.Finding) {
	if t.b.isOffline(f.Host) { // the plan names the skipped node once
		return
	}
	t.mu.Lock()
	listed := t.collects
	t.mu.Unlock()
	if f = t.emitFinding(f.Rated(), listed); listed {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.found = append(t.found, f)
	}
}

// emitFinding emits a finding once. It returns the finding with its task and cluster, and without sensitive details.
func (t *target) emitFinding(f finding.Finding, listed bool) finding.Finding {
	if t.n.task.Sensitive {
		f.Text, f.Fix = fmt.Sprintf("%s is %s (details withheld: the task is sensitive)", f.Subject, f.State), ""
	}
	f.Text, f.Fix = t.KeepRestrictions(f.Text), t.KeepRestrictions(f.Fix)
	f.Task, f.Item = t.n.task.Path, t.key.item
	if t.b.rb.Cluster != nil {
		f.Cluster = t.b.rb.Cluster.Name
	}
	if isRepetition := t.n.warned(f.Host + "\n" + f.Statement()); !isRepetition { // warned also remembers the text.
		t.e.tell(context.Background(), f.Task, f.Host, event.Warning{Text: f.Statement(), Finding: listed})
	}
	return f
}

// Intended marks an object's state as deliberate, so that findings about the object are not listed.
func (t *target) Intended(subject, host string) {
	if all := t.b.findings; all != nil {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.intended[findingObject{subject, host}] = true
	}
}

// recheckFindings plans a task again if the run has made a change since the task's findings, because the change may
// have fixed them.
func (r *run) recheckFindings(ctx context.Context) {
	all := r.b.findings
	if all == nil || r.stopped() != nil {
		return
	}
	ctx, cancel := r.limitFinalReads(ctx)
	defer cancel()
	for _, key := range all.keys() {
		if s := all.last[key]; s.changesBegunAtPlan < all.changesBegun.Load() && ctx.Err() == nil {
			readOnly := r.newTarget(s.node, s.hosts)
			readOnly.key = key
			readOnly.prefetchReads(ctx, s.evaluated)
			_, _ = s.node.plan(ctx, readOnly, s.evaluated) // This calls collectFindings. After an error, the old findings stay.
		}
	}
}

// limitFinalReads returns the context for reads that only serve the run's summary. An interrupt or a timeout ends it.
func (r *run) limitFinalReads(ctx context.Context) (context.Context, func()) {
	ctx, stopWatching := r.stopper.waiting(ctx)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	return ctx, func() {
		cancel()
		stopWatching()
	}
}

// keys returns the keys of all.last in the order of the runbook.
func (all *findings) keys() []taskHostItem {
	return slices.SortedFunc(maps.Keys(all.last), func(a, b taskHostItem) int {
		return cmp.Or(all.last[a].node.index-all.last[b].node.index, cmp.Compare(a.host, b.host), cmp.Compare(a.item, b.item))
	})
}

// listFindings returns the current findings. It must not be called while a task is being planned or run.
func (b *book) listFindings() []finding.Finding {
	all := b.findings
	if all == nil {
		return nil
	}
	var found []finding.Finding
	for _, key := range all.keys() {
		found = append(found, all.last[key].found...)
	}
	intended := func(f finding.Finding) bool { return all.intended[findingObject{f.Subject, f.Host}] }
	return finding.List(slices.DeleteFunc(found, intended), b.pendingFollowUpFindings())
}

// followUpFinding is a finding with the key under which the run records the completion of its follow-up.
type followUpFinding struct {
	finding.Finding
	completion completionKey
}

// reportPendingFollowUps reports each change of an earlier run that the target's task has yet to follow up. hasChanges says
// whether the task has anything to do. If it has not, only its pending "after" hook is reported.
func (t *target) reportPendingFollowUps(hasChanges bool) {
	for _, change := range t.b.pendingChanges(t.n, t.key.host, t.key.item) {
		isAfterHook := change.Step == t.n.task.Path // Such a hook follows up a change of its own task.
		if hasChanges || isAfterHook {
			t.reportFollowUpOf(change)
		}
	}
}

// reportFollowUpOf emits the finding as a warning, and adds it to the runbook's list of findings. A script has no such list.
func (t *target) reportFollowUpOf(change followup.Note) {
	path, host := t.n.task.Path, t.n.hostKey(t.key.host)
	list := t.b.findings
	hasList := list != nil
	emitted := t.emitFinding(finding.Finding{
		Subject: "the follow-up in " + path, Host: host, State: finding.Pending, Severity: finding.Warning,
		Text: fmt.Sprintf("still pending: %s made a change in run %s, and its follow-up task %s has not succeeded since then",
			change.Step, change.Run, path),
	}, hasList)
	if !hasList {
		return
	}
	key := completionKey{token: change.Token, followUp: path, host: host, item: t.key.item}
	list.mu.Lock()
	list.pendingFollowUps = append(list.pendingFollowUps, followUpFinding{Finding: emitted, completion: key})
	list.mu.Unlock()
}

// pendingFollowUpFindings returns the findings of the follow-ups that have not completed since they were reported.
func (b *book) pendingFollowUpFindings() (pending []finding.Finding) {
	for _, reported := range b.findings.pendingFollowUps {
		if !b.followUps.completed[reported.completion] {
			pending = append(pending, reported.Finding)
		}
	}
	slices.SortFunc(pending, func(a, b finding.Finding) int { return cmp.Compare(a.Line(), b.Line()) })
	return pending
}
