package rolling_test

import (
	"math/rand/v2"
	"testing"
)

// The HA manager takes vm 101 off the full pve1 by itself, so it does not end where the plan says.
func TestAnUpgradeBesideAutoRebalance(t *testing.T) {
	playAll(t, []single{{
		name: "static", shape: three(func(s *shape) { s.prefer = "" }),
		what: trouble{name: "auto-rebalance", begin: func(m *mix, _ *rand.Rand) {
			m.w.must("pve1", "echo 'crs: ha=static,ha-auto-rebalance=1' >>/etc/pve/datacenter.cfg")
		}},
		says: []string{"HA auto-rebalance is on"}, stands: "101 on pve3, pve1 new",
	}})
}
