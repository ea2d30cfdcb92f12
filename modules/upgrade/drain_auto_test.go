package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestTheLeastForANode(t *testing.T) {
	x := []string{"x"}
	for want, tt := range map[string]struct {
		demand       packages.Demand
		mode, next   string
		open         *ledger
		kept, script bool
	}{
		"no migrations":                                        {next: "2", kept: true},
		"restart Ceph's daemons, no migrations":                {demand: packages.Demand{Ceph: true}},
		"reboot: x":                                            {demand: packages.Demand{Reboot: x, Unsure: true}},
		"reboot: kernel 2":                                     {next: "2"},
		"reboot: as requested":                                 {mode: packages.RebootAlways},
		"drain: x, no reboot":                                  {demand: packages.Demand{Drain: x}},
		"drain: unknown origin of x, perhaps a reboot":         {demand: packages.Demand{Foreign: x}},
		"drain: the node is already drained, no reboot":        {open: &ledger{}},
		"drain: the effect of the tasks is unknown, no reboot": {script: true},
		"perhaps a drain and a reboot":                         {demand: packages.Demand{Unsure: true}},
	} {
		install := module.Change{ID: "pve1/" + Job, Host: "pve1", Intent: tt.demand}
		h := module.RollHost{Work: []module.Planned{traits.Planned("", forecast.Upgrades, install)}}
		expected := predictRebootNeed(packages.Boot{Running: "1", Pin: tt.next}, tt.mode, forecast.Work(h))
		restart := module.Change{Action: module.Reboot, Predicted: "later", Intent: expected}
		h.Work = append(h.Work, traits.Planned("", forecast.Reboots, restart))
		if tt.script {
			h.Work = append(h.Work, traits.Planned("", forecast.Opaque, module.Change{}))
		}
		require.Equal(t, "1 package, "+want, workInAutoMode(h, tt.open, tt.kept).String())
	}
}

func TestAnUnshownRebootIsWithheld(t *testing.T) {
	due, auto := decision{restart: true}, rebootArgs{OnlyPlanned: true}
	require.True(t, due.isUnapproved(approvedTurn(module.Reboot, "pve1"), rebootArgs{}))
	require.True(t, due.isUnapproved(approvedTurn(""), auto))
	require.False(t, due.isUnapproved(approvedTurn(module.Reboot), auto))
	require.False(t, due.isUnapproved(approvedTurn(""), rebootArgs{}))
}

func TestNewPinsAreNoNewLists(t *testing.T) {
	for name, tt := range map[string]struct {
		predicted, code, have string
		refreshes, bounded    bool
	}{
		"exact":              {have: "2", bounded: true},
		"pins keep back":     {predicted: "any words", code: reasons.OutdatedPins, have: "2", bounded: true},
		"pins may show more": {predicted: "any words", code: reasons.OutdatedPins, have: "1"},
		"old lists":          {predicted: "the lists are old", have: "2", refreshes: true},
	} {
		c := module.Change{Host: "pve1", Predicted: tt.predicted, Code: tt.code}
		h := module.RollHost{Work: []module.Planned{traits.Planned("", forecast.Downloads, c)}}
		require.Equal(t, tt.refreshes, forecast.Work(h).Some(fetchesPackageLists), name)

		s := packages.State{Versions: map[string]string{"pve-docs": tt.have}}
		s.Boot.Rejected = packages.Rejections{packages.Reject("pve-docs", "2", "3")}
		require.Equal(t, tt.bounded, installsOnlyShownPackages(c, s), name)
	}
}

func TestARollbackDoesNotAnnounceTheKernelThatItRemoves(t *testing.T) {
	d := decision{
		restart: true, predicted: "a downgrade comes first", reasons: []string{"kernel 1 → 2"},
		expected: module.PlannedReboot{Likelihood: module.RebootNotExpected},
	}
	require.NotContains(t, changesOf("n", start{}, rebootArgs{}, d)[0].Summary, "kernel")
}

// approvedTurn is the target of pve1 in a run whose plan has shown an action.
func approvedTurn(shown module.Action, inPlace ...string) module.Target {
	return &testkit.Target{
		Of: inventory.Host{Name: "pve1"}, Performs: true, InPlace: inPlace,
		Situated: module.Situation{Approved: []module.Change{{Action: shown}}},
	}
}
