package ceph

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestThePlanWarnsBeforeAMirrorIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		tgt.Must("pve1", `printf 'Types: deb\nURIs: http://mirror.example/ceph-squid\nSuites: trixie\nComponents: no-subscription\n' >/etc/apt/sources.list.d/ceph.sources`)
		_, err := tgt.Plan(cephInstall(), `repository = "manual"`)
		require.NoError(t, err)
		require.Empty(t, tgt.Warnings())
		_, err = tgt.Plan(cephInstall(), `repository = "no-subscription"`)
		require.NoError(t, err)
		require.Contains(t, strings.Join(tgt.Warnings(), ""), `set repository = "manual" to keep the mirror`)
	})
}

func TestTheMirrorWarningAdvisesNoOptionThatTheNodeLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE = "8.4.1" })
		tgt.Must("pve1", "echo deb http://mirror.example/ceph-squid bookworm no-subscription >/etc/apt/sources.list.d/ceph.list")
		_, err := tgt.Plan(cephInstall(), `repository = "no-subscription"`)
		require.NoError(t, err)
		require.Contains(t, strings.Join(tgt.Warnings(), ""), "with apt first")
	})
}
