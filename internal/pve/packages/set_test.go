package packages

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhatIsLeftOfAPinnedSet(t *testing.T) {
	set := []Change{
		{Name: "done", From: "1", To: "2"}, {Name: "due", From: "1", To: "2"}, {Name: "gone", From: "1", To: "2"},
		{Name: "new", To: "2"}, {Name: "old", From: "1"}, {Name: "overtaken", From: "9", To: "1:2"},
	}
	s := State{
		Versions: map[string]string{"done": "2", "due": "1.5", "old": "1", "other": "1", "overtaken": "1:10"},
		Upgrade:  Simulation{Installs: []Change{{Name: "due", From: "1.5", To: "3"}, {Name: "other", From: "1", To: "2"}}},
		ListAge:  neverFetched,
	}.Under(Constraints{Pinned: true, Set: set})
	require.Equal(t, []Change{{Name: "due", From: "1.5", To: "2"}, {Name: "new", To: "2"}}, s.Upgrade.Installs)
	require.Equal(t, []Change{{Name: "old", From: "1"}}, s.Upgrade.Removes)
	require.Zero(t, s.ListAge, "new lists would change nothing")
	require.Equal(t, []string{"overtaken 1:10 (this run: 1:2)"}, s.Overtaken())
	require.Equal(t, Pins{"done": "2", "due": "2", "new": "2", "old": "1", "other": "1", "overtaken": "1:10"}, s.Pins(nil))
	require.Equal(t, "1.5", s.Pins([]string{"due"})["due"])
}

func TestDeviationsFromAPinnedSet(t *testing.T) {
	a := Change{Name: "a", From: "1", To: "2"}
	s := State{Versions: map[string]string{"a": "1", "b": "1"}}.Under(Constraints{Pinned: true, Set: []Change{a}})
	for name, c := range map[string]struct {
		sim  Simulation
		hold []string
		want []Deviation
	}{
		"as shown":  {sim: Simulation{Installs: []Change{a}}},
		"kept back": {sim: Simulation{KeptBack: []string{"a"}}},
		"on hold":   {hold: []string{"a"}},
		"withdrawn": {want: []Deviation{{"a", "a 2 is not available"}}},
		"replaced": {
			sim:  Simulation{Installs: []Change{{Name: "a", From: "1", To: "3"}}},
			want: []Deviation{{"a", "a 2 is not available, apt would install 3"}},
		},
		"more than shown": {
			sim:  Simulation{Installs: []Change{a, {Name: "c", To: "1"}}, Removes: []Change{{Name: "b", From: "1"}}},
			want: []Deviation{{"c", "c 1 would be installed too"}, {"b", "b would be removed"}},
		},
	} {
		require.Equal(t, c.want, s.Deviations(s.Pins(c.hold), c.sim), name)
	}
}

func TestPinsOfAnUpgradeToTestedVersions(t *testing.T) {
	tested := &Tested{Versions: map[string]string{"ahead": "1", "behind": "2", "image-2": "2", "meta": "2", "same": "1"}}
	s := State{
		Versions: map[string]string{"ahead": "2", "behind": "1", "meta": "1", "raid-tool": "1", "same": "1"},
		Upgrade: Simulation{Installs: []Change{
			{Name: "ahead", From: "2", To: "3"}, {Name: "image-3", To: "3"}, {Name: "meta", From: "1", To: "3"},
			{Name: "raid-tool", From: "1", To: "7"}, {Name: "same", From: "1", To: "3"},
		}},
	}.Under(Constraints{Tested: tested})
	require.True(t, s.EstimatedFromStaging())
	require.Equal(t, Pins{"ahead": "2", "behind": "1", "image-2": "2", "meta": "2", "raid-tool": "7", "same": "1"}, s.Pins(nil))
	require.Equal(t, []string{"behind"}, s.NotOffered())
	require.Equal(t, neverFetched, s.ListAge, "newer lists may have it")
}

func TestAHostIsRolledBackIfItLacksARejectedVersionOfItsSet(t *testing.T) {
	s := State{Versions: map[string]string{"bad": "1"}, Terms: Constraints{Set: []Change{{Name: "bad", From: "1", To: "2"}}}}
	require.False(t, s.RolledBack(), "it has not been upgraded yet")
	s.Boot.Rejected = Rejections{Reject("bad", "1", "2")}
	require.True(t, s.RolledBack())
	s.Versions["bad"] = "2"
	require.False(t, s.RolledBack(), "only another host was rolled back")
}
