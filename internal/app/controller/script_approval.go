package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// look decides whether a task of the script may make its changes.
func (s *scriptRun) look(ctx context.Context, p *engine.Plan) error {
	s.asking.Lock()
	defer s.asking.Unlock()
	if s.all || s.req.approvesUnseen() {
		return nil
	}
	var unshown []string
	if s.shown != nil {
		if unshown = s.shown.take(p, s.stemOf); len(unshown) == 0 {
			return nil
		}
	}
	attended := s.c.Prompter != nil && s.detacher == nil && !s.req.amongOthers
	switch {
	case attended:
		return s.ask(ctx, p)
	case s.shown == nil:
		return errors.New("no terminal to ask for approval; use --auto-approve, or --check to preview the changes")
	case s.shown.incomplete: // whoever approved the plan was told that more may come
		return nil
	}
	return &engine.StaleError{Differences: unshown}
}

func (s *scriptRun) ask(ctx context.Context, p *engine.Plan) error {
	if s.shown != nil {
		s.note("the script has come to a change that its plan did not show")
	}
	return s.c.View.Suspend(func() (err error) {
		s.all, err = s.c.Prompter.ApproveTask(ctx, p)
		return err
	})
}

// approvesUnseen reports whether the approval is for whatever the plan is, not for one that somebody has read.
func (r Request) approvesUnseen() bool { return r.AutoApprove && (r.Saved == nil || r.agreed) }

// shownChanges are the parts of a script's approved plan that its run has not come to yet.
type shownChanges struct {
	left       []hostChanges
	incomplete bool
	// dated says that the script has read the clock, so that a name with the time in it differs in the run.
	dated bool
}

// hostChanges is what one task does on one host.
type hostChanges struct {
	// stem is the task's path without its number, which depends on the order of parallel functions.
	stem string
	engine.HostPlan
}

func changesByHost(p *engine.Plan, stemOf func(path string) string) (all []hostChanges) {
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			all = append(all, hostChanges{stemOf(t.Step), engine.HostPlan{Deferred: t.Deferred}})
		}
		for _, h := range t.Hosts {
			h.Changes = slices.DeleteFunc(slices.Clone(h.Changes), func(c module.Change) bool { return c.Asks })
			if len(h.Changes) > 0 || h.Deferred != "" {
				all = append(all, hostChanges{stemOf(t.Step), h})
			}
		}
	}
	return all
}

func newShownChanges(p *engine.Plan, stemOf func(string) string, dated bool) *shownChanges {
	return &shownChanges{left: changesByHost(p, stemOf), incomplete: len(p.Incomplete) > 0, dated: dated}
}

// take crosses off what a task is about to do, and lists what the plan did not show. A command that was shown once is
// approved once.
func (s *shownChanges) take(p *engine.Plan, stemOf func(string) string) (unshown []string) {
	for _, now := range changesByHost(p, stemOf) {
		i := slices.IndexFunc(s.left, func(was hostChanges) bool { return was.covers(now) })
		if i < 0 && s.dated {
			i = slices.IndexFunc(s.left, func(was hostChanges) bool { return was.coversButForTime(now) })
		}
		switch {
		case i < 0:
			unshown = append(unshown, now.describe()...)
		case s.left[i].Host != "": // a task that was deferred as a whole stands for all its hosts
			s.left = slices.Delete(s.left, i, i+1)
		}
	}
	return unshown
}

func (h hostChanges) describe() (lines []string) {
	if h.Deferred != "" {
		return []string{"was not planned: task " + h.stem}
	}
	for _, c := range h.Changes {
		lines = append(lines, fmt.Sprintf("was not planned on %s: %s", c.Host, c.Summary))
	}
	return lines
}

func (h hostChanges) sameTask(now hostChanges) bool {
	return h.stem == now.stem && (h.Host == "" || (h.Host == now.Host && h.Item == now.Item))
}

// covers is the engine's rule for a task of the files. A script computes the arguments of its tasks, so the commands and
// the new values must be the same too.
func (h hostChanges) covers(now hostChanges) bool {
	if !h.sameTask(now) || !h.Covers(now.Changes) {
		return false
	}
	for _, c := range now.Changes {
		i := slices.IndexFunc(h.Changes, func(was module.Change) bool { return was.ID == c.ID })
		if i >= 0 && h.Changes[i].Predicted == "" && outcome(h.Changes[i]) != outcome(c) {
			return false
		}
	}
	return true
}

var digits = lazy.Compile(`\d+`)

func (h hostChanges) coversButForTime(now hostChanges) bool {
	undated := func(c module.Change) string {
		return digits.ReplaceAllString(fmt.Sprint(c.ID, c.Action, c.Risk, outcome(c)), "0")
	}
	same := func(was, c module.Change) bool {
		return was.Host == c.Host && c.Risk != module.RiskDestructive && undated(was) == undated(c)
	}
	return h.sameTask(now) && slices.EqualFunc(h.Changes, now.Changes, same)
}

// outcome is the command of a change, or else its new values.
func outcome(c module.Change) string {
	if c.Impact.Opaque {
		return c.Text()
	}
	if c.Varies {
		return ""
	}
	after, _ := json.Marshal(c.After) // a module must show values that JSON can hold
	return string(after)
}
