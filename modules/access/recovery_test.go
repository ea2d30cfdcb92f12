package access

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestARecoveryBringsBackWhatHasExpired(t *testing.T) {
	s, expired := populated(t, canned.InRecovery), object.Values{"expire": "1999-01-01"}
	require.NoError(t, checkUser(t.Context(), s, userArgs{}, creating("eve@pve", expired)))
	require.NoError(t, refuseExpired(s, creating("ann@pve!ci", expired)))
}

func TestOnlyARecoveryToleratesAGuestThatIsGone(t *testing.T) {
	noRecord := canned.Says("read what is in progress", "")
	require.ErrorContains(t, needsGuest(t.Context(), populated(t, noRecord), "999"), "no guest 999")
	require.NoError(t, needsGuest(t.Context(), populated(t, noRecord, canned.InRecovery), "999"))
}
