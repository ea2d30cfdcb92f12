package apiobject

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func planned(t *testing.T, args string, facts ...canned.Fact) module.Change {
	t.Helper()
	decoded, problems := testkit.TryArgs(t, apiObject(), args)
	require.Empty(t, problems)
	changes, err := apiObject().Plan(t.Context(), canned.New(t, facts...).Target, decoded)
	require.NoError(t, err)
	require.Len(t, changes, 1)
	return changes[0]
}

func TestADeletionNamesWhatItDestroys(t *testing.T) {
	for path, lost := range map[string]string{
		"/nodes/pve1/ceph/pool/vm":                          "its data",
		"/nodes/pve1/storage/tank/content/vm-100-disk-0":    "its data",
		"/nodes/pve1/qemu/100/snapshot/before":              "its data",
		"/nodes/pve1/disks/zfs/tank":                        "its data",
		"/cluster/replication/100-0":                        "its replicas",
		"/cluster/notifications/endpoints/sendmail/storage": "its settings",
	} {
		c := planned(t, "ensure = \"absent\"\npath = \""+path+"\"", canned.Says("get "+path, `{"id":"x"}`))
		require.Equal(t, module.RiskDestructive, c.Risk, path)
		require.Contains(t, c.Final, lost, path)
	}
}
