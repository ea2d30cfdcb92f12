package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// The readiness check answers the question "would the next upgrade of this cluster be refused?" before any update is
// pending. It plans the upgrade runbook as if a new kernel were available, so that each node must be drained and
// rebooted. A refusal in that plan, such as for a guest that cannot migrate, makes the answer "blocked". `pxrun status`
// and the periodic review use the check.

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
	r.ArgumentsInFile, r.ArgumentsOf = true, ""
	for _, sch := range UpgradeSchedules(doc, r.Cluster) {
		r.Runbook, r.Arguments = sch.Runbook, sch.Arguments
		r.ArgumentsOf = sch.Name
		all = append(all, r)
	}
	if len(all) == 0 {
		return []Request{r}
	}
	return all
}

var errHAChanging = errors.New("HA is changing its state")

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
	case slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Passing }):
		return errHAChanging
	}
	return nil
}

// unknownReadiness returns the answer "unknown" for each request. reason may be nil.
func unknownReadiness(requests []Request, reason error) []readiness.Readiness {
	_, running := errors.AsType[runningError](reason)
	return lists.Map(requests, func(r Request) readiness.Readiness {
		answer := readiness.Readiness{Runbook: r.Runbook, Schedule: r.ArgumentsOf, State: readiness.Unknown}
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
		if cause := context.Cause(ctx); forms.In(cause) != nil { // a lease is in an unknown format
			return unknownReadiness(requests, cause), false
		}
		if err != nil {
			answers[i].Reason = cmp.Or(context.Cause(ctx), err).Error()
		}
	}
	return answers, false
}

// loadUpgrade reads no secrets. For a Lua runbook, it loads the upgrade that the script calls.
func (c *Controller) loadUpgrade(ctx context.Context, r Request) (*session, error) {
	doc, problems, err := c.Read(ctx, r, false)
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
	called.ArgumentsOf = ""
	return c.loadUpgrade(ctx, called)
}

// planAssumedUpdate plans a hypothetical kernel update and fills in answer. Unlike the session's inventory, site
// includes its secrets.
func (s *session) planAssumedUpdate(ctx context.Context, connect engine.Connect, site *inventory.Site, answer *readiness.Readiness) error {
	assumed := assumedUpdate{refused: map[string]module.Refusals{}, blocks: map[string]*engine.Rolling{}}
	book := *s.book
	book.Site = site
	book.Steps = assumed.rewrite(book.Steps)
	s.startOnConnections(connect)
	defer func() { _ = s.Close() }() // it has only read
	plan, problems := s.engine.Plan(readiness.WithCheck(ctx), &book)
	if err := firstError(problems); err != nil {
		return err
	}
	answer.Holds = assumed.holds
	addPolicyReview(answer, plan)
	answer.Problems, answer.Reason = lastingObstacles(plan)
	answer.Problems = append(answer.Problems, assumed.packageRefusals()...)
	s.req.beforeApply = true // the remedy suggests apply, not plan
	answer.Remedy = remedy.Merge(answer.Problems, nil, s.describeInvocation("plan"))
	answer.Unchecked = uncheckedParts(s.doc, s.book)
	assumed.addTimeReview(answer, plan, scheduleNamed(s.doc, answer.Schedule), s.c.Accepts(s.doc, s.req), s.c.Now())
	if answer.Schedule != "" {
		*answer = answer.With(assumed.refuseWithoutApprover(s.doc, plan)...)
	}
	if len(answer.Problems) > 0 {
		answer.State = readiness.Blocked
	} else if answer.Reason == "" { // otherwise a part could not be planned, and the state stays Unknown
		answer.State = readiness.Ready
	}
	return nil
}

// startOnConnections makes an engine that plans silently, over connections that stay open.
func (s *session) startOnConnections(connect engine.Connect) {
	dial := func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
		conn, err := connect(ctx, h.Name)
		return borrowedConn{conn}, err
	}
	bus := event.NewBus(event.BusConfig{Now: s.c.Now, Redact: s.c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Dial: dial}, bus, NewInterrupts())
}

// lastingObstacles are the refusals of a plan that do not pass by themselves. unplanned is its first other error.
func lastingObstacles(plan *engine.Plan) (refused module.Refusals, unplanned string) {
	for _, t := range plan.Tasks {
		if t.Continue { // its failure does not stop the run
			continue
		}
		for _, h := range t.Hosts {
			switch {
			case h.Follows != "": // an earlier task reports the same obstacle
			case len(h.Refused)+len(h.Away) > 0: // Away are other nodes that the task could not reach
				refused = slices.Concat(refused, h.Refused, lists.Map(h.Away, refuseUnreachable))
			case t.Module == "drain": // a drain that is planned only during the run proves nothing
				unplanned = cmp.Or(unplanned, h.Error, h.Deferred)
			default:
				unplanned = cmp.Or(unplanned, h.Error)
			}
		}
	}
	for _, b := range plan.Blocks {
		refused = append(refused, b.Refused...)
		if len(b.Refused) == 0 {
			unplanned = cmp.Or(unplanned, b.Error)
		}
	}
	unplanned, _, _ = strings.Cut(unplanned, "\n")
	return readiness.Lasting(refused), unplanned
}

func refuseUnreachable(away engine.Away) *module.Refusal {
	name := checks.Problem{Check: "reachable", Node: away.Host}.Name()
	return &module.Refusal{Host: away.Host, Gate: "connect", Saw: away.Error, Problem: name}
}

// borrowedConn is a connection that the Network owns, so Close does nothing.
type borrowedConn struct{ transport.Conn }

// Close implements transport.Conn.
func (borrowedConn) Close() error { return nil }
