package engine

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func sensitivePlan(key, summary, before, input string) *Plan {
	h := HostPlan{Host: "a", Changes: []module.Change{{ID: "x", Host: "a", Summary: summary, Before: before, Inputs: input}}}
	h.hide(&node{task: &Task{Sensitive: true}}, secret.NewRedactor())
	return &Plan{Format: PlanFormat, key: []byte(key), Tasks: []TaskPlan{{Step: "t", Hosts: []HostPlan{h}}}}
}

func TestASavedPlanComparesTheHiddenValuesOfASensitiveTask(t *testing.T) {
	var file bytes.Buffer
	require.NoError(t, sensitivePlan("key", "set", "hunter", "input").Save(&file, nil))
	require.NotContains(t, file.String(), "hunter")
	saved, err := LoadPlan(&file)
	require.NoError(t, err)
	for name, test := range map[string]struct {
		now  *Plan
		same bool
	}{
		"the same":                  {sensitivePlan("key", "set", "hunter", "input"), true},
		"another text":              {sensitivePlan("key", "put", "hunter", "input"), false},
		"another value":             {sensitivePlan("key", "set", "other", "input"), false},
		"another input":             {sensitivePlan("key", "set", "hunter", "other"), false},
		"another key":               {sensitivePlan("other", "set", "hunter", "input"), true},
		"another key, another text": {sensitivePlan("other", "put", "hunter", "input"), false},
	} {
		require.Equal(t, test.same, saved.Same(test.now) == nil, name)
	}
}

func TestASavedPlanCoversAChangeThatHasLostItsRisk(t *testing.T) {
	with := func(risk module.Risk) *Plan {
		h := HostPlan{Host: "a", Changes: []module.Change{{ID: "x", Host: "a", Risk: risk}}}
		return &Plan{Format: PlanFormat, Tasks: []TaskPlan{{Step: "t", Hosts: []HostPlan{h}}}}
	}
	saved := func(risk module.Risk) *Plan {
		var file bytes.Buffer
		require.NoError(t, with(risk).Save(&file, nil))
		plan, err := LoadPlan(&file)
		require.NoError(t, err)
		return plan
	}
	require.NoError(t, saved(module.RiskDisruptive).Same(with(module.RiskNone)))
	require.Error(t, saved(module.RiskDisruptive).Same(with(module.RiskDestructive)))
	require.Error(t, saved(module.RiskNone).Same(with(module.RiskDisruptive)))
}

func TestHiddenValuesAreNeverDigestedWithoutTheKey(t *testing.T) {
	digest := func(key string) string { return sensitivePlan(key, "set", "hunter", "").digests().ValuesDigest }
	require.Empty(t, digest(""))
	require.NotEqual(t, digest("one"), digest("two"))
	require.Equal(t, sensitivePlan("key", "set", "hunter", "a").digests().ChangesDigest, sensitivePlan("key", "set", "other", "b").digests().ChangesDigest)
}

// The digest of an earlier release cannot prove that the hidden values are the same.
func TestStoredValuesDigest(t *testing.T) {
	now := sensitivePlan("key", "set", "hunter", "fact")
	saved, err := LoadPlan(strings.NewReader(`{"format":1,"tasks":[],"digest":"` + now.Digest() + `","facts_digest":"f",
		"values_digest":"d39422f06c245d986178fda27f4430938bbae90e986464be4a921a24bf2601f8",
		"values_key_id":"0b8e5e571448cc96f8deabbdeab90cb693f90dd88cda4669dfa9888a7865066c"}`))
	require.NoError(t, err)
	require.ErrorContains(t, saved.Same(now), "Create a new plan")
}

func planOfHost(h HostPlan) *Plan {
	return &Plan{Format: PlanFormat, Tasks: []TaskPlan{{Step: "t", Hosts: []HostPlan{h}}}}
}

func planOfChange(c module.Change) *Plan { return planOfHost(HostPlan{Changes: []module.Change{c}}) }

// reloaded saves and loads a plan, without its secret.
func reloaded(t *testing.T, p *Plan) *Plan {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, p.Save(&file, func(s string) string { return strings.ReplaceAll(s, "hunter", secret.Masked) }))
	loaded, err := LoadPlan(&file)
	require.NoError(t, err)
	return loaded
}

func TestASavedPlanIsComparedInFull(t *testing.T) {
	type change = module.Change
	aged := func(verb, age string) change { return change{Summary: verb + age + " now", Volatile: age} }
	undone := func(summary, script string) change {
		return change{Undo: &module.Undo{Summary: summary, Command: transport.Command{Script: script}}}
	}
	for name, test := range map[string]struct {
		saved, now change
		same       bool
	}{
		"a masked secret":       {change{Summary: "run hunter"}, change{Summary: "run hunter"}, true},
		"a volatile figure":     {aged("upgrade", " (2h old)"), aged("upgrade", " (3h old)"), true},
		"a new volatile figure": {aged("upgrade", ""), aged("upgrade", " (3h old)"), true},
		"a forecast's reason":   {change{Predicted: "2h old"}, change{Predicted: "3h old"}, true},
		"an estimate":           {change{Impact: module.Impact{Takes: 1}}, change{Impact: module.Impact{Takes: 2}}, true},
		"an undo's command":     {undone("start", "run A"), undone("start", "run B"), true},

		"beside the figure": {aged("upgrade", " (2h old)"), aged("remove", " (2h old)"), false},
		"other words":       {change{Summary: "stop vm 1"}, change{Summary: "shut down vm 1"}, false},
		"another secret":    {change{Summary: "run hunter"}, change{Summary: "run " + secret.Masked}, false},
		"another loss":      {change{Final: "disk a"}, change{Final: "disk b"}, false},
		"another undo":      {undone("start", "run"), undone("delete", "run"), false},
		"another input":     {change{Inputs: "A=1"}, change{Inputs: "A=2"}, false},
		"a new forecast":    {change{}, change{Predicted: "later"}, false},
		"an explanation":    {change{After: "live"}, change{After: "offline"}, false},
	} {
		err := reloaded(t, planOfChange(test.saved)).Same(planOfChange(test.now))
		require.Equal(t, test.same, err == nil, "%s: %v", name, err)
	}
}

func TestAnOldPlanCoversOnlyWhatItShows(t *testing.T) {
	run := func(shown string) []module.Change {
		return []module.Change{{Summary: "run a...", Shown: shown, Inputs: shown}}
	}
	saved := reloaded(t, planOfHost(HostPlan{Changes: run("run a b")}))
	saved.savedDigests = planDigests{}
	require.NoError(t, saved.Same(planOfHost(HostPlan{Changes: run("run a b")})))
	for name, edit := range map[string]func(*HostPlan){
		"the end of a command": func(h *HostPlan) { h.Changes = run("run a c") },
		"an input from a read": func(h *HostPlan) { h.possiblyVolatileReads = []string{"read"} },
		"likely changes":       func(h *HostPlan) { h.deferredChanges = run("run d") },
		"a condition":          func(h *HostPlan) { h.Condition = "after an earlier task" },
	} {
		now := HostPlan{Changes: run("run a b")}
		edit(&now)
		require.Error(t, saved.Same(planOfHost(now)), name)
	}
}

// As 83fe4c56 stores them.
func TestStoredSentencesOfAPlanGetCodes(t *testing.T) {
	p, err := LoadPlan(strings.NewReader(`{"format":1,"digest":"d","tasks":[
		{"deferred":"gets a plan and an approval of its own when the tasks before it are done"},
		{"skipped":"left out by --only"},
		{"hosts":[{"condition":"unless another host has done so"}]}]}`))
	require.NoError(t, err)
	require.Equal(t, "second_plan", p.Tasks[0].Code)
	require.Equal(t, "not_selected", p.Tasks[1].Code)
	require.Equal(t, "shared_path", p.Tasks[2].Hosts[0].Code)
}

func TestAnApprovalDoesNotCoverASecondPlanInAnyWording(t *testing.T) {
	for code, covered := range map[string]bool{reasons.SecondPlan: false, "": true} {
		approval := approve(&Plan{Tasks: []TaskPlan{{Step: "t", Deferred: "any words", Code: code}}})
		require.Equal(t, covered, approval.of("t", "a", "").Covers([]module.Change{{ID: "x"}}))
	}
}
