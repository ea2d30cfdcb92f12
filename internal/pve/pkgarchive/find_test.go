package pkgarchive

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// history makes a host with the packages x and y in version 1, and upgrades such as "A:x2,y2 B:x3". A run that ends in
// "?" has only secured, one in "!" has failed before it changed anything, and one in "<" was taken back.
func history(text string) Host {
	h := Host{installed: map[string]Package{"x": {Version: "1"}, "y": {Version: "1"}}}
	for i, word := range strings.Fields(text) {
		run, changes, _ := strings.Cut(word, ":")
		r := Record{Number: i + 1, RollbackBegun: run[1:] == "<", size: 100 << 20, Archives: []string{"x_1.deb"}}
		if run[1:] != "?" {
			r.Starts = []Start{{At: int64(run[0]), Run: run[:1]}}
		}
		for c := range strings.SplitSeq(changes, ",") {
			r.Entries = append(r.Entries, Entry{Name: c[:1], Old: h.installed[c[:1]], To: c[1:]})
			if len(run) == 1 {
				h.installed[c[:1]] = Package{Version: c[1:]}
			}
		}
		h.Records = append(h.Records, r)
	}
	return h
}

func TestFind(t *testing.T) {
	for name, c := range map[string]struct{ first, second, run, want string }{
		"the last of two":            {"A:x2 B:x3", "A:x2 B:x3", "", "B B"},
		"an earlier run":             {"A:x2 B:x3", "A:x2", "A", "AB A"},
		"stopped on the first node":  {"A:x2 B:x3", "A:x2 B?:x3", "", "B -"},
		"never installed":            {"A:x2 B!:x3", "A:x2 B?:x3", "", "A A"},
		"taken back already":         {"A:x2 B<:x3", "A:x2", "", "B -"},
		"two nights":                 {"A:x2,y2", "B:x2,y2", "", "A B"},
		"one of two nights, by name": {"A:x2,y2", "B:x2,y2", "B", "- B"},
		"more in the second night":   {"A:x2", "B:x2,y2", "", "- B"},
		"a hold has ended":           {"A:x2,y2", "A:x2 B:y2", "", "- B"},
	} {
		cluster := []Host{history(c.first), history(c.second)}
		var got []string
		for _, h := range cluster {
			got = append(got, cmp.Or(strings.Join(Plan{records: h.Find(cluster, c.run)}.Runs(), ""), "-"))
		}
		require.Equal(t, c.want, strings.Join(got, " "), name)
		require.Empty(t, UnknownRunOrPackages(cluster, c.run, nil), name)
	}
}

func TestUnknown(t *testing.T) {
	overtaken := history("A:x2")
	overtaken.lastRun, overtaken.lastAt = "B", 'B'
	for saw, c := range map[string]struct {
		host  Host
		run   string
		names []string
	}{
		"no upgrade is recorded":      {host: history("A?:x2")},
		"no upgrade of run Z":         {host: history("A:x2"), run: "Z"},
		"did not change y":            {host: history("A:y2 B:x2"), names: []string{"x", "y"}},
		"run B cannot be rolled back": {host: overtaken},
	} {
		objections := UnknownRunOrPackages([]Host{c.host}, c.run, c.names)
		require.Len(t, objections, 1, saw)
		require.Contains(t, objections[0].Saw, saw)
	}
}

func TestLastPatchedCountsOnlyUpgradesThatAreInPlace(t *testing.T) {
	for text, want := range map[string]int64{"A:x2 B:x3": 'B', "A:x2 B?:x3": 'A', "A:x2 B!:x3": 'A', "A:x2 B<:x3": 'A'} {
		h := history(text)
		if strings.Contains(text, "B<") {
			h.lastRun, h.lastAt = "B", 'B'
		}
		require.Equal(t, want, h.LastPatched().Unix(), text)
	}
	require.Zero(t, history("A<:x2").LastPatched())
	require.EqualValues(t, 7, Host{lastRun: "major", lastAt: 7}.LastPatched().Unix())
}
