package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
)

// A finding is a problem that a module reports without stopping the run, such as a declared object that is not in effect.
// The module calls target.Found while it plans. A task is planned several times, so collectFindings keeps only the latest
// findings. listFindings returns them for the plan and for the run's summary.

// findings collects the problems that tasks report without stopping the run. It keeps those from the latest plan of
// each task, host and item. A script (Series) shows no list of findings, so it has no collector and emits warnings.
type findings struct {
	changes atomic.Int64 // counts the changes that the run has begun

	mu       sync.Mutex
	last     map[approvedKey]taskFindings
	intended map[[2]string]bool // by subject and host
	due      []followUpFinding
}

// followUpFinding reports a pending follow-up task. It is listed until that task has completed.
type followUpFinding struct {
	finding.Finding
	completion completion
}

func newFindings() *findings {
	return &findings{last: map[approvedKey]taskFindings{}, intended: map[[2]string]bool{}}
}

// taskFindings holds the findings from one plan of a task, and the inputs needed to plan the task again.
type taskFindings struct {
	n       *node
	asked   *call
	hosts   []inventory.Host
	changes int64 // the value of findings.changes when the task was planned
	found   []finding.Finding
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
	if f = t.emitFinding(f, listed); listed {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.found = append(t.found, f)
	}
}

// Intended marks an object's state as deliberate, so that findings about the object are not listed.
func (t *target) Intended(subject, host string) {
	if all := t.b.findings; all != nil {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.intended[[2]string{subject, host}] = true
	}
}

// emitFinding emits a finding once, and returns it as the list has it.
func (t *target) emitFinding(f finding.Finding, listed bool) finding.Finding {
	if t.n.task.Sensitive {
		f.Text, f.Fix = fmt.Sprintf("%s is %s (details withheld: the task is sensitive)", f.Subject, f.State), ""
	}
	f.Task, f.Item = t.n.task.Path, t.key.item
	if t.b.rb.Cluster != nil {
		f.Cluster = t.b.rb.Cluster.Name
	}
	if !t.n.warned(f.Host + "\n" + f.Statement()) {
		t.e.tell(context.Background(), f.Task, f.Host, event.Warning{Text: f.Statement(), Finding: listed})
	}
	return f
}

// reportPendingFollowUps reports the follow-ups that are due: the task's hook, and the task itself if it has changes.
func (t *target) reportPendingFollowUps(changes bool) {
	all, path, host := t.b.findings, t.n.task.Path, t.n.hostKey(t.key.host)
	for _, change := range t.b.pendingChanges(t.n, t.key.host, t.key.item) {
		if !changes && change.Step != path {
			continue
		}
		f := t.emitFinding(finding.Finding{
			Subject: "the follow-up in " + path, Host: host, State: finding.Pending, Severity: finding.Warning,
			Text: fmt.Sprintf("still pending: %s made a change in run %s, and its follow-up task %s has not succeeded since then",
				change.Step, change.Run, path),
		}, all != nil)
		if all != nil {
			all.mu.Lock()
			all.due = append(all.due, followUpFinding{f, completion{change.Token, path, host, t.key.item}})
			all.mu.Unlock()
		}
	}
}

// collectFindings calls look, which plans the target's task. The new findings replace the task's previous findings,
// unless look fails without reporting any.
func (t *target) collectFindings(asked *call, look func() error) error {
	all := t.b.findings
	if all == nil || t.key.step == "" {
		return look()
	}
	t.found = nil
	t.collects = t.n.spec.Purpose == module.State || traits.Of(t.n.task.Module).Finds
	err := look()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.collects = false
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(t.found) > 0 {
		all.last[t.key] = taskFindings{t.n, asked, t.hosts, all.changes.Load(), t.found}
	} else if err == nil {
		delete(all.last, t.key)
	}
	return err
}

// keys returns the keys of all.last in the order of the runbook.
func (all *findings) keys() []approvedKey {
	return slices.SortedFunc(maps.Keys(all.last), func(a, b approvedKey) int {
		return cmp.Or(all.last[a].n.index-all.last[b].n.index, cmp.Compare(a.host, b.host), cmp.Compare(a.item, b.item))
	})
}

// listFindings returns the current findings. It must not be called while a task is being planned or run.
func (b *book) listFindings() []finding.Finding {
	all := b.findings
	if all == nil {
		return nil
	}
	var found, due []finding.Finding
	for _, key := range all.keys() {
		found = append(found, all.last[key].found...)
	}
	for _, d := range all.due {
		if !b.followUps.completed[d.completion] {
			due = append(due, d.Finding)
		}
	}
	slices.SortFunc(due, func(a, b finding.Finding) int { return cmp.Compare(a.Line(), b.Line()) })
	intended := func(f finding.Finding) bool { return all.intended[[2]string{f.Subject, f.Host}] }
	return finding.List(slices.DeleteFunc(found, intended), due)
}

// recheckFindings plans a task again if the run has made a change since the task's findings, because the change may
// have fixed them.
func (r *run) recheckFindings(ctx context.Context) {
	all := r.b.findings
	if all == nil || r.stopped() != nil {
		return
	}
	ctx, done := r.stopper.waiting(ctx)
	defer done()
	ctx, cancel := context.WithTimeout(ctx, crossOffWithin)
	defer cancel()
	for _, key := range all.keys() {
		if s := all.last[key]; s.changes < all.changes.Load() && ctx.Err() == nil {
			look := &target{e: r.e, b: r.b, n: s.n, hosts: s.hosts, run: r, key: key}
			r.warm(ctx, s.n, s.asked, s.hosts)
			_, _ = s.n.plan(ctx, look, s.asked) // what cannot be read stays in the list
		}
	}
}
