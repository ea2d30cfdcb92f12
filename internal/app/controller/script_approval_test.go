package controller

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/assert"
)

func planOfChanges(changes ...module.Change) *engine.Plan {
	p := &engine.Plan{}
	for _, c := range changes {
		p.Tasks = append(p.Tasks, engine.TaskPlan{Step: "job/task", Hosts: []engine.HostPlan{{Host: c.Host, Changes: []module.Change{c}}}})
	}
	return p
}

func TestWithoutAPersonAScriptKeepsToItsPlan(t *testing.T) {
	command := func(host, text string) module.Change {
		return module.Change{ID: host + "/run", Host: host, Action: module.Run, Summary: text, Impact: module.Impact{Opaque: true}}
	}
	write := func(text string) module.Change {
		return module.Change{ID: "a/file", Host: "a", Action: module.Update, After: text}
	}
	remove := func(name string) module.Change {
		return module.Change{ID: name, Host: "a", Action: module.Delete, Risk: module.RiskDestructive}
	}
	touch := command("a", "touch log-0200")
	for name, c := range map[string]struct {
		run                *engine.Plan
		call               *replay.Call
		incomplete, unseen bool
		approved           bool
	}{
		"in another order":         {run: planOfChanges(write("x"), touch), approved: true},
		"twice":                    {run: planOfChanges(touch, touch)},
		"on another host":          {run: planOfChanges(command("b", "touch log-0200"))},
		"another command":          {run: planOfChanges(command("a", "rm log-0200"))},
		"other content":            {run: planOfChanges(write("y"))},
		"another number":           {run: planOfChanges(command("a", "touch log-0201"))},
		"with another input":       {run: planOfChanges(touch), call: &replay.Call{Digest: "other"}},
		"another deletion":         {run: planOfChanges(remove("snap-2"))},
		"after an incomplete plan": {run: planOfChanges(write("y")), incomplete: true, approved: true},
		"with --auto-approve":      {run: planOfChanges(write("y")), unseen: true, approved: true},
	} {
		s := (&session{c: &Controller{}, req: Request{AutoApprove: true, Saved: &SavedPlan{}}}).newScriptRun(nil)
		if c.unseen {
			s.req.Saved = nil
		}
		s.approvedPlan = newChecklist(planOfChanges(touch, write("x"), remove("snap-1")), s.stemOf, nil)
		s.approvedPlan.incomplete = c.incomplete
		err := s.approveChanges(t.Context(), c.run, c.call)
		if c.approved {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, "was not planned", name)
		}
	}
}

func TestAnErrorInACompletePreviewKeepsTheRunFromStarting(t *testing.T) {
	busy, mistake := planOfChanges(module.Change{}), errors.New("nil")
	assert.False(t, runsDespite(mistake, busy, false))
	assert.False(t, runsDespite(&verdictError{}, &engine.Plan{}, false))
	assert.True(t, runsDespite(&verdictError{}, busy, false), "a script that notifies and then fails")
	assert.True(t, runsDespite(&verdictError{}, &engine.Plan{}, true), "a check that prints its report and then fails")
	assert.True(t, runsDespite(mistake, &engine.Plan{Incomplete: []preview.Gap{{Line: 3}}}, false))
}

func TestAScriptTakesNoMoreHostsOutThanItsPlanShowed(t *testing.T) {
	s := (&session{c: &Controller{}, req: Request{AutoApprove: true}}).newScriptRun(nil)
	s.approvedPlan = newChecklist(&engine.Plan{Blocks: []engine.BlockPlan{{Name: "nodes", AtOnce: 1, Limit: 1}}}, s.stemOf, nil)
	now := &engine.Plan{Blocks: []engine.BlockPlan{{Name: "nodes", AtOnce: 2}}}
	assert.NoError(t, s.approveChanges(t.Context(), now, nil))
	assert.Equal(t, 1, now.Blocks[0].Limit)
}

func TestTheCertainPartOfAnIncompletePlanIsBinding(t *testing.T) {
	command := func(text string) *engine.Plan {
		return planOfChanges(module.Change{Host: "a", Action: module.Run, Summary: text, Impact: module.Impact{Opaque: true}})
	}
	s := (&session{c: &Controller{}, req: Request{AutoApprove: true, Saved: &SavedPlan{}}}).newScriptRun(nil)
	s.approvedPlan = newChecklist(command("rm 1"), s.stemOf, nil)
	s.approvedPlan.incomplete = true
	s.approvedPlan.calls = map[string]plannedCall{"job/task": {Certainty: preview.Certainty{Fixed: true}}}
	other := &replay.Call{Digest: "other"}
	assert.IsType(t, &engine.StaleError{}, s.approveChanges(t.Context(), command("rm 2"), other))
	assert.NoError(t, s.approveChanges(t.Context(), command("rm 1"), nil))
	assert.NoError(t, s.approveChanges(t.Context(), command("rm 2"), other), "after the certain part")
}
