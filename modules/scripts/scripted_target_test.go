package scripts

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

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
	node.Redactor = secret.NewRedactor()

	_, err := m.Plan(t.Context(), node, m.NewArgs())

	require.NoError(t, err)
	require.NotContains(t, node.Redactor.Redact("read "+token), token)
}

func TestAGateGuardsARestartByALuaModule(t *testing.T) {
	const source = `return {
		summary = "Restart",
		plan = function() return {summary = "restart"} end,
		apply = function() cluster():guest(100):reboot() end,
	}`
	m, problems := Scripted(t.Context(), module.Script{Module: "m", Path: "m.lua", Text: []byte(source), Uses: func(string, []byte) {}})
	require.Empty(t, problems)
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 2, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 100, Tags: []string{"db"}}} })
		target.Form()
		target.Eventually("pve1", "qm start 100")
		closed := errors.New("the replica lags")
		target.SiteGates = []module.Gate{{Name: "db", Host: "pve1", Tag: "db", Ask: func(context.Context) error { return closed }}}
		process := func() string { return target.Must("pve1", "qm status 100 --verbose | grep ^pid") }
		before := process()

		changes, err := target.Plan(m, "")
		require.NoError(t, err)
		require.ErrorContains(t, target.Apply(changes), closed.Error())
		require.Equal(t, before, process())
	})
}
