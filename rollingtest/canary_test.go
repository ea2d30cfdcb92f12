package rollingtest_test

import "testing"

// Until pve1 has fetched its lists, the plan must allow for more packages on pve2. Its HA guest can only go to pve1, which is older.
func TestACanaryThatIsUpgradedAlreadyDoesNotBlockTheRest(t *testing.T) {
	playAll(t, []single{{
		name: "upgraded canary", what: strikes(), stands: upgraded,
		shape: three(func(s *shape) {
			s.args[len(s.args)-1] = `canary_nodes=["pve2"]`
			s.guests[3].ha = true
		}),
	}})
}
