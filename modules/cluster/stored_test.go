package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 42e63911 stores it, and releases that had no allow_older.
func TestStoredReplacement(t *testing.T) {
	const fields = `"format":1,"old_keys":["SHA256:old"],"new_key":"SHA256:new","powered_off":true,"removed":true,
		"admitted":true,"ha_entries":{"node-affinity/near":"pve2:1"},"replication_jobs":["100-0"],"finished_by":"01RUN"`
	for further, older := range map[string][]string{
		"": nil, `,"allow_older":["pve-manager"]`: {"pve-manager"}, `,"held_containers":["ct:200"]`: nil,
	} {
		text := "{" + fields + further + "}"
		host := storedkit.NewHost(t, storedkit.Files{"/etc/pve/priv/pxrun-replace-pve2.json": text})
		record, err := readReplaceRecord(t.Context(), host.Target(), "pve1", "pve2")
		require.NoError(t, err)
		storedkit.Kept(t, text, record)
		require.Equal(t, older, record.AllowOlder)
	}
}

func TestStoredQDeviceNote(t *testing.T) {
	require.Equal(t, "/etc/pve/priv/pxrun-qdevice.json", pve.QDeviceNote)
	require.Equal(t, "192.0.2.9", noteOf([]pve.NodeState{{}, {QDeviceNote: []byte(`{"host":"192.0.2.9"}`)}}))
}
