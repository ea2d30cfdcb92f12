package rolling_test

import (
	"math/rand/v2"
	"testing"
)

// The lists of pve2 are old, so the plan must allow for more packages there. Its HA guest can only go to pve1, which is older.
func TestACanaryThatIsUpgradedAlreadyDoesNotBlockTheRest(t *testing.T) {
	playAll(t, []single{{
		name: "upgraded canary", stands: upgraded,
		what: trouble{name: "old lists", begin: func(m *mix, _ *rand.Rand) { m.w.must("pve2", "touch -d @0 /var/lib/apt/lists") }},
		shape: three(func(s *shape) {
			s.args[len(s.args)-1] = `canary_nodes=["pve2"]`
			s.guests[3].ha = true
		}),
	}})
}
