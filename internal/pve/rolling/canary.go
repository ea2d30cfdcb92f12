package rolling

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Soak asks that the first node runs guests for some time before the second is worked on.
type Soak struct {
	Seconds float64
	// First is a finished node that is yet to be proved, and Ran are the guests that have come to it since its drain.
	First string
	Ran   []Witness
	// NoNodeFinished says that this run has finished no node, so the one that goes next has to be proved.
	NoNodeFinished bool
}

// Witness is a guest that proves a node by running on it, and for how long it has.
type Witness struct {
	Guest   string
	Kind    guest.Kind
	Seconds float64
}

// CanaryTest is how a first node is proved with guests.
type CanaryTest struct {
	First  string `json:"first"`
	Second string `json:"second"`
	// Guests prove it, one of each kind. Gaps say which kinds it does not get although the run moves them, and why.
	Guests []string `json:"guests,omitempty"`
	Gaps   []string `json:"gaps,omitempty"`
	// Soak is how long they must have run, and Wait how much of that is left after the drain of Second.
	Soak float64 `json:"soak_seconds"`
	Wait float64 `json:"wait_seconds"`
	// Kinds are those of Guests. NeedsGuestOfSecond says that one of them comes only with the drain of Second.
	Kinds              []guest.Kind `json:"-"`
	NeedsGuestOfSecond bool         `json:"-"`
}

var kinds = []guest.Kind{guest.VM, guest.CT}

// Noun is a kind of guest in a sentence.
func Noun(k guest.Kind) string {
	if k == guest.CT {
		return "container"
	}
	return "VM"
}

// Oldest are the guests that have run the longest, one of each kind.
func Oldest(all []Witness) (oldest []Witness) {
	for _, kind := range kinds {
		if same := lists.Filter(all, func(w Witness) bool { return w.Kind == kind }); len(same) > 0 {
			oldest = append(oldest, slices.MaxFunc(same, func(a, b Witness) int {
				return cmp.Compare(a.Seconds, b.Seconds)
			}))
		}
	}
	return oldest
}

// trials finds what the first nodes of a proof run before the nodes after them are worked on.
func (s *Situation) trials(p *Proof) (all []CanaryTest) {
	steps := lists.Filter(p.Steps(), func(step Step) bool { return !step.InPlace }) // those soak with their own guests
	if s.Soak.First != "" && len(steps) > 0 {
		all = append(all, s.trial(s.Soak.First, s.Soak.Ran, steps[0], steps))
	}
	if s.Soak.NoNodeFinished && len(steps) > 1 {
		all = append(all, s.trial(steps[0].Node, s.returned(steps[0]), steps[1], steps))
	}
	return all
}

// returned are the guests that come back to a node or start on it in its own turn. The soak after that counts for them.
func (s *Situation) returned(step Step) (all []Witness) {
	home := lists.Filter(step.Home, s.movesAndRuns)
	restarted := lists.Filter(step.Guests, func(g Plan) bool {
		if g.StaysDown {
			return false
		}
		if g.Deferred || g.Policy == Leave {
			return step.Reboot == Yes
		}
		return g.Fate == StopsIt
	})
	for _, g := range slices.Concat(home, restarted) {
		all = append(all, Witness{Guest: g.Guest, Kind: g.Kind, Seconds: s.Soak.Seconds})
	}
	return all
}

func (s *Situation) movesAndRuns(p Plan) bool {
	if p.Fate != Moves {
		return false
	}
	g, _ := s.Site.Guest(p.ID)
	return !g.Paused()
}

func (s *Situation) trial(first string, there []Witness, second Step, steps []Step) CanaryTest {
	t := CanaryTest{First: first, Second: second.Node, Soak: s.Soak.Seconds}
	for _, kind := range kinds {
		moves := func(g Plan) bool { return g.Kind == kind && s.movesAndRuns(g) }
		leaving := lists.Filter(second.Guests, moves)
		witness, isThere := lists.Find(Oldest(there), func(w Witness) bool { return w.Kind == kind })
		coming, comes := lists.Find(leaving, func(g Plan) bool { return g.To == first })
		switch {
		case isThere:
		case comes:
			witness.Guest, t.NeedsGuestOfSecond = coming.Guest, true
		default:
			if slices.ContainsFunc(steps, func(step Step) bool { return slices.ContainsFunc(step.Guests, moves) }) {
				t.Gaps = append(t.Gaps, t.gap(kind, leaving))
			}
			continue
		}
		t.Guests, t.Kinds = append(t.Guests, witness.Guest), append(t.Kinds, kind)
		t.Wait = max(t.Wait, t.Soak-witness.Seconds)
	}
	return t
}

// gap explains why none of the guests of a kind that leave the second node goes to the first.
func (t CanaryTest) gap(kind guest.Kind, leaving []Plan) string {
	why := "no guest of that type migrates from " + t.Second + ", and no allowed node order improves the test without extra migrations"
	if g, ours := lists.Find(leaving, func(g Plan) bool { return !g.ByHA }); ours {
		why = fmt.Sprintf("%s migrates to %s (%s)", g.Guest, g.To, g.Why)
	} else if len(leaving) > 0 {
		why = fmt.Sprintf("the HA manager puts %s on %s", leaving[0].Guest, leaving[0].To)
	}
	return fmt.Sprintf("Canary: %s is not tested with a %s before %s is upgraded: %s.", t.First, Noun(kind), t.Second, why)
}

// summary is the trial in a plan.
func (t CanaryTest) summary() []string {
	text := fmt.Sprintf("Canary: %s must run on the upgraded %s for %s", strings.Join(t.Guests, " and "), t.First, humanize.Span(Duration(t.Soak)))
	switch {
	case t.Soak == 0, len(t.Guests) == 0 && len(t.Gaps) > 0:
		return t.Gaps
	case len(t.Guests) == 0:
		text = fmt.Sprintf("Canary: %s is not tested with guests before %s is upgraded, because no guest migrates", t.First, t.Second)
	case t.NeedsGuestOfSecond:
		text += fmt.Sprintf(" before the drained %s is upgraded", t.Second)
	default:
		text += fmt.Sprintf(" before %s is upgraded", t.Second)
	}
	return append([]string{text + "."}, t.Gaps...)
}

// gaps weighs what the trials of a proof lack. The earlier trial counts for more than the later one can.
func (p *Proof) gaps() (weight int) {
	for _, t := range p.Trials {
		weight = weight*(len(kinds)+1) + len(t.Gaps)
	}
	return weight
}

// arrange looks for a beginning of the run that proves the first node with more kinds of guests than the usual one, and
// that has no more migrations, shutdowns or blocks.
func arrange(s Situation, usual Proof) Proof {
	if s.Soak == nil {
		return usual
	}
	usual.Trials = s.trials(&usual)
	if usual.gaps() == 0 {
		return usual
	}
	best := usual
	s.leadWhy = "to test the canary with guests"
	for _, lead := range s.leads(usual) {
		s.lead, s.Favor = lead, s.Soak.favor(lead)
		p := bestPlaced(s)
		p.Trials, p.Favor = s.trials(&p), s.Favor
		followed := slices.Equal(p.Order[:len(lead)], lead)
		free := p.Moves <= usual.Moves && p.Stops <= usual.Stops && len(p.Blocks) <= len(usual.Blocks)
		if followed && free && p.gaps() < best.gaps() {
			best = p
		}
		if best.gaps() == 0 {
			break
		}
	}
	return best
}

// mostLeaders bounds the nodes that are tried in each of the first two places, beside the usual ones.
const mostLeaders = 4

// leads are the beginnings that are worth a simulation, the nearest to the usual one first.
func (s *Situation) leads(usual Proof) (all [][]string) {
	steps := usual.Steps()
	worth := map[string]int{}
	for _, step := range steps {
		worth[step.Node] = step.variety()
	}
	richest := slices.Clone(usual.Order)
	slices.SortStableFunc(richest, func(a, b string) int { return cmp.Compare(worth[b], worth[a]) })
	nodes := slices.Clone(usual.Order[:min(2, len(steps))])
	nodes = lists.AppendNew(nodes, richest[:min(mostLeaders, len(steps))]...)
	for _, first := range nodes {
		if !s.Soak.NoNodeFinished || len(nodes) == 1 {
			all = append(all, []string{first})
			continue
		}
		for _, second := range nodes {
			if second != first {
				all = append(all, []string{first, second})
			}
		}
	}
	return all
}

// variety rates the kinds of guests that leave a node. A kind whose target pxrun chooses counts for more.
func (s Step) variety() (points int) {
	for _, kind := range kinds {
		leaving := lists.Filter(s.Guests, func(g Plan) bool { return g.Kind == kind && g.Fate == Moves })
		if len(leaving) > 0 {
			points += 2
		}
		if slices.ContainsFunc(leaving, func(g Plan) bool { return !g.ByHA }) {
			points++
		}
	}
	return points
}

// favor is Situation.Favor for a beginning. Guests of the first node move twice anyway: by way of the second node they
// are back in time.
func (s *Soak) favor(lead []string) map[string]string {
	favor := map[string]string{}
	if len(lead) > 1 {
		favor[lead[0]], favor[lead[1]] = lead[1], lead[0]
	}
	if s.First != "" {
		favor[lead[0]] = s.First
	}
	return favor
}

// leader is the node of the lead that goes next, if it may go in place of the usual one.
func (m *sim) leader(left []int, usual int) int {
	name, found := lists.Find(m.s.lead, func(name string) bool { return slices.Contains(left, m.at[name]) })
	if !found {
		return usual
	}
	a, b := &m.places[m.at[name]], &m.places[usual]
	bothFree := m.turn(a).free() && m.turn(b).free()
	if (bothFree || m.turn(a) == m.turn(b)) && a.ahead == b.ahead {
		return m.at[name]
	}
	return usual
}

// favorites marks, for each node that favors another, the smallest guest of each kind that can go there, and puts those
// first. movers are sorted by size, the biggest first.
func (m *sim) favorites(movers []*mover) {
	for _, from := range sortedKeys(m.s.Favor) {
		to, member := m.at[m.s.Favor[from]]
		b := m.board()
		if !member || !slices.Contains(b.open, to) {
			continue
		}
		for _, kind := range kinds {
			for k, v := range slices.Backward(movers) {
				if v.plan.From == from && v.r.Kind == kind && !v.r.Paused() && m.room(v, to, b) && m.takes(v, to) {
					v.favors = m.places[to].name
					copy(movers[1:], movers[:k])
					movers[0] = v
					break
				}
			}
		}
	}
}
