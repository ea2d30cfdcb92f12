package gates

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// passes reports whether a check finds nothing, or only what the baseline excuses.
func passes(v Verdict) bool { return !slices.ContainsFunc(v.byFault(), Verdict.Stops) }

func TestAFailedImportCountsOnlyIfAPoolIsMissing(t *testing.T) {
	answers := func(pool, failed string) frame.Answers {
		all := map[string]frame.Answer{"well_failed": {Text: []byte(failed)}}
		if pool != "" {
			all["h_zfs"] = frame.Answer{Text: []byte("  pool: " + pool + "\n state: ONLINE\n#list\n" + pool + "\t1\n")}
		}
		return frame.Of(all)
	}
	for _, c := range []struct {
		unit, before, now string
		ok                bool
	}{
		{`zfs-import@my\x2dtank`, "", "my-tank", true},
		{"zfs-import@destroyed", "tank", "tank", true},
		{"zfs-import-cache", "tank", "tank", true},
		{"zfs-import-cache", "tank", "rpool", false},
		{"zfs-import@tank", "tank", "rpool", false},
		{"zfs-import@tank", "", "rpool", false},
		{"zfs-mount", "tank", "tank", false},
	} {
		w := well{Facts{Own: answers(c.now, c.unit+".service")}, WellOptions{Before: ParseBaseline(answers(c.before, ""))}}
		require.Equal(t, c.ok, passes(w.units()), c)
	}
}

func TestOnlyHANeedsTheWatchdog(t *testing.T) {
	units := map[string]pve.Unit{}
	for _, name := range pve.Services {
		units[name] = pve.Unit{Load: "loaded", Active: "active"}
	}
	off := pve.Unit{Load: "loaded", Active: "inactive"}
	before := Baseline{state: pve.NodeState{Units: map[string]pve.Unit{"pve-ha-lrm": off, "pve-ha-crm": off}}}
	w := well{Facts{States: []pve.NodeState{{Units: units}}}, WellOptions{Before: before}}
	units["watchdog-mux"] = off
	require.False(t, passes(w.services()))
	units["pve-ha-lrm"], units["pve-ha-crm"] = off, off
	require.True(t, passes(w.services()))
}

func TestAnAcceptedNextBootCoversOnlyAServiceThatIsOff(t *testing.T) {
	for state, covered := range map[string]bool{"disabled": true, "masked": true, "enabled": false} {
		s := pve.NodeState{Units: map[string]pve.Unit{"pvescheduler": {Enabled: state}}}
		p := pve.ForeseenIfOff(pve.UnitProblem("pve1", "pvescheduler"), s, "pvescheduler")
		require.Equal(t, covered, checks.Acceptance{Name: "next_boot:pve1:*"}.Covers(p), state)
	}
}
