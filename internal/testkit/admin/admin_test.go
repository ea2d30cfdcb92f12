package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
)

func TestOnlyAnnouncedOutagesPass(t *testing.T) {
	stops := func(stops ...module.Stop) []module.Change {
		return []module.Change{{Impact: module.Impact{Stops: stops}}}
	}
	plan := stops(module.Stop{Guest: "vm 100 (db)", For: 2 * time.Hour}, module.Stop{Guest: "ct 101", For: 30 * time.Second})
	down := func(id, seconds int) guest.Outage {
		return guest.Outage{Guest: id, Duration: time.Duration(seconds) * time.Second}
	}
	for name, test := range map[string]struct {
		plan       []module.Change
		outages    []guest.Outage
		violations int
	}{
		"as announced":      {plan, []guest.Outage{down(100, 9000), down(101, 60)}, 0},
		"live migrations":   {plan, []guest.Outage{down(103, 1), down(103, 1)}, 0},
		"not announced":     {plan, []guest.Outage{down(103, 2)}, 1},
		"no plan":           {nil, []guest.Outage{down(100, 2)}, 1},
		"too long in total": {plan, []guest.Outage{down(101, 40), down(101, 40)}, 1},
		"named twice":       {slices.Concat(plan, plan), []guest.Outage{down(101, 80)}, 1},
		"an unknown time":   {slices.Concat(stops(module.Stop{Guest: "ct 101"}), plan), []guest.Outage{down(101, 2)}, 1},
		"still down":        {plan, []guest.Outage{{Guest: 100, Ongoing: true}}, 1},
	} {
		var announced Announced
		announced.addChanges("pve1", test.plan)
		assert.Len(t, announced.Violations(test.outages), test.violations, name)
	}
}

func TestTheFirstAdviceIsTheFirstStepOfTheRemedy(t *testing.T) {
	const remedy = `Remedy:
  1. Fix the cause:
     fix: eject the medium; on pve2: qm set 100 --ide2 none
  2. Or set a policy:
     pxrun apply x --arg 'a=b c'
     For later runs, add this to the site:
       a = 1
  3. Or accept the risk:
`
	assert.Equal(t, Advice{
		Repair: true, OnNodes: []NodeCommand{{Node: "pve2", Line: "qm set 100 --ide2 none"}},
		Alternatives: [][]string{{"apply", "x", "--arg", "a=b c"}},
	}, FirstAdvice(t, remedy))
	assert.Equal(t, []string{"       a = 1\n\n"}, SiteTexts(remedy))

	const overrideFirst = "Remedy: run:\n  pxrun resume --accept x\nOr fix the cause."
	resume := []string{"resume", "--accept", "x"}
	assert.Equal(t, Advice{Command: resume, Choices: [][]string{resume}}, FirstAdvice(t, overrideFirst))
}
