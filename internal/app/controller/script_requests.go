package controller

import (
	"context"
	"errors"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/lua"
)

// A script can act on other things than hosts: it can send an HTTP request or a message, or save a report. Such an
// outside.Action is planned, approved and recorded like a change on a host. Reports and messages only inform people
// (Kind.Informs), so the rules for them are looser.

// sendHTTPRequest handles every HTTP request of a script.
func (s *scriptRun) sendHTTPRequest(ctx context.Context, r lua.Request, send func(context.Context) error) error {
	a := outside.HTTP(r.Method, r.Server, r.Changes)
	if r.Changes && s.previews {
		// A preview gives the script an empty response. If the script then fails, a hint names the last skipped call.
		s.updateNotes(func(n *scriptNotes) { n.skipped = "http." + a.Name + " to " + a.To })
	}
	return s.runExternalAction(ctx, a, send)
}

// runExternalAction runs an action that does not go through a host, such as an HTTP request. Unless it only reads, the
// action becomes a task.
func (s *scriptRun) runExternalAction(ctx context.Context, a outside.Action, send func(context.Context) error) error {
	if a.Reads {
		return outside.DoorOf(s.series.Target()).Send(ctx, a, send)
	}
	path := s.path(ctx, a.Name)
	call := replay.CallOf(ctx)           // the entry in the log that a resume replays; Begin marks it as a change
	const imperative = true              // like a command, the action cannot tell whether it is needed
	if !a.Kind.Informs() && s.previews { // a preview never calls beforeSending, so the call is marked here
		s.noteCall(ctx, call, path)           // lets the run match this call with its approved task
		_ = call.BeginChange(ctx, imperative) // cannot fail, since a preview writes no journal
	}
	beforeSending := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveSending(ctx, a, p); err != nil {
			if !errors.Is(err, engine.ErrInterrupted) { // keep the error for a warning, since the script may catch it
				task := unstartedTask{strings.TrimPrefix(path, s.book.Name+"/"), err}
				s.updateNotes(func(n *scriptNotes) { n.unstarted = append(n.unstarted, task) })
			}
			return err
		}
		if err := call.BeginChange(ctx, imperative); err != nil {
			return err
		}
		// No other machine takes over `pxrun run FILE.lua`, and a repeated report or message does no harm.
		if fromCommandLine := !s.declared(); fromCommandLine || a.Kind.Informs() {
			return nil
		}
		return s.recordOnHosts(ctx)
	}
	return s.series.Send(ctx, path, a, beforeSending, send)
}

// recordOnHosts starts the run's record on those of its hosts that answer. Without one, a machine that takes the run over
// would send the requests of completed steps again.
func (s *scriptRun) recordOnHosts(ctx context.Context) error {
	hosts := s.run.History().Hosts
	if s.book.Cluster == nil && s.script.Hosts != nil {
		hosts = s.script.Hosts
	}
	s.mirror.AddCandidates(hosts) // the hosts that may keep the record
	return s.mirror.Start(ctx)
}

// approveSending asks for approval of an external action, as for any task. p is the plan of just this action. If the script
// has neither an approved plan nor a terminal, the action is allowed with one warning for the whole run, because cron jobs
// that change no host do not pass --auto-approve.
func (s *scriptRun) approveSending(ctx context.Context, a outside.Action, p *engine.Plan) (err error) {
	scriptApproved := s.approvedPlan != nil
	if scriptApproved && a.Kind.Informs() { // a report or message depends on results that the plan may lack
		return nil
	}
	if scriptApproved || s.c.Prompter != nil || s.req.AutoApprove {
		return s.approveChanges(ctx, p, replay.CallOf(ctx))
	}
	if !a.Kind.Informs() {
		s.unasked.Do(func() {
			const text = "requests are sent without approval, since there is no terminal; use --auto-approve, or --check to preview them"
			err = s.bus.Emit(ctx, "", "", event.Warning{Text: text})
		})
	}
	return err
}
