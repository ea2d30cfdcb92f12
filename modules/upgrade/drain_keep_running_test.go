package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestWhenADrainKeepsGuestsRunning(t *testing.T) {
	x, now := []string{"x"}, time.Unix(1732292083, 0)
	fencing := packages.Demand{Drain: x, Fencing: x}
	idle, armed := &ha.State{Now: now}, &ha.State{Now: now, LRMs: map[string]ha.LRM{"pve1": {State: "active", Time: now}}}
	kept := &ledger{Run: "run", Guests: []ledgerGuest{{Fate: rolling.Stays, InPlace: true}}}
	for name, tt := range map[string]struct {
		demand                      packages.Demand
		state                       *ha.State
		record                      *ledger
		always, reboot, script, yes bool
	}{
		"only corosync":             {demand: fencing, state: idle, yes: true},
		"armed":                     {demand: fencing, state: armed},
		"HA is unread":              {demand: fencing},
		"drain = always":            {demand: fencing, state: idle, always: true},
		"a reboot":                  {demand: fencing, state: idle, reboot: true},
		"a task of unknown effect":  {demand: fencing, state: idle, script: true},
		"another reason":            {demand: packages.Demand{Drain: []string{"x", "y"}, Fencing: x}, state: idle},
		"a foreign package":         {demand: packages.Demand{Drain: x, Fencing: x, Foreign: x}, state: idle},
		"unknown packages":          {demand: packages.Demand{Drain: x, Fencing: x, Unsure: true}, state: idle},
		"a guest is shutting down":  {demand: fencing, state: idle, record: &ledger{Guests: []ledgerGuest{{Fate: rolling.StopsIt}}}},
		"armed since the drain":     {demand: fencing, state: armed, record: kept},
		"armed after it is updated": {state: armed, record: kept, yes: true},
	} {
		install := module.Change{ID: "pve1/" + Job, Host: "pve1", Intent: tt.demand}
		h := module.RollHost{Name: "pve1", Work: []module.Planned{traits.Planned("", forecast.Upgrades, install)}}
		if tt.reboot {
			h.Work = append(h.Work, traits.Planned("", forecast.Reboots, module.Change{Action: module.Reboot}))
		}
		if tt.script {
			h.Work = append(h.Work, traits.Planned("", forecast.Opaque, module.Change{}))
		}
		args := drainArgs{Mode: drainAuto}
		if tt.always {
			args.Mode = "always"
		}
		require.Equal(t, tt.yes, args.keepsGuests(h, tt.record, "run", tt.state), name)
	}
}
