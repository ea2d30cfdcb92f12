package ha

import (
	"errors"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

// A node whose watchdog does not restart it would go on running guests that the others start, too.
func TestCorosyncIsStoppedOnlyWhereTheWatchdogWatches(t *testing.T) {
	now := time.Unix(1_732_292_083, 0)
	for name, c := range map[string]struct {
		change func(*world, *watchState)
		err    error
		saw    string // "" when it may be cut off
	}{
		"all is well":              {},
		"watchdog-mux is dead":     {change: func(_ *world, d *watchState) { d.units["watchdog-mux"] = pve.Unit{Load: "loaded", Active: "failed"} }, saw: "watchdog-mux is not running"},
		"there is no device":       {change: func(_ *world, d *watchState) { d.device = false }, saw: "/dev/watchdog does not exist"},
		"nobody holds it":          {change: func(_ *world, d *watchState) { d.armed = false }, saw: "the node's watchdog is not armed"},
		"the LRM is idle":          {change: func(w *world, _ *watchState) { w.LRMs["pve3"] = ha.LRM{State: "wait_for_agent_lock", Time: now} }, saw: `in state "wait_for_agent_lock"`},
		"the LRM is silent":        {change: func(w *world, _ *watchState) { w.LRMs["pve3"] = ha.LRM{State: "active", Time: now.Add(-time.Minute)} }, saw: "has not updated its status for 1m"},
		"the LRM is not known":     {change: func(w *world, _ *watchState) { delete(w.LRMs, "pve3") }, saw: `in state ""`},
		"the time is not known":    {change: func(w *world, _ *watchState) { w.Now = time.Time{} }, saw: "clock cannot be read"},
		"the clock was set back":   {change: func(w *world, _ *watchState) { w.Now = now.Add(-time.Hour) }, saw: "in the future"},
		"it could not be read":     {err: errors.New("no answer"), saw: "cannot read the node's watchdog state: no answer"},
		"systemd has the watchdog": {change: func(_ *world, d *watchState) { d.systemd = "RuntimeWatchdogSec=20" }, saw: "systemd uses the watchdog"},
	} {
		t.Run(name, func(t *testing.T) {
			w := &world{State: &ha.State{Now: now, LRMs: map[string]ha.LRM{"pve3": {State: "active", Time: now.Add(-5 * time.Second)}}}}
			dog := watchState{device: true, armed: true, units: map[string]pve.Unit{"watchdog-mux": {Load: "loaded", Active: "active", Sub: "running"}}}
			if c.change != nil {
				c.change(w, &dog)
			}
			refusal := w.fencesItself("pve3", dog, c.err)
			if c.saw == "" {
				require.Nil(t, refusal)
				return
			}
			require.NotNil(t, refusal)
			require.Contains(t, refusal.Saw, c.saw)
		})
	}
}

func TestLRMInStateMaintenanceHoldsTheWatchdogWhileItKeepsServices(t *testing.T) {
	now := time.Unix(1_732_292_083, 0)
	refusal := func(mode, serviceOn string) bool {
		w := &world{State: &ha.State{Now: now, LRMs: map[string]ha.LRM{"pve3": {State: "maintenance", Mode: mode, Time: now}}}}
		w.Resources = []ha.Resource{{SID: "vm:100", State: "started"}}
		w.Manager = &ha.Manager{Services: map[string]ha.Service{"vm:100": {Node: serviceOn, State: "started"}}}
		dog := watchState{device: true, armed: true, units: map[string]pve.Unit{"watchdog-mux": {Load: "loaded", Active: "active", Sub: "running"}}}
		return w.fencesItself("pve3", dog, nil) != nil
	}
	require.False(t, refusal("active", "pve3"))
	require.True(t, refusal("active", "pve1"))
	require.True(t, refusal("maintenance", "pve3"), "its services are about to leave")
}
