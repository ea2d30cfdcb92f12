package ceph

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestTheKeysOfRemovedOSDsAreKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labSmall(t, nil)
		tgt.Converge(cephOSD(), on("pve2", "B", "encrypted = true"))
		tgt.Converge(cephOSD(), on("pve3", "B", "encrypted = true"))
		const readKeys = `for k in $(ceph config-key ls | grep -o 'dm-crypt.*luks'); do ceph config-key get $k; echo; done`
		secrets := strings.Fields(tgt.Must("pve1", readKeys))
		require.Len(t, secrets, 2)
		remove := func(m module.Module, args, permission, osd string) {
			_, err := tgt.Plan(m, args)
			require.ErrorContains(t, err, permission)
			changes, err := tgt.Plan(m, args+permission)
			require.NoError(t, err)
			require.Contains(t, changes[0].Final, "the encryption key of "+osd)

			tgt.Fault(lab.Fault{Kind: "fail", Match: "^ceph .*config-key get"})
			require.ErrorContains(t, tgt.Apply(changes), "read the keys")
			require.Contains(t, tgt.Must("pve1", "ceph osd tree"), osd)
			require.NoError(t, tgt.Apply(changes))
			require.Empty(t, tgt.Must(changes[0].Host, "ls "+exportFolder))
		}
		remove(cephOSD(), "ensure = \"absent\"\nids = [3]\n", "allow_key_loss = true", "osd.3")
		tgt.Must("pve1", "sleep 50") // Ceph recovers
		tgt.Fault(lab.Fault{Kind: "power-off", Target: "pve3"})
		tgt.Must("pve1", "sleep 50")
		remove(cephNode(), "node = \"pve3\"\nstep = \"remove\"\n", "wipe = true", "osd.4")
		copies := tgt.Must("pve1", "for f in /etc/pve/priv/pxrun-keys/*; do cat $f; echo; done")
		require.ElementsMatch(t, secrets, strings.Fields(copies))
	})
}
