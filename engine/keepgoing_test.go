package engine_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// altered is the module kv with traits, and with an edit to each change.
type altered struct {
	module.Module
	traits traits.Traits
	risk   module.Risk
	edit   func(*module.Change)
}

func (a altered) Traits() traits.Traits { return a.traits }

func (a altered) Spec() module.Spec {
	spec := a.Module.Spec()
	spec.Risk = a.risk
	return spec
}

func (a altered) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	changes, err := a.Module.Plan(ctx, t, args)
	for i := 0; a.edit != nil && i < len(changes); i++ {
		a.edit(&changes[i])
	}
	return changes, err
}

func TestWhatARunThatKeepsGoingStillDoes(t *testing.T) {
	type edit = func(*engine.Task)
	as := func(a altered) edit { return func(t *engine.Task) { a.Module = kvModule; t.Module = a } }
	set := func(key string, edits ...edit) engine.Step {
		keepsGoing := func(t *engine.Task) { t.OnFailure = engine.KeepGoing }
		return task(key, kv{Key: key, Value: "1"}, append([]edit{keepsGoing}, edits...)...)
	}
	refused := func(t *engine.Task) { t.Args = always(kv{Key: "no", Value: "1", Gate: "closed"}) }
	twoChanges := func(t *engine.Task) { t.Args = always(kv{Key: "/bad", Value: "1", Extra: "second"}) }
	stops := func(t *engine.Task) { t.OnFailure = engine.Stop }
	refers := func(t *engine.Task) {
		t.Refers = func(*engine.Item) []engine.Ref { return []engine.Ref{{Path: "site//bad"}} }
	}
	twoItems := func(t *engine.Task) {
		t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) {
			return []engine.Item{{Key: "/bad", Value: cty.True}, {Key: "second", Value: cty.True}}, nil, nil
		}
		t.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
			return &kv{Key: s.Item.Key, Value: "1"}, nil, nil
		}
	}
	mounts := as(altered{traits: traits.Traits{Makes: traits.Ref{Thing: traits.Path, In: "key"}}})
	guards := as(altered{traits: traits.Traits{Guards: true}})
	destroys := as(altered{edit: func(c *module.Change) { c.Risk = module.RiskDestructive }})
	disrupts := as(altered{risk: module.RiskDisruptive, edit: func(c *module.Change) { c.Risk = module.RiskDisruptive }})
	independent := as(altered{edit: func(c *module.Change) { c.Independent = true }})
	block := func(steps ...engine.Step) engine.Step {
		return &engine.Rolling{Name: "r", Over: hostList("a"), Steps: steps}
	}

	for name, c := range map[string]struct {
		steps []engine.Step
		done  string
	}{
		"after a failure":            {[]engine.Step{set("/bad")}, "last"},
		"after a refusal":            {[]engine.Step{set("x", refused)}, "last"},
		"not after any other task":   {[]engine.Step{set("/bad", stops)}, ""},
		"the other items":            {[]engine.Step{set("x", twoItems)}, "last second"},
		"not the other changes":      {[]engine.Step{set("x", twoChanges)}, "last"},
		"independent changes":        {[]engine.Step{set("x", twoChanges, independent, stops)}, "last second"},
		"no task that refers to it":  {[]engine.Step{set("/bad"), set("x", refers)}, "last"},
		"nothing below a lost mount": {[]engine.Step{set("/bad", mounts), set("/bad/x"), set("/badge")}, "/badge last"},
		"no harm after a check":      {[]engine.Step{set("x", refused, guards), set("y", destroys)}, "last"},
		"no outage after a check":    {[]engine.Step{set("x", refused, guards), set("y", disrupts)}, "last"},
		"no second outage":           {[]engine.Step{set("/bad", disrupts), set("y", disrupts)}, "last"},
		"a wipe after another task":  {[]engine.Step{set("x", refused), set("y", destroys)}, "last y"},
		"not the rest of a block":    {[]engine.Step{block(set("/bad"), set("x"))}, "last"},
		"no block with a refusal":    {[]engine.Step{block(set("x"), set("y", refused))}, "last"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a")
			a := w.machines["a"]
			a.onSet = func(_ context.Context, key, value string) error {
				if key == "/bad" {
					return errors.New("broken")
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				a.values[key] = value
				return nil
			}
			_, err := w.engine(t).apply(t, w.runbook(append(c.steps, set("last"))...))
			require.Error(t, err)
			require.ElementsMatch(t, strings.Fields(c.done), slices.Collect(maps.Keys(a.values)))
		})
	}
}
