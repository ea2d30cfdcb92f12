package module_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/stretchr/testify/require"
)

func TestWhatAGateSawStandsBelowItsWord(t *testing.T) {
	r := &module.Refusal{Host: "pve1", Gate: "join", Saw: "two things:\nguests\na key\n", Want: "neither", Look: "qm list"}
	require.Equal(t, "pve1: refused: join\n  saw: two things:\n    guests\n    a key\n  wanted: neither\n  check: qm list", r.Error())
}

func TestFixComesBeforeOverride(t *testing.T) {
	r := &module.Refusal{Gate: "drain", Fix: "add memory", Override: "overcommit = true"}
	require.Equal(t, "refused: drain\n  fix: add memory\n  override: overcommit = true", r.Error())
}

func TestRefusalAsJSON(t *testing.T) {
	for want, r := range map[string]module.Refusal{
		`{"gate":"g","override":"o"}`:           {Gate: "g", Override: "o"},
		`{"gate":"g","fix":"f","override":"f"}`: {Gate: "g", Fix: "f"},
		`{"gate":"g","fix":"f","override":"o"}`: {Gate: "g", Fix: "f", Override: "o"},
	} {
		data, err := json.Marshal(&r)
		require.NoError(t, err)
		require.JSONEq(t, want, string(data))
		var back module.Refusal
		require.NoError(t, json.Unmarshal(data, &back))
		require.Equal(t, r, back)
	}
}

func TestARefusalHoldsItsPermission(t *testing.T) {
	r := module.WithOverride(&module.Refusal{}, permit.Join(", ", permit.Set("a", 1), permit.List("b", 2)))

	stored, err := json.Marshal(r)
	require.NoError(t, err)
	require.JSONEq(t, `{"gate": "", "override": "a = 1, b = [2]"}`, string(stored))

	require.Len(t, module.OverrideOf(r).Settings(), 2)

	r.Override = "c = 3"
	require.Equal(t, permit.Text("c = 3"), module.OverrideOf(r))
}
