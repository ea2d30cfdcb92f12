package controller

import (
	"context"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/lua"
)

// Suppose that a Lua script opens a ticket with an HTTP POST. No host changes, but the request should still appear in the plan,
// need approval, and not be sent again by a resume. So this file turns such an outside.Action into a task.
//
// A script is executed twice: in a preview, which makes its plan, and then in the run. Messages and reports are actions too.
// They only inform people (Kind.Informs), so the rules for them are looser.

// sendHTTPRequest handles every HTTP request of a script. send does the actual sending.
func (s *scriptRun) sendHTTPRequest(ctx context.Context, r lua.Request, send func(context.Context) error) error {
	a := outside.HTTP(r.Method, r.Server, r.Changes)
	if r.Changes && s.previews {
		// A preview gives the script an empty response. If the script then fails, a hint names the last skipped call.
		s.updateNotes(func(n *scriptNotes) { n.skipped = "http." + a.Name + " to " + a.To })
	}
	return s.runExternalAction(ctx, a, send)
}

// runExternalAction adds the action to the plan in a preview, and sends it in the run. A mere read is sent in both.
func (s *scriptRun) runExternalAction(ctx context.Context, a outside.Action, send func(context.Context) error) error {
	if a.Reads {
		sender := outside.DoorOf(s.series.Target()) // It calls send, except in a rehearsal.
		return sender.Send(ctx, a, send)
	}
	path := s.path(ctx, a.Name)
	call := replay.CallOf(ctx)
	const imperative = true // Like a command, the action cannot tell whether it is needed.
	if !a.Kind.Informs() && s.previews {
		s.noteCall(ctx, call, path)           // This lets the run find the call in the approved plan.
		_ = call.BeginChange(ctx, imperative) // It cannot fail, since a preview writes no journal.
	}
	beforeSending := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveSending(ctx, a, p); err != nil {
			s.noteUnstartedTask(path, err)
			return err
		}
		if err := call.BeginChange(ctx, imperative); err != nil {
			return err
		}
		return s.recordForTakeover(ctx, a)
	}
	return s.series.Send(ctx, path, a, beforeSending, send) // A preview calls neither function.
}

// approveSending returns nil if the action may be sent.
func (s *scriptRun) approveSending(ctx context.Context, a outside.Action, p *engine.Plan) error {
	hasApprovedPlan := s.approvedPlan != nil
	canGetApproval := hasApprovedPlan || s.c.Prompter != nil || s.req.AutoApprove
	switch {
	case hasApprovedPlan && a.Kind.Informs(): // A report or message depends on results that the plan may lack.
		return nil
	case canGetApproval:
		return s.approveChanges(ctx, p, replay.CallOf(ctx))
	case a.Kind.Informs():
		return nil
	default: // Allow the request, because cron jobs that change no host do not pass --auto-approve.
		return s.warnOnceOfUnapprovedRequests(ctx)
	}
}

func (s *scriptRun) warnOnceOfUnapprovedRequests(ctx context.Context) (err error) {
	s.warnUnapproved.Do(func() {
		const text = "requests are sent without approval, since there is no terminal; use --auto-approve, or --check to preview them"
		err = s.bus.Emit(ctx, "", "", event.Warning{Text: text})
	})
	return err
}

// recordForTakeover starts to copy the run's journal to its hosts. Without that copy, another controller that takes the run
// over would send the requests of completed steps again.
func (s *scriptRun) recordForTakeover(ctx context.Context, a outside.Action) error {
	// No other controller takes over `pxrun run FILE.lua`, and a repeated report or message does no harm.
	if fromCommandLine := !s.hasRunbookBlock(); fromCommandLine || a.Kind.Informs() {
		return nil
	}
	hosts := s.run.History().Hosts
	if s.book.Cluster == nil && s.script.Hosts != nil {
		hosts = s.script.Hosts
	}
	s.mirror.AddCandidates(hosts)
	return s.mirror.Start(ctx)
}
