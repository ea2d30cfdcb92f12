package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestATaskOfAnotherGuestDoesNotHideAStaleLock(t *testing.T) {
	for id, want := range map[string]bool{"100": true, "": true, "vm:100": true, "100@local": true, "1000": false, "vm:2100": false} {
		require.Equal(t, want, mayHoldLock(gates.Worker{Type: "vzdump", ID: id}, 100), id)
	}
}
