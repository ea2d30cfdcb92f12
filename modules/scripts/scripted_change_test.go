package scripts

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASitesModuleCanNameItsHostInTheSummary(t *testing.T) {
	require.True(t, mentions("enrol pve1, with a new key", "pve1"))
	require.False(t, mentions("enrol pve10", "pve1"))
}
