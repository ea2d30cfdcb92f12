package checks

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatusDoesNotCallAnAcceptedDisabledJobGone(t *testing.T) {
	require.False(t, Acceptance{Name: "replication:100-0"}.SeenByStatus())
	require.True(t, Acceptance{Name: "replication:pve1:100"}.SeenByStatus())
}
