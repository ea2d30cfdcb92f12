package guarded

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASlowRestartIsNamedOnce(t *testing.T) {
	r := &run{nodes: []*node{{name: "pve1"}}}
	silent := errors.New("no route to host")
	require.Equal(t, silent, r.withRestart(silent))
	r.nodes[0].status.Why = whyRestarted
	require.EqualError(t, r.withRestart(r.withRestart(silent)), "pve1: the node restarted: no route to host")
}
