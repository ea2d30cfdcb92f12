package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/stretchr/testify/require"
)

func TestOverridesAreRewrittenOnce(t *testing.T) {
	advised := func(t *engine.Task) { t.Advise = func(override string) string { return override + "[advised]" } }
	refusal := func() error { return fmt.Errorf("wrapped: %w", &module.Refusal{Gate: "closed"}) }
	for _, refusesAt := range []int{1, 2, 0} { // in the plan, in the run's own plan, in the change
		plans := 0
		m := module.Define(module.Spec{Name: "kv", Summary: "refuses"}, module.Funcs[kv, kvOut]{Plan: func(context.Context, module.Target, kv) ([]module.Change, error) {
			if plans++; plans == refusesAt {
				return nil, refusal()
			}
			return []module.Change{{ID: "x", Apply: func(context.Context, module.Target) error { return refusal() }}}, nil
		}})
		w := newWorld("a")
		g := w.engine(t)
		s, err := g.apply(t, w.runbook(task("one", kv{}, advised, func(t *engine.Task) { t.Module = m })))
		require.Equal(t, engine.ExitRefused, engine.ExitCode(s, err))
		require.Regexp(t, `override: \[advised\]$`, s.Steps[0].Hosts[0].Error)
		require.Len(t, s.Refused, 1)
		require.Equal(t, []string{"a", "[advised]"}, []string{s.Refused[0].Host, s.Refused[0].Override})
		require.Contains(t, bodies[event.RunDone](g.rec)[0].Reason, "site/one")
	}
}

func TestTheNextStepOfAnErrorIsRewritten(t *testing.T) {
	m := module.Define(module.Spec{Name: "kv", Summary: "fails"}, module.Funcs[kv, kvOut]{Plan: func(context.Context, module.Target, kv) ([]module.Change, error) {
		return []module.Change{{ID: "x", Apply: func(context.Context, module.Target) error { return errors.New("old\n  next: old") }}}, nil
	}})
	w := newWorld("a")
	s, _ := w.engine(t).apply(t, w.runbook(task("one", kv{}, func(t *engine.Task) {
		t.Module, t.Advise = m, strings.NewReplacer("old", "new").Replace
	})))
	require.Contains(t, s.Steps[0].Hosts[0].Error, "old\n  next: new")
}

func TestAnOverrideIsRewrittenFromItsValue(t *testing.T) {
	refuse := func(context.Context, module.Target, kv) ([]module.Change, error) {
		return nil, &module.Refusal{Gate: "closed", Fix: "repair", Override: "text", Permission: "value"}
	}
	w := newWorld("a")
	s, _ := w.engine(t).apply(t, w.runbook(task("one", kv{}, func(t *engine.Task) {
		t.Module = module.Define(module.Spec{Name: "kv", Summary: "refuses"}, module.Funcs[kv, kvOut]{Plan: refuse})
		t.Advise = strings.ToUpper
		t.AdviseOverride = func(r *module.Refusal) string { return fmt.Sprint(r.Permission) }
	})))
	require.Contains(t, s.Steps[0].Hosts[0].Error, "fix: REPAIR\n  override: value")
}

func TestEachNextStepIsRewrittenFromItsValue(t *testing.T) {
	failure := func(attribute string) error {
		return fmt.Errorf("wrapped: %w", permit.WithNextStep(errors.New("late"), permit.Attribute(attribute).After("raise ")))
	}
	fail := func(context.Context, module.Target, kv) ([]module.Change, error) {
		return nil, errors.Join(failure("one"), failure("two"), errors.New("late\n  next: raise three"))
	}
	w := newWorld("a")
	s, _ := w.engine(t).apply(t, w.runbook(task("one", kv{}, func(t *engine.Task) {
		t.Module = module.Define(module.Spec{Name: "kv", Summary: "fails"}, module.Funcs[kv, kvOut]{Plan: fail})
		t.AdviseFix = func(r *module.Refusal) string { return "--arg " + permit.FixOf(r).Settings()[0].Attribute }
	})))
	require.Regexp(t, `(?s)next: --arg one.*next: --arg two.*next: raise three`, s.Steps[0].Hosts[0].Error)
}
