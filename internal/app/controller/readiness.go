package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/lease"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// The readiness check answers the question "would the next upgrade of this cluster be refused?" before any update is
// pending. It plans the upgrade runbook as if a new kernel were available, so that each node must be drained and
// rebooted. A refusal in that plan, such as for a guest that cannot migrate, makes the answer "blocked". `pxrun status`
// and the periodic review use the check.
//
// A cluster gets one answer for each of its upgrade schedules. The callers combine three steps: upgradeRequests lists
// the upgrades, answerWithoutPlan covers the moments at which a plan is useless, and planReadiness plans them.
//
// During a real run, the check would mistake drained and rebooting nodes for obstacles, so it stops as soon as it finds a lease.

// Readiness says whether each upgrade of the request's cluster could install a kernel now. It only reads, and runs no
// code of the site. The answers are not redacted.
func (c *Controller) Readiness(ctx context.Context, net Network, doc *runbooks.Document, r Request) []readiness.Readiness {
	ctx, cancel := context.WithTimeout(ctx, reviewWithin)
	defer cancel()
	v := review{c: c, doc: doc, net: &dialingOnce{Network: net}, req: r, reports: map[string]health.Report{}}
	if len(UpgradeSchedules(doc, r.Cluster)) > 0 {
		store := c.Board(doc, net, r.Cluster)
		defer store.Close()
		v.board, _, _ = store.Read(ctx) // without a board, no answer is "ready"
	}
	return v.readiness(ctx)
}

// upgradeRequests returns a request for each upgrade schedule of the cluster. Without schedules, it returns one for
// the default upgrade.
func upgradeRequests(doc *runbooks.Document, r Request) (all []Request) {
	r.Runbook, r.Arguments = defaultUpgradeRunbook, nil
	r.ArgumentsInFile = true // the arguments come from the site, not from --arg
	r.ArgumentsSchedule = "" // the name of the schedule that sets them
	for _, sch := range UpgradeSchedules(doc, r.Cluster) {
		r.Runbook, r.Arguments = sch.Runbook, sch.Arguments
		r.ArgumentsSchedule = sch.Name
		r.Limit = sch.Limit
		all = append(all, r)
	}
	if len(all) == 0 {
		return []Request{r}
	}
	return all
}

var (
	errHAChanging = errors.New("HA is changing its state")
	errCephSilent = errors.New("other obstacles cannot be checked until Ceph responds")
)

// whyUnplannable is the reason why a plan would say nothing about the next upgrade, or nil.
func whyUnplannable(r health.Report) error {
	run, running := lists.Find(r.Findings, func(f pve.Finding) bool { return f.Check == "run" })
	switch {
	case !slices.ContainsFunc(r.Nodes, func(n pve.NodeReport) bool { return n.Error == "" }):
		return errors.New("no node is reachable")
	case running:
		return runningError{run.Run}
	case !r.Formed && !r.Standalone:
		return errors.New("the cluster was not found")
	case slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Passing }): // it ends by itself within minutes
		return errHAChanging
	}
	return nil
}

// answerWithoutPlan returns the answers that the cluster's health already decides, or nil if they need a plan.
func answerWithoutPlan(requests []Request, r health.Report) []readiness.Readiness {
	if reason := whyUnplannable(r); reason != nil {
		return unknownReadiness(requests, reason)
	}
	silence := r.CephSilence
	if silence == nil {
		return nil
	}
	// No acceptance covers this problem, and each check of a plan would wait for Ceph again.
	refusal := &module.Refusal{Gate: silence.Check, Problem: silence.Fault.Name(), Saw: silence.Saw, Fix: silence.Remedy}
	return lists.Map(unknownReadiness(requests, errCephSilent), func(a readiness.Readiness) readiness.Readiness { return a.With(refusal) })
}

// unknownReadiness returns the answer "unknown" for each request. reason may be nil.
func unknownReadiness(requests []Request, reason error) []readiness.Readiness {
	_, running := errors.AsType[runningError](reason)
	return lists.Map(requests, func(r Request) readiness.Readiness {
		answer := readiness.Readiness{Runbook: r.Runbook, Schedule: r.ArgumentsSchedule, State: readiness.Unknown}
		if reason != nil {
			answer.Reason = reason.Error()
			answer.Postponed = running || errors.Is(reason, errHAChanging)
		}
		return answer
	})
}

// planReadiness plans an assumed kernel update for each request, over existing connections. leased is true if a run
// holds the lease, which prevents the check.
func (c *Controller) planReadiness(
	ctx context.Context, connect engine.Connect, site *inventory.Site, requests []Request,
) (answers []readiness.Readiness, leased bool) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A node with a lease cancels ctx, and the cause then says what was found.
	connect = connectUnlessLeased(ctx, cancel, connect)
	answers = unknownReadiness(requests, nil)
	for i, r := range requests {
		s, err := c.loadUpgrade(ctx, r)
		if err == nil {
			err = s.planAssumedUpdate(ctx, connect, site, &answers[i])
		}
		if running, found := errors.AsType[runningError](context.Cause(ctx)); found {
			return unknownReadiness(requests, running), true
		}
		cause := context.Cause(ctx)
		if leaseHasUnknownFormat := forms.EssentialUnreadIn(cause) != nil; leaseHasUnknownFormat {
			return unknownReadiness(requests, cause), false
		}
		if err != nil {
			answers[i].Reason = cmp.Or(context.Cause(ctx), err).Error()
		}
	}
	return answers, false
}

// loadUpgrade loads an upgrade runbook without its secrets. A script must not be executed here, so for a Lua runbook it
// finds the call task(NAME, ARGUMENTS) of the upgrade in the script's text, and loads that runbook instead.
func (c *Controller) loadUpgrade(ctx context.Context, r Request) (*session, error) {
	doc, problems, err := c.Read(ctx, r, WithoutSecrets)
	if err := cmp.Or(err, firstError(problems)); err != nil {
		return nil, err
	}
	book, problems := doc.Runbook(r.Runbook)
	if err := firstError(problems); err != nil {
		return nil, err
	}
	s := &session{c: c, doc: doc, req: r, book: book}
	call, scripted := upgradeCall(doc, r.Runbook)
	if !scripted {
		return s, nil
	}
	if len(call.Args) > 1 && !isLiteralValue(call.Args[1]) {
		return nil, errors.New("the script computes the upgrade arguments at run time")
	}
	called := s.requestOfCall(calledName(call), call)
	called.ArgumentsSchedule = "" // the arguments are now the script's, not the schedule's
	if s, err = c.loadUpgrade(ctx, called); err == nil {
		s.book.LimitBuiltIns(doc.ScriptOf(r.Runbook).Limit)
	}
	return s, err
}

// runningError reports that the readiness check was cancelled because a run is in progress.
type runningError struct{ run string }

// Error implements error.
func (e runningError) Error() string { return "run " + e.run + " has not finished" }

// connectUnlessLeased wraps connect, so that each host's lease is read before anybody uses a connection to that host.
// planning is the context of the whole readiness check, and cancel cancels it. From then on, the wrapper returns the cause
// of the cancellation as its error.
func connectUnlessLeased(planning context.Context, cancel context.CancelCauseFunc, connect engine.Connect) engine.Connect {
	var leaseReads sync.Map // For each host, it has a channel that is closed when the lease has been read.
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := connect(ctx, host)
		if err != nil {
			return nil, err
		}
		// The first caller for a host reads the lease, and the other callers wait for that read.
		stored, isLaterCaller := leaseReads.LoadOrStore(host, make(chan struct{}))
		leaseWasRead, _ := stored.(chan struct{})
		if !isLaterCaller {
			cancelIfLeased(planning, cancel, connect, host)
			close(leaseWasRead)
		}
		<-leaseWasRead
		return conn, context.Cause(planning)
	}
}

// cancelIfLeased calls cancel if a run holds the lease on a host, or if the host's answer cannot be parsed. It ignores
// other errors.
func cancelIfLeased(ctx context.Context, cancel context.CancelCauseFunc, connect engine.Connect, host string) {
	holder, err := lease.New(lease.Config{}).Holder(ctx, host, connect)
	if refusal, isUnread := errors.AsType[*module.Refusal](err); isUnread {
		cancel(fmt.Errorf("cannot read the lease on %s: %w", host, refusal))
	} else if holder != nil {
		cancel(runningError{holder.Owner.Run})
	}
}
