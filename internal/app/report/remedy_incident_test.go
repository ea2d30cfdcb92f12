package report

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheRemedyOffersToAcceptAnIncident(t *testing.T) {
	refusal := func(gate, name string) *module.Refusal {
		return module.WithOverride(&module.Refusal{Gate: gate, Problem: name, Saw: name + "\nand more"}, permit.Accept(name))
	}
	refused := module.Refusals{refusal(module.IncidentGate, "function:pve1:pct"), {Gate: module.IncidentGate, Code: reasons.Incident}, refusal("drain", "time:pve2")}
	refused[0].Code = reasons.Incident
	log := withoutRemedy(refused.Error())
	require.NotContains(t, log, "--accept function")
	require.Contains(t, log, "--accept time")

	page := &Page{refused: refused[:1], Remedy: remedy.Merge(refused, nil, remedy.Invocation{Resume: "pxrun resume R"})}
	v := PageView{Page: page}
	v.setRefusalsApart()
	require.Empty(t, v.Problems[0].Refusal.Override)
	require.NotContains(t, page.completeCommands(refused.Error()), "--accept function")
}
