package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestTheMembershipOfANodeThatHasComeBack(t *testing.T) {
	older := func(s *pve.NodeState) {
		conf := *s.Conf
		conf.Version--
		s.Conf, s.ConfSum = &conf, "older"
	}
	for name, test := range map[string]struct {
		change func(own, other *pve.NodeState)
		passes bool
	}{
		"all agree":                        {func(_, _ *pve.NodeState) {}, true},
		"another node's copy is stale":     {func(_, other *pve.NodeState) { other.ConfsEqual = false }, true},
		"its own copy is stale":            {func(own, _ *pve.NodeState) { own.ConfsEqual = false }, false},
		"it has an older version":          {func(own, _ *pve.NodeState) { older(own) }, false},
		"another has an older version":     {func(_, other *pve.NodeState) { older(other) }, false},
		"another file of the same version": {func(_, other *pve.NodeState) { other.ConfSum = "edited" }, false},
		"another has no configuration":     {func(_, other *pve.NodeState) { other.Conf = nil }, false},
		"it has no configuration":          {func(own, _ *pve.NodeState) { own.Conf = nil }, false},
		"it sees nobody":                   {func(own, _ *pve.NodeState) { own.Members = nil }, false},
		"another does not see it": {func(_, other *pve.NodeState) {
			other.Members = &pve.Members{Nodes: []pve.Member{{Name: "pve1", Online: true}, {Name: "pve3", Online: true}}}
		}, false},
		"another counts other votes": {func(_, other *pve.NodeState) { other.Quorum.Expected++ }, false},
	} {
		f := cluster(3, 0, func(f *Facts) {
			for i := range f.States {
				f.States[i].ConfsEqual = true
			}
			test.change(&f.States[1], &f.States[0])
		})
		v := well{f: f}.membership()
		require.Equal(t, test.passes, v.OK, name)
		for _, found := range v.faults {
			require.Equal(t, "membership:pve2", found.problem.Name(), name)
		}
	}
}
