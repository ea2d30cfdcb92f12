package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func brokenOnReleasedNode(command string) guestEvent {
	return func(tgt *labkit.Target) {
		tgt.Fault(lab.Fault{Kind: "fail", Target: "pve2", Match: "^(/usr/sbin/)?" + command, Every: true, Value: "it is broken"})
	}
}

func TestAGuestSurvivesItsWayBack(t *testing.T) {
	t.Parallel()
	type events = []guestEvent
	lockedOnArrival := typed("pve1", "pct migrate 100 pve2 --restart 1 || true")
	repaired := func(tgt *labkit.Target) { require.NoError(t, tgt.Lab.ClearFault(0)) }
	for name, c := range map[string]struct {
		kind      string
		ha, local bool
		events    events
		runsOn    []string
		inService bool
		untouched bool
	}{
		"pct is broken":          {kind: "lxc", events: events{brokenOnReleasedNode("pct ")}, runsOn: []string{"pve1"}, untouched: true},
		"qm is broken, under HA": {ha: true, events: events{brokenOnReleasedNode("qm list")}, runsOn: []string{"pve1"}, untouched: true},
		"no start":               {kind: "lxc", events: events{noStartOn("pve2")}, runsOn: []string{"pve1"}},
		"no start, local disk":   {kind: "lxc", local: true, events: events{noStartOn("pve2")}, runsOn: []string{"pve1"}},
		"no start, under HA": {
			kind: "lxc", ha: true, events: events{typed("pve1", "ha-manager set ct:100 --max_relocate 0"), noStartOn("pve2")},
			runsOn: []string{"pve1"},
		},
		"no unlock":             {kind: "lxc", events: events{brokenOnReleasedNode("pct (unlock|start|migrate)")}, runsOn: []string{"pve1"}},
		"no unlock, local disk": {kind: "lxc", local: true, events: events{brokenOnReleasedNode("pct unlock")}, runsOn: []string{"pve1"}},
		"only the API works, local disk": {
			kind: "lxc", local: true, events: events{brokenOnReleasedNode("pct (unlock|start|migrate|status)")}, runsOn: []string{"pve1"},
		},
		"nothing works, local disk": {kind: "lxc", local: true, events: events{brokenOnReleasedNode("(pct (unlock|start|migrate)|pvesh create)")}},
		"locked by an earlier run": {
			kind: "lxc", events: events{brokenOnReleasedNode("pct "), lockedOnArrival, repaired}, runsOn: []string{"pve2"}, inService: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				spec := onSAN(100)
				spec.Type = c.kind
				if c.local {
					spec.Disks[0].Storage = "local-lvm"
				}
				addGuest(t, tgt, "pve2", spec)
				if c.ha {
					tgt.Must("pve1", "ha-manager add 100 --state started")
					tgt.Eventually("pve1", "ha-manager status | grep -q ':100 (pve2, started)'")
				}
				tgt.Converge(drainModule(), restartAndReturn)
				happen(tgt, c.events)

				changes, err := tgt.Plan(release(), "")
				require.NoError(t, err)
				stops := slices.ContainsFunc(changes, func(c module.Change) bool { return len(c.Impact.Stops) > 0 })
				require.Equal(t, c.kind == "lxc" && !c.inService, stops, "the plan announces the restart of a returning container")
				err = tgt.Apply(changes)

				t.Log(err)
				require.Equal(t, c.inService, err == nil)
				require.Equal(t, c.runsOn, tgt.Lab.Guests().Where(100))
				if c.untouched {
					tgt.Must("pve1", "! grep -s 'migrate:100:' /var/log/pve/tasks/index")
				}
				if c.runsOn == nil { // the configuration stays with its disk
					tgt.Must("pve1", "test -e /etc/pve/nodes/pve2/lxc/100.conf")
				}
			})
		})
	}
}

func TestOnlyARollbackLeavesAGuestThatCannotMigrateBack(t *testing.T) {
	t.Parallel()
	for name, rollsBack := range map[string]bool{"upgrade": false, "rollback": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "qemu", false)
				tgt.Converge(drainModule(), restartAndReturn)
				tgt.Fault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
				tgt.InRollback = rollsBack
				err := planAndApply(tgt, release(), "")
				require.Equal(t, rollsBack, err == nil, "%v", err)
				require.Equal(t, []string{"pve1"}, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

func TestAFailedRunStartsAGuestOnANodeThatItsDrainHasPutIntoMaintenance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := oneGuest(t, "qemu", false)
		addGuest(t, tgt, "pve3", onSAN(101))
		tgt.Must("pve1", "ha-manager add 101 --state started") // Without HA resources, a drain enables no maintenance mode.
		tgt.Eventually("pve1", "ha-manager status | grep -q ':101 (pve3, started)'")
		tgt.Converge(drainModule(), restartAndReturn)
		target := tgt.Lab.Guests().Where(100)[0]
		happen(tgt, []guestEvent{noStartOn(target), crashesOn(target)})

		c := newClosing(tgt)
		c.failed = true
		_, err := c.run(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
		tgt.Must("pve1", "ha-manager status | grep -q 'lrm pve2 (maintenance'")
	})
}

// Only the source has the trace of a migration, so the lock counts as pxrun's own only if the source falls silent after the read.
func TestALockedGuestIsLeftAloneIfItsSourceFallsSilent(t *testing.T) {
	t.Parallel()
	for name, crashes := range map[string]bool{"running": false, "crashed": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "lxc", false)
				tgt.Converge(drainModule(), restartAndReturn)
				tgt.Must("pve1", "sleep 30; sed -i '1i lock: migrate' /etc/pve/lxc/100.conf")
				if crashes {
					crashesOn("pve1")(tgt)
				}
				c := newClosing(tgt)
				c.failed, c.allTraces = true, true
				f := c.read(t.Context())
				require.True(t, f.of(100).OwnLock)
				require.Equal(t, crashes, f.of(100).Starts)

				tgt.Lab.Machine("pve2").PowerOff()
				if crashes {
					c.startAll(t.Context(), f, f.verdicts)
					require.Empty(t, tgt.Lab.Guests().Where(100))
				} else {
					c.unlockRunning(t.Context(), f)
				}
				require.Equal(t, "migrate", tgt.Lab.Guests().List()[0].Lock)
			})
		})
	}
}

// withoutProbe is a target on which the test of a node's functions cannot run.
type withoutProbe struct{ module.Target }

func (t withoutProbe) Conn(ctx context.Context, host string) (transport.Conn, error) {
	conn, err := t.Target.Conn(ctx, host)
	return connWithoutProbe{conn}, err
}

type connWithoutProbe struct{ transport.Conn }

var errNoProbe = errors.New("the probe was cut off")

func (c connWithoutProbe) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	if strings.Contains(command.Script, "f_daemons") {
		return transport.Result{}, errNoProbe
	}
	return c.Conn.Run(ctx, command)
}

func TestStoppedGuestsStartIfTheNodeCannotBeTested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Converge(drainModule(), `guests = { "100" = "shutdown" }`)
		require.Empty(t, tgt.Lab.Guests().Where(100))
		changes, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		require.ErrorIs(t, changes[0].Apply(t.Context(), withoutProbe{tgt}), errNoProbe)
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
	})
}

func TestALockedGuestStartsOnlyIfItCanRunNowhereElse(t *testing.T) {
	t.Parallel()
	silence := func(tgt *labkit.Target) { tgt.Lab.Machine("pve2").PowerOff() }
	for name, c := range map[string]struct {
		args  string
		event guestEvent
		runs  bool
	}{
		"pxrun's migration has failed": {args: restartAndReturn, runs: true},
		"its source does not answer":   {args: restartAndReturn, event: silence},
		"pxrun has not migrated it":    {args: `containers = "leave"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "lxc", false)
				tgt.Converge(drainModule(), c.args)
				node := tgt.Lab.Guests().Where(100)[0]
				tgt.Must(node, "sleep 30; sed -i '1i lock: migrate' /etc/pve/lxc/100.conf")
				crashesOn(node)(tgt)
				if c.event != nil {
					c.event(tgt)
				}
				differences := closeRun(t, tgt, true)
				require.Equal(t, c.runs, len(tgt.Lab.Guests().Where(100)) == 1)
				require.Equal(t, c.runs, len(differences) == 0)
			})
		})
	}
}

func TestARunningGuestLosesOnlyTheLockOfPxrunsMigration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args           string
		silent, locked bool
	}{
		"pxrun's migration has failed": {args: restartAndReturn},
		"its source does not answer":   {args: restartAndReturn, silent: true, locked: true},
		"pxrun has not migrated it":    {args: `containers = "leave"`, locked: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "lxc", false)
				tgt.Converge(drainModule(), c.args)
				tgt.Must(tgt.Lab.Guests().Where(100)[0], "sleep 30; sed -i '1i lock: migrate' /etc/pve/lxc/100.conf")
				if c.silent {
					tgt.Lab.Machine("pve2").PowerOff()
				}
				require.Empty(t, closeRun(t, tgt, true))
				require.Equal(t, c.locked, tgt.Lab.Guests().List()[0].Lock != "")
			})
		})
	}
}
