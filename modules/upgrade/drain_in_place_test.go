package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestAReturnAfterAnUpgradeInPlaceAsksOtherNodesOnlyForAMissingGuest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		require.NoError(t, tgt.Lab.AddGuest(t.Context(), "pve2", labguest.Spec{ID: 100, Running: true}))
		countAskedNodes := func(inPlace bool) int {
			w, err := readBeforeReturn(t.Context(), tgt, "pve2", &ledger{InPlace: inPlace, Guests: []ledgerGuest{{SID: "vm:100"}}})
			require.NoError(t, err)
			return len(w.Nodes)
		}
		require.Equal(t, 1, countAskedNodes(true))
		require.Equal(t, 3, countAskedNodes(false))
		tgt.Must("pve2", "qm stop 100")
		require.Equal(t, 3, countAskedNodes(true))
	})
}
