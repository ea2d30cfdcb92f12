package scripts_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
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
