package rolling

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheFirstNodeIsCalledCanary(t *testing.T) {
	p := Proof{Trials: []CanaryTest{
		{First: "pve3", Second: "pve2", Guests: []string{"vm 101"}, Soak: 60},
		{First: "pve2", Second: "pve1", Guests: []string{"vm 100"}, Soak: 60},
	}}
	require.Equal(t, []string{
		"Canary: vm 101 must run on the upgraded pve3 for 1m before pve2 is upgraded.",
		"Next node: vm 100 must run on the upgraded pve2 for 1m before pve1 is upgraded.",
	}, p.Summary())
}
