package lab_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestScenarioANodeRefreshesItsListsAtNightAndDebianDropsOldVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it begins at midnight
		host := lab.HostSpec{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8", Subscription: "pve1c-0123456789"}
		l, err := lab.New(lab.Spec{Seed: 1, Hosts: []lab.HostSpec{host}})
		require.NoError(t, err)
		defer l.Close()
		known := func() string {
			out, _ := runOn(t.Context(), l, "apt-cache policy libc6 pve-manager")
			return out
		}
		require.NoError(t, l.AddUpdates(nil, "libc6=2.41-13", "pve-manager=9.1.9"))
		require.NoError(t, l.Clock().Sleep(t.Context(), 59*time.Minute))
		require.NotContains(t, known(), "2.41-13")
		require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Hour+5*time.Minute))
		require.Contains(t, known(), "2.41-13")

		require.NoError(t, l.AddUpdates(nil, "libc6=2.41-14", "pve-manager=9.1.10"))
		out, _ := runOn(t.Context(), l, "apt-get -qq -d dist-upgrade")
		require.Contains(t, out, "libc6_2.41-13_amd64.deb  404")
		require.NoError(t, l.Clock().Sleep(t.Context(), 24*time.Hour))
		require.NotContains(t, known(), "2.41-13")
		require.Regexp(t, `(?s)2.41-14.*9.1.10.*9.1.9 `, known())
	})
}
