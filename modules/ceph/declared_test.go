package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestStoredRemovalsProtectASuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const removal = "ensure = \"absent\"\nids = [3]\ncleanup = true"
		tgt := labSmall(t, nil)
		tgt.Converge(cephOSD(), on("pve1", "B"))
		tgt.Converge(cephOSD(), removal)
		tgt.Must("pve1", "ceph config-key exists pxrun/removed/osd.3")

		tgt.Converge(cephOSD(), on("pve2", "B"))
		_, err := tgt.Plan(cephOSD(), removal)
		require.ErrorAs(t, err, new(module.Refusals))

		tgt.Must("pve1", "ceph osd out 3")
		require.Len(t, tgt.Converge(cephOSD(), removal), 1)
	})
}

func TestAnOSDOfTheInventoryIsNotRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const removal = "ensure = \"absent\"\nids = [3]"
		tgt := labSmall(t, nil)
		tgt.Converge(cephOSD(), on("pve1", "B"))
		_, err := tgt.Plan(cephOSD(), removal)
		require.NoError(t, err)

		osdsOf(tgt.Target, "pve1", osd(byID+"ata-ACME_pve1-B"))
		_, err = tgt.Plan(cephOSD(), removal)
		require.ErrorAs(t, err, new(module.Refusals))
	})
}
