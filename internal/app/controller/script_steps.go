package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/lua"
)

// scriptSteps keep the steps of a script in the journal.
type scriptSteps struct {
	run   *scriptRun
	begun map[string]time.Time // guarded by run.mu
}

// Begin begins a step, unless an earlier process of the run has been through it.
func (k *scriptSteps) Begin(ctx context.Context, name string) (lua.Value, bool, error) {
	s := k.run
	name = s.prefix + name
	s.mu.Lock()
	_, twice := k.begun[name]
	k.begun[name] = s.c.Now()
	s.mu.Unlock()
	if twice {
		return nil, false, fmt.Errorf("duplicate step name %q: results are recorded by name, so each step name must be unique", name)
	}
	scope := replay.Of(ctx)
	result, over := s.completedStep(scope, name)
	switch {
	case s.previews || (scope != nil && scope.InCompletedStep()):
		return result, over, nil
	case over:
		return result, true, s.bus.Emit(ctx, "", "", event.StageDone{Stage: name, Result: result, Before: true})
	}
	return nil, false, s.bus.Emit(ctx, "", "", event.StageStarted{Stage: name})
}

// completedStep gives the result of a step that an earlier process has completed, and whose work is still in place.
func (s *scriptRun) completedStep(scope *replay.Scope, name string) (result lua.Value, over bool) {
	if s.past == nil || (scope != nil && scope.IsReopened(name)) {
		return nil, false
	}
	result, over = s.past.Stages[name]
	return result, over
}

// End writes the result down, so that the step is not done again.
func (k *scriptSteps) End(ctx context.Context, name string, result lua.Value) error {
	s := k.run
	name = s.prefix + name
	if s.previews {
		return nil
	}
	if hidesSecret(result, s.c.Secrets.Redact) {
		return fmt.Errorf("the result of %q contains a secret, which must not be in the journal", name)
	}
	s.mu.Lock()
	at := k.begun[name]
	s.mu.Unlock()
	return s.bus.Emit(ctx, "", "", event.StageDone{Stage: name, Result: result, Duration: s.c.Now().Sub(at)})
}

// hidesSecret reports whether the journal would keep something else than the value, since texts of it are masked.
func hidesSecret(v lua.Value, redact func(string) string) bool {
	switch v := v.(type) {
	case string:
		return redact(v) != v
	case []lua.Value:
		return slices.ContainsFunc(v, func(item lua.Value) bool { return hidesSecret(item, redact) })
	case map[string]lua.Value:
		for name, item := range v {
			if redact(name) != name || hidesSecret(item, redact) {
				return true
			}
		}
	}
	return false
}
