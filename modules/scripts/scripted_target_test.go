package scripts

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// rehearsalTarget is a target of a rehearsal that has a redactor.
type rehearsalTarget struct {
	module.Target
	redactor *secret.Redactor
}

func (t rehearsalTarget) Secrets() *secret.Redactor { return t.redactor }
func (rehearsalTarget) Situation() module.Situation { return module.Situation{Rehearsal: true} }

func TestTheSecretsOfANodeAreMaskedForALuaModule(t *testing.T) {
	const token = "5d2f7a90-1c3e-4b68-8f14-a09e6c7b2d35"
	const source = `return {
		summary = "Read",
		plan = function(host) host:run({"true"}, {changes = false}) end,
		apply = function() end,
	}`
	m, problems := Scripted(t.Context(), module.Script{Module: "m", Path: "m.lua", Text: []byte(source), Uses: func(string, []byte) {}})
	require.Empty(t, problems)
	conn := testkit.NewConn(t, "pve1").OnOutput("token.cfg", "token.cfg:ci@pve!deploy "+token+"\n").On("true")
	node := testkit.NewTarget(t, "pve1", conn)
	node.Whole.Hosts[0].Cluster = "lab"
	redactor := secret.NewRedactor()

	_, err := m.Plan(t.Context(), rehearsalTarget{node, redactor}, m.NewArgs())

	require.NoError(t, err)
	require.NotContains(t, redactor.Redact("read "+token), token)
}

// The check before a guest's start must not look for the images that a rehearsal lacks.
func TestALuaModuleKnowsOfARehearsal(t *testing.T) {
	require.True(t, module.SituationOf(own{Target: rehearsalTarget{}}).Rehearsal)
}
