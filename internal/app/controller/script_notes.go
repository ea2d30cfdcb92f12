package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// scriptNotes collects what explains a script's outcome and is not reported when it happens.
type scriptNotes struct {
	unstarted []unstartedTask
	skipped   string   // the last command or request that --check did not perform
	excluded  string   // the host that --limit hid from the last call of hosts()
	foreign   []string // nodes of other clusters that have had their warning
}

// unstartedTask is a task that was refused or not approved.
type unstartedTask struct {
	name string
	err  error
}

// warnings are the notes that apply to a script that ended with the error failed, which may be nil.
func (n scriptNotes) warnings(failed error) []string {
	var all []string
	for _, t := range n.unstarted {
		if failed == nil || !strings.Contains(failed.Error(), t.err.Error()) {
			all = append(all, fmt.Sprintf("task %s did not start: %s", t.name, t.err))
		}
	}
	if n.excluded != "" && failed != nil {
		all = append(all, fmt.Sprintf("hosts() did not return %s because --limit excludes it; add it to --limit, or skip hosts that are not found", n.excluded))
	}
	if n.skipped != "" {
		all = append(all, fmt.Sprintf(
			"calls that may change something were skipped and returned empty output (last: %s); pass {changes = false} to calls that only read", n.skipped))
	}
	return all
}

func (s *scriptRun) updateNotes(update func(*scriptNotes)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	update(&s.notes)
}

// runSteps hands steps to the engine and remembers why they did not start, since the script may catch the error.
func (s *scriptRun) runSteps(ctx context.Context, path string, steps []engine.Step) (engine.TaskResult, error) {
	if s.trial {
		return s.trySteps(ctx, steps)
	}
	call := replay.CallOf(ctx)
	s.noteCall(ctx, call, lists.Map((&engine.Runbook{Steps: steps}).Tasks(), func(t *engine.Task) string { return t.Path })...)
	approved := false
	result, err := s.series.Do(ctx, steps, func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveChanges(ctx, p, call); err != nil {
			return err
		}
		approved = true
		return call.Begin(ctx, runsCommands(p))
	})
	if s.previews && result.Changed {
		_ = call.Begin(ctx, false) // a plan writes nothing
	}
	if err != nil {
		call.Fail()
	}
	if err != nil && (!approved || result.Status == "") && !s.previews && !errors.Is(err, engine.ErrInterrupted) {
		s.updateNotes(func(n *scriptNotes) {
			n.unstarted = append(n.unstarted, unstartedTask{strings.TrimPrefix(path, s.book.Name+"/"), err})
		})
	}
	if result.Changed {
		s.changed.Add(1)
	}
	return result, err
}
