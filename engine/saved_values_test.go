package engine

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/legacy"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func sensitivePlan(key, summary, before, fact string) *Plan {
	h := HostPlan{Host: "a", Changes: []module.Change{{ID: "x", Host: "a", Summary: summary, Before: before, Facts: []any{fact}}}}
	h.hide(&node{task: &Task{Sensitive: true}}, secret.NewRedactor())
	return &Plan{Format: PlanFormat, key: []byte(key), Tasks: []TaskPlan{{Step: "t", Hosts: []HostPlan{h}}}}
}

func TestASavedPlanComparesTheHiddenValuesOfASensitiveTask(t *testing.T) {
	const released = "remove the entry of storage s (dir); what is on it stays"
	const present = "remove the entry of storage s (dir); its data is kept"
	var file bytes.Buffer
	require.NoError(t, sensitivePlan("key", released, "hunter", "fact").Save(&file, nil))
	require.NotContains(t, file.String(), "hunter")
	saved, err := LoadPlan(&file)
	require.NoError(t, err)
	for name, test := range map[string]struct {
		now  *Plan
		same bool
	}{
		"any wording":               {sensitivePlan("key", "any 3 words", "hunter", "fact"), true},
		"another value":             {sensitivePlan("key", released, "other", "fact"), false},
		"another fact":              {sensitivePlan("key", released, "hunter", "other"), false},
		"another key":               {sensitivePlan("other", released, "hunter", "fact"), true},
		"another key, known phrase": {sensitivePlan("other", present, "hunter", "fact"), true},
		"another key, another type": {sensitivePlan("other", strings.Replace(present, "dir", "nfs", 1), "hunter", "fact"), false},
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
	digest := func(key string) string { return sensitivePlan(key, "set", "hunter", "").values().ValuesDigest }
	require.Empty(t, digest(""))
	require.NotEqual(t, digest("one"), digest("two"))
}

func TestStoredValuesDigest(t *testing.T) {
	saved, err := LoadPlan(strings.NewReader(`{"format":1,"tasks":[],"digest":"d","facts_digest":"f",
		"values_digest":"d39422f06c245d986178fda27f4430938bbae90e986464be4a921a24bf2601f8",
		"values_key_id":"0b8e5e571448cc96f8deabbdeab90cb693f90dd88cda4669dfa9888a7865066c"}`))
	require.NoError(t, err)
	require.NoError(t, saved.Same(sensitivePlan("key", "set", "hunter", "fact")))
	require.Error(t, saved.Same(sensitivePlan("key", "set", "other", "fact")))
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

func TestAnExplanationIsComparedByItsValues(t *testing.T) {
	released := func(how string) module.Change {
		return module.Change{ID: "x", After: map[string]any{"node": "b", "how": how}, Facts: []any{}}
	}
	explained := func(how string, size int) module.Change {
		c := released(how)
		legacy.AddProse(&c, []string{"how"}, size)
		return c
	}
	digest := changeValuesDigest(explained("live", 4))
	require.Equal(t, digest, changeValuesDigest(explained("while it runs", 4)))
	require.NotEqual(t, digest, changeValuesDigest(explained("live", 8)))
	require.Equal(t, legacy.FactsDigestInput(released("live")), legacy.FactsDigestInput(explained("live", 4)))
}

func TestAnOutsideActionIsComparedByItsValues(t *testing.T) {
	digest := func(name, path, summary string) string {
		return changeValuesDigest(outsideChange("a", outside.Action{Name: name, Path: path, Summary: summary}))
	}
	require.Equal(t, digest("post", "", "send"), digest("post", "", "make"))
	require.NotEqual(t, digest("post", "", "send"), digest("delete", "", "send"))
	require.NotEqual(t, digest("report", "a", "save"), digest("report", "b", "save"))
}
