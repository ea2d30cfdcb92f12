package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

// keptApart has one guest of the rule "negative" on each node.
func keptApart(nodes ...string) *world {
	w := newWorld(nodes...)
	for i, node := range nodes {
		w.guest(100+i, node, gib).managed(100 + i)
	}
	return w.rule(between(ha.Negative, lists.Map(w.s.Site.HA.Resources, func(r ha.Resource) string { return r.SID })...))
}

func (w *world) accepting(names ...string) *world {
	w.s.Accepted = checks.PolicyOf(checks.FromFlags(names), "")
	return w
}

func TestSharingANode(t *testing.T) {
	const problem = "shared_node:negative"
	three := func() *world { return keptApart("pve1", "pve2", "pve3") }
	names := func(w *world) []string { return lists.SortedSet(lists.Map(w.prove().Blocks, Block.Name)) }
	guests := []string{"guest:vm100", "guest:vm101", "guest:vm102"}

	t.Run("is offered", func(t *testing.T) {
		require.Equal(t, []string{problem}, names(three()))
		require.Equal(t, permit.Accept(problem), three().prove().Blocks[0].Override)
	})
	t.Run("stops no guest, and each returns", func(t *testing.T) {
		w := three().accepting(problem)
		w.s.Site.HA.Resources[0].Failback = false
		p := w.prove()
		require.Empty(t, p.Blocks)
		require.Equal(t, [2]int{6, 0}, [2]int{p.Moves, p.Stops})
		require.Equal(t, []string{"negative"}, plan(t, p, "pve3", 102).DisablesRules)
	})
	t.Run("is not needed with a free node", func(t *testing.T) {
		w := three().accepting(problem)
		w.s.Site.HA.Rules[0].Resources = []string{"vm:100", "vm:101"}
		for g := range w.prove().guestPlans {
			require.Empty(t, g.DisablesRules)
		}
	})
	t.Run("leaves the policy shutdown as it is", func(t *testing.T) {
		w := three()
		w.s.Policies.Default = Shutdown
		require.Equal(t, 3, w.prove().Stops)
	})
	t.Run("is not offered for a guest that cannot migrate", func(t *testing.T) {
		w := three()
		device(&w.s.Site.Guests[0])
		require.Equal(t, []string{"guest:vm100", problem}, names(w))
	})
	t.Run("is not possible if the node does not return", func(t *testing.T) {
		w := three().accepting(problem)
		w.s.Policies.Permanent = true
		require.Equal(t, guests, names(w))
	})
	t.Run("needs each rule that is in the way", func(t *testing.T) {
		w := three().accepting(problem)
		second := w.s.Site.HA.Rules[0]
		second.ID = "second"
		require.Equal(t, []string{"shared_node:second"}, names(w.rule(second)))
		require.Empty(t, names(w.accepting("shared_node:*")))
	})
	t.Run("needs an acceptance for the nodes after a drained one", func(t *testing.T) {
		w := three()
		w.s.Site.HA.Rules[0].Disabled = true
		require.Empty(t, names(w), "the admin has disabled it")
		w.s.DisabledRules = map[string]string{"negative": "pve1"}
		require.ElementsMatch(t, []string{"pve2", "pve3"}, lists.Map(w.prove().Blocks, func(b Block) string { return b.Node }))
	})
	t.Run("takes one node at a time", func(t *testing.T) {
		w := keptApart("pve1", "pve2", "pve3", "pve4", "pve5").accepting(problem)
		w.s.Max = Limit{Count: 2}
		require.Empty(t, names(w))
		require.Len(t, w.prove().Rounds, 5)
	})
}
