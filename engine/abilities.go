package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/ability"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/plan/watch"
)

// abilities is all that a module can reach on the engine's target: module.Target, and the interfaces that modules get by a
// type assertion. test/repo refuses an assertion to an interface that is not listed here.
type abilities interface {
	module.Target

	// The task and its run.
	module.Companions   // all hosts of the task
	module.Phased       // whether the plan is being made or applied
	module.Situated     // the task's place in the run, and its approved changes
	module.Guarded      // whether a change may still begin
	module.Gated        // the site's gate blocks
	sitegate.Informed   // when and why a gate is asked
	sitegate.Queue      // one restart of a gate's guests at a time
	module.WallClock    // the time of day
	watch.Continuation  // the run's time limits, and whether the task has an approval
	watch.Timed         // how long the work on the host may be delayed
	accept.Informed     // the problems that the site and the command accept
	offline.Informed    // the nodes that the run skips because they are off
	ability.Conditional // whether the task has a "when"

	// Other tasks.
	traits.Deferrer  // the effects of earlier tasks that cannot be planned yet
	depends.Declarer // the arguments of the runbook's tasks
	expect.Lookahead // whether an unplanned task uses a module
	rights.Informed  // the tasks of the site's other runbooks
	claim.Keeper     // what each task manages, to find conflicts

	// Values that tasks share.
	module.Memory          // parsed reads
	ability.Resumed        // the changes of earlier attempts of the run
	ability.CounterKeeper  // counters
	ability.BaselineKeeper // records of unchanged objects, which an apply writes
	ability.LateChecker    // checks that run together after all tasks are planned

	// Output.
	module.Teller            // results for the user
	ability.Adviser          // the user's restrictions in suggested commands
	module.Echoer            // the output of read-only commands
	traits.OutputKeeper      // the output of a command, for later tasks
	traits.UnchangedReporter // that a command has changed nothing
	module.WaitReporter      // the progress of a wait that the module polls itself
	finding.Collector        // what is declared but not in effect
	module.SecretHolder      // the redactor, which must learn new secrets
	secret.Task              // whether all output of the task is secret

	// People, connections and other services.
	module.Attended    // waiting for work that a person does
	module.Replacer    // the host key of a replaced machine, and confirmations
	module.Redialer    // new logins, and a host's new address
	module.Restartable // continuing after the controller's own reboot
	outside.Door       // requests to other services, which a rehearsal omits

	// Upgrades, undos and recoveries.
	module.PackageKeeper // the package versions of the run
	module.CensusKeeper  // the lists of guests that the run has recorded
	watch.RollKeeper     // the input of the rolling block's last plan
	watch.Watched        // the rolling block's watch for incidents
	watch.ActivityKeeper // which hosts are being worked on or rebooted
	expect.Keeper        // the nodes that are upgraded without a drain
	expect.StayKeeper    // the containers that stay on their nodes
	rollbacks.Informed   // whether the task is part of a rollback
	undo.Keeper          // the undos of scripts
	salvage.Keeper       // what a recovery has left out
}

var _ abilities = (*target)(nil)

// TaskHosts are the names of all hosts of the task.
func (t *target) TaskHosts() []string {
	t.n.mu.Lock()
	defer t.n.mu.Unlock()
	return slices.Clone(t.n.hosts)
}

// Performing reports whether the plan is being carried out.
func (t *target) Performing() bool { return t.run != nil }

// Tell reports a result, unless the task's output is to be withheld.
func (t *target) Tell(host, text string) {
	if !t.n.task.Sensitive {
		t.e.tell(context.Background(), t.n.task.Path, host, event.Note{Text: text, Result: true})
	}
}

// Echo implements module.Echoer.
func (t *target) Echo(host string, stdout, stderr []byte) {
	if t.silent || t.n.task.Sensitive || !t.n.task.ShowsReads {
		return
	}
	for _, o := range []event.Output{{Stream: "stdout", Line: string(stdout)}, {Stream: "stderr", Line: string(stderr)}} {
		if o.Line != "" {
			o.Line = strings.TrimSuffix(o.Line, "\n")
			t.e.tell(context.Background(), t.n.task.Path, host, o)
		}
	}
}

// GoOn is why nothing more may be begun on a host.
func (t *target) GoOn(ctx context.Context, host string) error {
	if t.run == nil {
		return nil
	}
	if err := t.run.stopped(); err != nil {
		return err
	}
	return t.run.confirm(ctx, host)
}

// WallTime implements module.WallClock.
func (t *target) WallTime() time.Time {
	if wall := t.e.cfg.Clock.Wall; wall != nil {
		return wall()
	}
	return time.Now()
}

// HasCondition implements ability.Conditional.
func (t *target) HasCondition() bool { return t.n.task.When != nil }

// Situation implements module.Situated.
func (t *target) Situation() module.Situation {
	s := module.Situation{
		Beside: t.beside, Deferred: t.deferred.names,
		Rehearsal: t.e.cfg.Rehearsal, Comparing: t.e.cfg.Compare, Step: t.key.step,
		Urgent: t.e.cfg.Urgent, Elapsed: t.e.cfg.Clock.Now().Sub(t.e.cfg.Began),
	}
	if t.key.item != "" {
		s.Step += "[" + t.key.item + "]"
	}
	known := t.e.saved
	if t.run != nil {
		known = t.run.approved
	}
	if h := known[t.key]; h != nil {
		s.Approved = h.Changes
	}
	return s
}

// AcceptPolicy implements accept.Informed.
func (t *target) AcceptPolicy() checks.Policy {
	if c := t.Cluster(); c != nil {
		policy := checks.PolicyOf(t.e.cfg.Accepted, c.Name).Observed(t.e.accepted.noteMatch)
		for _, o := range t.b.offline {
			policy = policy.Skipping(o.name, o.excuse)
		}
		return policy
	}
	return checks.PolicyOf(t.e.cfg.Accepted, t.Host().Cluster).Observed(t.e.accepted.noteMatch)
}
