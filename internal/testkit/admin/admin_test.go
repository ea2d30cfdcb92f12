package admin_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
)

func TestOnlyAnnouncedOutagesPass(t *testing.T) {
	const plan = `  What migrates     vm 103 (web)
  What stops        3 guests: vm 100 (db) for about 2 h 10 min; ct 101 (dns),
                    ct 102 for about 30 s`
	const shortened = plan + "; 1 more for at most about 30 s"
	down := func(id, seconds int) guest.Outage {
		return guest.Outage{Guest: id, Duration: time.Duration(seconds) * time.Second}
	}
	for name, test := range map[string]struct {
		plan       string
		outages    []guest.Outage
		violations int
	}{
		"as announced":        {plan, []guest.Outage{down(100, 9000), down(101, 40), down(102, 60)}, 0},
		"live migrations":     {plan, []guest.Outage{down(103, 1), down(103, 1)}, 0},
		"not announced":       {plan, []guest.Outage{down(103, 2)}, 1},
		"no plan":             {"", []guest.Outage{down(100, 2)}, 1},
		"too long in total":   {plan, []guest.Outage{down(101, 40), down(101, 40)}, 1},
		"still down":          {plan, []guest.Outage{{Guest: 100, Ongoing: true}}, 1},
		"more than announced": {shortened, []guest.Outage{down(103, 30), down(104, 30)}, 1},
	} {
		var announced admin.Announced
		announced.AddPlan(test.plan)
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
	assert.Equal(t, admin.Advice{
		Repair: true, OnNodes: []admin.NodeCommand{{Node: "pve2", Line: "qm set 100 --ide2 none"}},
		Alternatives: [][]string{{"apply", "x", "--arg", "a=b c"}},
	}, admin.FirstAdvice(t, remedy))
	assert.Equal(t, []string{"       a = 1\n\n"}, admin.SiteTexts(remedy))

	const overrideFirst = "Remedy: run:\n  pxrun resume --accept x\nOr fix the cause."
	resume := []string{"resume", "--accept", "x"}
	assert.Equal(t, admin.Advice{Command: resume, Choices: [][]string{resume}}, admin.FirstAdvice(t, overrideFirst))
}
