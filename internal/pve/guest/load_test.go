package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestALoadThatDependsOnKSMAllowsNothing(t *testing.T) {
	for ksm, want := range map[string]int64{"": 9 << 20, "ksm: 200\n": 9 << 20, "ksm: 300\n": 0} {
		text := "MemTotal: 8000 kB\nMemAvailable: 1000 kB\n" + ksm
		n := ParseNode("pve1", frame.Of(map[string]frame.Answer{"memory": {Text: []byte(text)}}))
		n.Err = nil
		n.Running = map[int]Kind{100: VM}
		s := Site{Nodes: map[string]*Node{"pve1": n}, Guests: []Guest{{ID: 100, Kind: VM, Node: "pve1", Memory: 9 << 20}}}
		require.Equal(t, want, s.LoadOf("pve1").Allowance(n), ksm)
	}
}
