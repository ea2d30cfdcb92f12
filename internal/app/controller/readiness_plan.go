package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// The readiness check asks whether the next upgrade of a cluster would be refused. This file plans one upgrade runbook
// as if a new kernel were available, and turns the plan into the answer:
//
//   - blocked, if anything is refused;
//   - ready, if nothing is refused and everything could be planned;
//   - otherwise unknown, which is the state that the answer starts with.
//
// An upgradeRewriter edits the runbook's tasks so that they pretend to install that kernel. During planning, it also collects
// the held packages and the refusals about packages, which it keeps out of the plan.

// planAssumedUpdate plans a hypothetical kernel update and fills in answer. Unlike the session's inventory, site
// includes its secrets.
func (s *session) planAssumedUpdate(ctx context.Context, connect engine.Connect, site *inventory.Site, answer *readiness.Readiness) error {
	rewriter := upgradeRewriter{refused: map[string]module.Refusals{}, blocks: map[string]*engine.Rolling{}}
	book := *s.book
	book.Site = site
	book.Steps = rewriter.rewrite(book.Steps)
	s.startOnConnections(connect)
	defer func() { _ = s.Close() }() // it has only read
	plan, problems := s.engine.Plan(readiness.WithCheck(ctx), &book)
	if err := firstError(problems); err != nil {
		return err
	}
	s.fillReadiness(answer, plan, &rewriter)
	return nil
}

// fillReadiness derives the answer from the plan, and from what the rewriter has collected during planning.
func (s *session) fillReadiness(answer *readiness.Readiness, plan *engine.Plan, rewriter *upgradeRewriter) {
	answer.HeldPackages = rewriter.heldPackages
	addPolicyReview(answer, plan)

	// The problems of the cluster, with one remedy for all of them.
	answer.Problems, answer.Reason = obstaclesOf(plan)
	answer.Problems = append(answer.Problems, rewriter.packageRefusals()...)
	s.req.beforeApply = true // makes describeInvocation suggest `pxrun apply` instead of `pxrun plan`
	answer.Remedy = remedy.Merge(answer.Problems, nil, s.describeInvocation("plan"))
	answer.Unchecked = uncheckedParts(s.doc, s.book)

	// The problems of the settings: too little time, or an unattended run that nobody can approve.
	rewriter.addTimeReview(answer, plan, scheduleNamed(s.doc, answer.Schedule), s.c.AcceptedProblems(s.doc, s.req), s.c.Now())
	if answer.Schedule != "" {
		*answer = answer.With(rewriter.refuseWithoutApprover(s.doc, plan)...)
	}

	fullyPlanned := answer.Reason == ""
	if len(answer.Problems) > 0 {
		answer.State = readiness.Blocked
	} else if fullyPlanned {
		answer.State = readiness.Ready
	}
}

// obstaclesOf returns the lasting refusals of a plan or, if there are none, those that end by themselves. unplanned is the first reason
// why a part of the runbook could not be planned at all, or "".
func obstaclesOf(plan *engine.Plan) (refused module.Refusals, unplanned string) {
	for _, t := range plan.Tasks {
		if t.Continue { // its failure does not stop the run
			continue
		}
		for _, h := range t.Hosts {
			repeatsEarlierObstacle := h.Follows != ""
			unreachableNodes := h.Away
			switch {
			case repeatsEarlierObstacle:
				continue
			case len(h.Refused)+len(unreachableNodes) > 0:
				refused = slices.Concat(refused, h.Refused, lists.Map(unreachableNodes, refuseUnreachable))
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
	if lasting := readiness.Lasting(refused); len(lasting) > 0 {
		return lasting, unplanned
	}
	return refused, unplanned
}

func refuseUnreachable(away engine.Away) *module.Refusal {
	name := checks.Problem{Check: "reachable", Node: away.Host}.Name()
	return &module.Refusal{Host: away.Host, Gate: "connect", Saw: away.Error, Problem: name}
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

// borrowedConn is a connection that the Network owns, so Close does nothing.
type borrowedConn struct{ transport.Conn }

// Close implements transport.Conn.
func (borrowedConn) Close() error { return nil }
