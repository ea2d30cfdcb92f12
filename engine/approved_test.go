package engine_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestApplyDoesOnlyWhatThePlanShowed(t *testing.T) {
	type (
		change = module.Change
		fields = map[string]any
	)
	update := func(before, after any) change {
		return change{ID: "a", Action: module.Update, Before: before, After: after}
	}
	forecast := func(c change) change { c.Predicted = "it depends"; return c }
	one := update(fields{"x": 1}, fields{"x": 2})
	two := update(fields{"x": 1, "y": 1}, fields{"x": 2, "y": 2})
	remove := change{ID: "a", Action: module.Delete}
	wipe := change{ID: "a", Action: module.Create, Risk: module.RiskDestructive}
	seal := change{ID: "a", Action: module.Update, Final: "It stays."}
	const noY, deletion = "the plan showed no change of y", "is a deletion, and was not planned"
	for name, test := range map[string]struct {
		planned, now change
		sensitive    bool
		refusal      string
	}{
		"the same fields":      {planned: two, now: two},
		"a risk has ended":     {planned: change{ID: "a", Action: module.Delete, Risk: module.RiskDisruptive}, now: remove},
		"a risk has begun":     {planned: remove, now: change{ID: "a", Action: module.Delete, Risk: module.RiskDisruptive}, refusal: "was planned as"},
		"fewer fields":         {planned: two, now: one},
		"another old value":    {planned: one, now: update(fields{"x": 7}, fields{"x": 2})},
		"one more field":       {planned: one, now: two, refusal: noY},
		"a field is removed":   {planned: one, now: update(fields{"x": 1, "y": 1}, fields{"x": 2}), refusal: noY},
		"a field is added":     {planned: one, now: update(fields{"x": 1}, fields{"x": 2, "y": 1}), refusal: noY},
		"a field that stays":   {planned: one, now: update(fields{"x": 1, "y": 1}, fields{"x": 2, "y": 1})},
		"one that was to stay": {planned: update(fields{"x": 1, "y": 2}, fields{"x": 2, "y": 2}), now: two, refusal: noY},
		"typed maps":           {planned: one, now: update(nil, map[string]string{"y": "1"}), refusal: noY},
		"another text":         {planned: update("a", "c"), now: update("b", "c")},
		"a text and a mode":    {planned: update("a", "b"), now: update(nil, fields{"content": "b", "y": 1}), refusal: noY},
		"a text, not a mode":   {planned: one, now: update("a", "b"), refusal: "no change of content"},
		"keys that vary":       {planned: one, now: change{ID: "a", Action: module.Update, After: fields{"y": 1}, Varies: true}},
		"hidden values":        {planned: two, now: one, sensitive: true},
		"one more hidden":      {planned: one, now: two, sensitive: true, refusal: noY},
		"a final step":         {planned: update(nil, nil), now: seal, refusal: "was planned as"},
		"a planned final step": {planned: seal, now: seal},

		"forecast without values":  {planned: forecast(update(nil, nil)), now: two},
		"forecast of one field":    {planned: forecast(one), now: two, refusal: noY},
		"forecast, another change": {planned: forecast(one), now: change{ID: "b", Action: module.Create}},
		"forecast, a deletion":     {planned: forecast(one), now: remove, refusal: deletion},
		"forecast of the deletion": {planned: forecast(remove), now: remove},
		"forecast of another one":  {planned: forecast(remove), now: change{ID: "b", Action: module.Delete}, refusal: deletion},
		"forecast, an own note":    {planned: forecast(one), now: change{ID: "b", Action: module.Delete, Implied: true}},
		"forecast, a wipe":         {planned: forecast(change{ID: "a", Action: module.Create}), now: wipe, refusal: "is destructive"},
		"forecast of the wipe":     {planned: forecast(wipe), now: wipe},
		"forecast, a final step":   {planned: forecast(one), now: seal, refusal: "this change cannot be undone"},
		"forecast of a final step": {planned: forecast(seal), now: seal},
	} {
		t.Run(name, func(t *testing.T) {
			next, made := test.planned, false
			m := module.Define(module.Spec{Name: "thing", Summary: "a thing"}, module.Funcs[kv, kvOut]{
				Plan: func(context.Context, module.Target, kv) ([]change, error) {
					if made {
						return nil, nil
					}
					c := next
					c.Host, c.Summary = "a", "change it"
					c.Apply = func(context.Context, module.Target) error { made = true; return nil }
					return []change{c}, nil
				},
				Read: func(context.Context, module.Target, kv) (kvOut, error) { return kvOut{}, nil },
			})
			w := newWorld("a")
			g := w.engine(t)
			rb := w.runbook(task("thing", kv{}, func(t *engine.Task) { t.Module, t.Sensitive = m, test.sensitive }))
			plan, problems := g.Plan(t.Context(), rb)
			require.Empty(t, problems)
			var saved bytes.Buffer
			require.NoError(t, plan.Save(&saved, nil))
			require.NotRegexp(t, "(?i)varies|hidden", saved.String(), "the digests of saved plans must not change")

			next = test.now
			summary, err := g.Apply(t.Context(), rb, plan)
			require.Equal(t, test.refusal == "", made)
			if test.refusal == "" {
				require.NoError(t, err)
			} else {
				require.Contains(t, summary.Steps[0].Hosts[0].Error, test.refusal)
			}
		})
	}
}
