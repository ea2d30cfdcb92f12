package rolling

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

const migrationLimit = 1.1

// drawCluster has 3 to 32 nodes, more often few. They are alike, or differ up to eightfold, and are up to 90 % full of
// VMs and containers of 1 to 32 GiB. In every third cluster a fifth of the guests is under HA.
func drawCluster(seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	var names []string
	for i := range 3 + r.IntN([]int{2, 4, 8, 30}[seed%4]) {
		names = append(names, fmt.Sprintf("pve%02d", i))
	}
	w := newWorld(names...)
	w.s.Policies.Containers = RestartContainer
	sizes, fullest, managed := 1+r.IntN(4), 30+r.Int64N(61), map[int]bool{}
	for _, name := range names {
		node := w.s.Site.Nodes[name]
		node.Memory = 32 * gib << (4 - sizes + r.IntN(sizes))
		left, smallest := node.Memory*(fullest-r.Int64N(fullest*2/3))/100, r.IntN(3)
		for left >= gib {
			id, memory := 100+len(w.s.Site.Guests), min(gib<<(smallest+r.IntN(4)), left/gib*gib)
			left -= memory
			if r.IntN(5) == 0 {
				w.guest(id, name, memory, container)
			} else {
				w.guest(id, name, memory)
			}
			managed[id] = r.IntN(5) == 0
		}
	}
	if seed%3 == 0 {
		w.manageAll(managed)
	}
	w.s.Soak = &Soak{Seconds: 60, NoNodeFinished: true}
	return w
}

// run decides as a run does: a new proof before each node, and new targets in its drain. HA brings its guests back.
func (w *world) run(planned []string) (moves int, blocks []Block) {
	s := w.s
	for len(planned) > 0 {
		s.Nodes = lists.Map(planned, func(name string) Node { return *w.node(name) })
		p := Prove(s)
		node, drain := p.Next[0], s
		drain.Soak, drain.Favor = nil, p.Favor
		drain.Nodes = lists.Map(planned, func(name string) Node { return Node{Name: name} })
		plans := Targets(drain, node, nil)
		blocks = slices.Concat(blocks, p.Against(node), BlocksOf(plans))
		for _, g := range ownMoves(plans) {
			moves++
			s.Site.Guests[g.ID-100].Node = g.To
			delete(s.Site.Nodes[node].Running, g.ID)
			s.Site.Nodes[g.To].Running[g.ID] = g.Kind
		}
		s.Site.Nodes[node].QEMU, s.Site.Nodes[node].Manager = w.node(node).Work.QEMU, w.node(node).Work.Manager
		planned = lists.Filter(planned, func(name string) bool { return name != node })
		s.Done, s.Soak = append(s.Done, node), &Soak{Seconds: 60}
		if len(s.Done) == 1 {
			s.Soak.First, s.Soak.Ran = node, s.returned(p.Steps()[0])
		}
	}
	return moves, blocks
}

// hasRoom reports whether a run can begin with a node and move no guest of another twice. It shares nothing with the
// planner: for each second node it packs guests by first fit, and goes on with the largest node that fits.
func (w *world) hasRoom(first string) bool {
	names := w.s.Site.Names()
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Compare(w.s.Site.Nodes[b].Memory, w.s.Site.Nodes[a].Memory)
	})
	without := func(all []string, one string) []string {
		return lists.Filter(all, func(name string) bool { return name != one })
	}
	return slices.ContainsFunc(without(names, first), func(second string) bool {
		on, done := map[string][]*guest.Guest{}, []string{first}
		for i, g := range w.s.Site.Guests {
			on[g.Node] = append(on[g.Node], &w.s.Site.Guests[i])
		}
		left := append(without(without(names, first), second), second)
		if !w.pack(on, first, left) {
			return false
		}
		for len(left) > 0 {
			next, found := lists.Find(left, func(name string) bool { return w.pack(on, name, done) })
			if !found {
				return false
			}
			left, done = without(left, next), append(done, next)
		}
		return true
	})
}

// pack moves the guests of a node if all fit. Those under HA go to the node with the fewest services, and come back.
func (w *world) pack(on map[string][]*guest.Guest, from string, targets []string) bool {
	after, free, services := maps.Clone(on), map[string]int64{}, map[string]int{}
	others := lists.Filter(w.s.names(), func(name string) bool { return name != from })
	for _, name := range others {
		free[name] = w.s.Site.Nodes[name].Memory
		services[name] = len(lists.Filter(on[name], (*guest.Guest).ByHA))
		for _, g := range on[name] {
			free[name] -= g.Memory
		}
	}
	after[from] = lists.Filter(on[from], (*guest.Guest).ByHA)
	slices.SortFunc(after[from], func(a, b *guest.Guest) int { return cmp.Compare(a.SID(), b.SID()) })
	for _, g := range after[from] {
		to := slices.MinFunc(others, func(a, b string) int { return cmp.Compare(services[a], services[b]) })
		if free[to] < g.Memory {
			return false
		}
		free[to] -= g.Memory
		services[to]++
	}
	own := lists.Filter(on[from], func(g *guest.Guest) bool { return !g.ByHA() })
	slices.SortStableFunc(own, func(a, b *guest.Guest) int { return cmp.Compare(b.Memory, a.Memory) })
	for _, g := range own {
		to, found := lists.Find(targets, func(name string) bool { return free[name] >= g.Memory })
		if !found {
			return false
		}
		free[to] -= g.Memory
		after[to] = append(slices.Clip(after[to]), g)
	}
	maps.Copy(on, after)
	return true
}

// due is one migration for each guest without HA, and another for those of the first node. If that leaves no room, the
// node with the fewest guests that does counts instead. It is 0 for a cluster without the room.
func (w *world) due(first string, planned int) int {
	on, all := map[string]int{}, 0
	for _, g := range w.s.Site.Guests {
		if !g.ByHA() {
			on[g.Node]++
			all++
		}
	}
	if planned == all+on[first] { // the plan itself shows the room
		return planned
	}
	names := w.s.Site.Names()
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(on[a], on[b]) })
	if name, found := lists.Find(append([]string{first}, names...), w.hasRoom); found {
		return all + on[name]
	}
	return 0
}

// migrationRatios are of the plans and the runs of those drawn clusters that have the room.
func migrationRatios(tb testing.TB, draws uint64, more ...uint64) (planned, made []float64) {
	tb.Helper()
	for seed := range draws {
		more = append(more, seed)
	}
	for _, seed := range more {
		w := drawCluster(seed)
		if !slices.ContainsFunc(w.s.names(), w.hasRoom) {
			continue
		}
		p := w.prove()
		if !p.Holds() { // no other order is tried for a plan that is refused
			tb.Logf("seed %d is refused: %s", seed, p.Blocks[0])
			continue
		}
		moves := 0
		for _, step := range p.Steps() {
			moves += len(ownMoves(step.Guests))
		}
		due := w.due(p.Order[0], moves)
		inRun, blocks := w.run(p.Order)
		if len(blocks) > 0 {
			tb.Errorf("seed %d: the plan holds, and the run stops: %s", seed, blocks[0])
		}
		planned, made = append(planned, float64(moves)/float64(due)), append(made, float64(inRun)/float64(due))
		if float64(max(moves, inRun)) > migrationLimit*float64(due) {
			tb.Errorf("seed %d, %d nodes: %d migrations planned, %d made, %d due", seed, len(p.Order), moves, inRun, due)
		}
	}
	return planned, made
}

func TestScenarioGuestsMigrateHardlyMoreOftenThanTheyMust(t *testing.T) {
	t.Parallel()
	// The seeds beyond the first draws are of clusters with little room.
	planned, _ := migrationRatios(t, 16, 112, 129, 229, 245, 252, 292, 312, 328, 344, 468, 582)
	require.Greater(t, len(planned), 20)
}

func BenchmarkMigrations(b *testing.B) {
	for b.Loop() {
		planned, made := migrationRatios(b, 600)
		sum := 0.0
		for _, ratio := range made {
			sum += ratio
		}
		b.ReportMetric(float64(len(made)), "clusters")
		b.ReportMetric(slices.Max(planned), "worst-plan")
		b.ReportMetric(slices.Max(made), "worst-run")
		b.ReportMetric(sum/float64(len(made)), "mean-run")
		b.ReportMetric(migrationLimit, "limit")
	}
}
