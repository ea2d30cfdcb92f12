package engine_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func planOfChange(c module.Change) *engine.Plan {
	c.ID, c.Host = "x", "a"
	hosts := []engine.HostPlan{{Host: "a", Changes: []module.Change{c}}}
	return &engine.Plan{Format: engine.PlanFormat, Tasks: []engine.TaskPlan{{Step: "t", Hosts: hosts}}}
}

// stored saves and loads a plan. old leaves out what older versions did not write.
func stored(t *testing.T, p *engine.Plan, old bool) *engine.Plan {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, p.Save(&file, func(s string) string { return strings.ReplaceAll(s, "hunter", "(secret)") }))
	var fields map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(file.Bytes(), &fields))
	require.Contains(t, fields, "facts_digest")
	if old {
		delete(fields, "facts_digest")
		delete(fields, "values_digest")
	}
	text, err := json.Marshal(fields)
	require.NoError(t, err)
	loaded, err := engine.LoadPlan(bytes.NewReader(text))
	require.NoError(t, err)
	return loaded
}

func TestSavedPlansCompareFactsAndNotWording(t *testing.T) {
	says := func(summary string, facts ...any) module.Change {
		return module.Change{Summary: summary, Facts: append([]any{}, facts...)}
	}
	upgrade := func(summary, version, effects string) module.Change {
		c := says(summary)
		c.After, c.Prose = map[string]any{"qemu": version, "effects": effects}, []string{"effects"}
		return c
	}
	temporary := func(undo, final string) module.Change {
		c := says("drain a")
		c.Undo, c.Final = &module.Undo{Host: "a", Summary: undo}, final
		return c
	}
	for name, test := range map[string]struct {
		saved, now module.Change
		same       bool
	}{
		"reworded":            {says("see that a is well"), says("check that a is healthy"), true},
		"reworded with facts": {says("move vm 1, live", "live"), says("migrate vm 1 (live)", "live"), true},
		"undo and final":      {temporary("forget a", "no way back"), temporary("delete the record", "irreversible"), true},
		"explanation":         {upgrade("upgrade", "9.1", "started anew"), upgrade("upgrade", "9.1", "restarted"), true},
		"a masked secret":     {says("run hunter", "hunter"), says("run hunter", "hunter"), true},

		"another version":    {upgrade("upgrade", "9.1", "x"), upgrade("install", "9.2", "x"), false},
		"another mode":       {says("move vm 1, live", "live"), says("migrate vm 1 (restart)", "restart"), false},
		"a part of a name":   {says("move to alpha-b", "alpha-b"), says("migrate to alpha", "alpha"), false},
		"a shorter command":  {says("run rm a b", "rm a b"), says("run rm a", "rm a"), false},
		"a longer command":   {says("run a", "a"), says("run run a", "run a"), false},
		"one guest fewer":    {says("stop 1, 2", []string{"1", "2"}), says("halt 1", []string{"1"}), false},
		"no list any more":   {says("note a; left: web", "web"), says("record a"), false},
		"no suffix any more": {says("move a through HA", true), says("move a", false), false},
		"another secret":     {says("run hunter", "hunter"), says("run (secret)", "(secret)"), false},
		"no longer final":    {temporary("forget a", "no way back"), temporary("forget a", ""), false},
		"facts not declared": {module.Change{Summary: "set red"}, module.Change{Summary: "set blue"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, old := range []bool{false, true} {
				err := stored(t, planOfChange(test.saved), old).Same(planOfChange(test.now))
				require.Equal(t, test.same, err == nil, "old file: %t: %v", old, err)
			}
		})
	}
}

func TestANewSavedPlanSurvivesAnyWording(t *testing.T) {
	saved := planOfChange(module.Change{Summary: "install 9", Facts: []any{}})
	now := planOfChange(module.Change{Summary: "install 9: it replaces 8; see the manual", Facts: []any{}})
	require.NoError(t, stored(t, saved, false).Same(now))
}
