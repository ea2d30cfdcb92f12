package snapshot

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/pve/storage"
)

func TestBackupConfigsKeepWhatARestoreNeedsAndNoSecret(t *testing.T) {
	needed := "ipconfig0: ip=192.0.2.5/24,gw=192.0.2.1\n#qmdump#map:scsi0:drive-scsi0:vm:raw:\n"
	text := keepBackupConfig("vm", secretiveGuest+"#qmdump#map: S3CRET is a note\n"+needed)
	require.NotContains(t, text, "S3CRET")
	require.Contains(t, text, needed)
	require.Empty(t, keepBackupConfig("vm", ""))
}

func TestFewBackupsIncludeTheOneThatARecoveryChooses(t *testing.T) {
	var all []storage.Backup
	for day := 1; day <= 6; day++ {
		all = append(all, storage.Backup{
			Guest: 100, Volume: fmt.Sprint(day), Size: 9, Time: time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC), Verified: day <= 2,
		})
	}
	var volumes []string
	for _, b := range fewBackups(append(all, storage.Backup{Guest: 101, Volume: "other", Size: 9})) {
		volumes = append(volumes, b.Volume)
	}
	require.Equal(t, []string{"2", "4", "5", "6", "other"}, volumes)
}

func TestAFileTellsNoBackupsFromUnreadOnes(t *testing.T) {
	old, err := Parse([]byte(`{"pxrun_snapshot": 1, "nodes": [{"name": "pve1"}]}`))
	require.NoError(t, err)
	require.Nil(t, old.Backups)
	require.NoError(t, old.ReadBackups(t.Context(), nil, nil))
	var text bytes.Buffer
	require.NoError(t, old.Write(&text))
	again, err := Parse(text.Bytes())
	require.NoError(t, err)
	require.NotNil(t, again.Backups)
}
