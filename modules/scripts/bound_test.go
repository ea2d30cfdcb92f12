package scripts_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

func saw(t *testing.T, l *labkit.Target) string {
	t.Helper()
	records := l.Records()
	return records[len(records)-1].(module.Reading).Saw
}

func TestAGateOfGuestsIsAskedWhereTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labkit.New(t, 3, nil)
		l.Form()
		l.Must("pve2", "qm create 100 --name db --memory 512 --tags 'postgres;prod'")
		l.Must("pve3", "qm create 101 --name web --memory 512")
		l.RunID = "" // a plan
		const script = `if self.name ~= "pve2" and args.anywhere ~= "yes" then fail("asked about " .. self.name) end
		fail(#guests .. " guest, " .. guests[1].name .. " on " .. guests[1].node)`
		const tagged = `guests = { tag = "postgres" }` + "\n"

		_, err := ask(t, l, script, tagged)
		require.NoError(t, err, "none is on pve1")
		require.Equal(t, `no guest with the tag "postgres" is on this node`, saw(t, l))
		require.Empty(t, l.Warnings())

		_, err = ask(t, l, script, tagged+"anywhere = true\nargs = { anywhere = \"yes\" }")
		require.ErrorContains(t, err, "saw: 1 guest, db on pve2\n  wanted: the gate passes\n")

		l.Of, _ = l.Whole.Host("pve2")
		_, err = ask(t, l, script, tagged)
		require.ErrorContains(t, err, "saw: 1 guest, db on pve2\n  wanted: the gate passes\n")

		// Guests are there before earlier tasks change anything, so they are asked about; only the run's answer counts.
		l.Earlier = []module.Planned{traits.Planned("packages_download", forecast.Downloads, module.Change{})}
		changes, err := ask(t, l, script, tagged)
		require.NoError(t, err)
		require.Equal(t, "the gate currently fails", changes[0].Predicted)
		l.Earlier = nil

		_, err = ask(t, l, script, `guests = { tag = "postgers" }`)
		require.NoError(t, err)
		require.Equal(t, []string{`: the gate g.lua of task task has no effect: no guest of cluster lab has the tag "postgers"`}, l.Warnings()[1:])
	})
}

func TestAGateOfGuestsThatCannotBeReadIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labkit.New(t, 3, nil)
		l.Conns = nil // nobody answers
		_, err := ask(t, l, `pass("never asked")`, "within = \"5s\"\nguests = { tag = \"postgres\" }")
		require.ErrorContains(t, err, "cannot read the gate's guests")

		pve1 := target(t)
		_, err = ask(t, pve1, `pass("never asked")`, `guests = { tag = "postgres" }`)
		require.ErrorContains(t, err, "the run has no cluster")
	})
}

func TestOnlyGuestsOutsideTheDrainRecordNeedTheBeforeScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labkit.New(t, 3, nil)
		l.Form()
		l.Must("pve1", "for id in 100 101; do qm create $id --memory 512 --tags db && qm start $id; done")
		selector := testkit.Args(t, labkit.Only(t, scripts.All(), "gate"), `guests = { tag = "db" }`).(sitegate.Selector)
		requireGuests := func(want string, wantBegins bool) {
			t.Helper()
			guests, beginsDrain, err := selector.GuestsToDrain(t.Context(), l, false)
			require.NoError(t, err)
			require.Equal(t, want, guests)
			require.Equal(t, wantBegins, beginsDrain)
		}
		requireGuests("vm:100 vm:101", true)

		l.Must("pve1", `mkdir -p /var/lib/pxrun; echo '{"node":"pve1","guests":[{"sid":"vm:100"}]}' >`+drainrecord.File)
		requireGuests("vm:101", false)

		l.Must("pve2", "systemctl stop corosync")
		l.Must("pve3", "systemctl stop corosync")
		l.Must("pve1", "sleep 30")
		requireGuests("", false) // A drained node can roll back without quorum.

		l.Must("pve1", "rm "+drainrecord.File)
		_, _, err := selector.GuestsToDrain(t.Context(), l, false)
		require.Error(t, err)
	})
}
