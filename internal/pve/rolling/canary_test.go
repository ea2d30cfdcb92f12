package rolling

import (
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestTheFirstNodeIsProvedWithGuests(t *testing.T) {
	t.Parallel()
	both := func(w *world, node string) *world { return w.guest(100, node, 4*gib).guest(101, node, gib, container) }
	const runsBoth = "vm 100 (g100) and ct 101 (g101) must run on the upgraded a for 10m "
	for name, c := range map[string]struct {
		build func(*world)
		says  string
		wait  float64
	}{
		"the node with both kinds goes second": {
			func(w *world) { both(w, "c").guest(102, "b", gib) }, runsBoth + "before the drained c is upgraded", 600,
		},
		"also if it is the HA master": {func(w *world) {
			both(w, "c").guest(102, "b", gib).managed(102).s.Site.HA.Manager.Master = "c"
		}, runsBoth + "before the drained c is upgraded", 600},
		"its own guests come back by way of the second": {
			func(w *world) { both(w, "a").node("a").Canary = true }, runsBoth + "before the drained ", 600,
		},
		"guests that come home need no further wait": {func(w *world) {
			both(w, "a").node("a").Canary = true
			w.s.Return = ReturnMoved
		}, runsBoth + "before b is upgraded.", 0},
		"an idle node with more memory does not draw them all": {func(w *world) {
			both(w, "b").node("c").Idle = "nothing to do"
			w.s.Site.Nodes["c"].Memory = 512 * gib
		}, runsBoth + "before the drained b is upgraded", 600},
		"a finished node has served a part": {func(w *world) {
			w.guest(100, "a", gib).guest(102, "b", gib).s.Done = []string{"a"}
			w.s.Soak = &Soak{Seconds: 600, First: "a", Ran: []Witness{{"vm 100", guest.VM, 400}}}
		}, "vm 100 must run on the upgraded a for 10m before ", 200},
		"no further migration": {
			func(w *world) { w.guest(100, "b", gib).guest(101, "c", 2*gib, container) },
			"Canary: a is not tested with a container before b is upgraded: no guest of that type migrates from b", 600,
		},
		"canaries keep their places": {func(w *world) {
			both(w, "c")
			w.node("a").Canary, w.node("b").Canary = true, true
		}, "Canary: a is not tested with a VM before b is upgraded", 0},
		"the HA manager decides otherwise": {func(w *world) {
			w.guest(100, "b", gib).managed(100, func(r *ha.Resource) { r.Failback = false }).node("c").Canary = true
			w.node("a").Idle = "nothing to do"
		}, "c is not tested with a VM before b is upgraded: the HA manager puts vm 100 (g100) on a", 0},
		"no guests": {func(*world) {}, "Canary: a is not tested with guests before b is upgraded, because no guest migrates", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld("a", "b", "c")
			w.s.Policies.Containers, w.s.Soak = RestartContainer, &Soak{Seconds: 600, NoNodeFinished: true}
			c.build(w)
			p := w.prove()
			require.Contains(t, strings.Join(p.Summary(), "\n"), c.says)
			require.InDelta(t, c.wait, p.Trials[0].Wait, 0)
		})
	}
}

func TestATrialCostsNothingAndIsWhatTheDrainDoes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		w.s.Away, w.s.Canary = nil, 1
		usual := w.prove()
		s := w.s
		s.Soak = &Soak{Seconds: 60, NoNodeFinished: true}
		p := Prove(s)
		require.LessOrEqual(t, p.Moves, usual.Moves)
		require.LessOrEqual(t, len(p.Blocks), len(usual.Blocks))
		require.Equal(t, slices.Sorted(slices.Values(usual.Order)), slices.Sorted(slices.Values(p.Order)))
		if p.Favor != nil && p.Holds() {
			w.s.Favor, w.s.Pack, w.s.Nodes = p.Favor, p.Packed, []Node{*w.node(p.Order[0])}
			for _, node := range p.Order[1:] {
				w.s.Nodes = append(w.s.Nodes, Node{Name: node})
			}
			require.Empty(t, BlocksOf(Targets(w.s, p.Order[0], nil)))
		}
	})
}
