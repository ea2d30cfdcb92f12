package schedule

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnApprovalCoversTheLimit(t *testing.T) {
	s := Schedule{Runbook: "up", Cluster: "lab", Arguments: []string{"a=1"}}
	const stored = "up on lab with a=1" // boards of older releases have this text
	require.Equal(t, stored, s.Terms())
	s.Limit = []string{"pve1"}
	require.NotEqual(t, stored, s.Terms())
}
