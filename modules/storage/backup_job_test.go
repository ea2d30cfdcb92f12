package storage

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestBackupJobComparesTextAsProxmoxStoresIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labTarget(t, 1)
		const job = "id = \"nightly\"\nschedule = \"02:30\"\nstorage = \"local\"\nall = true\nnotes = \"50%25 \"\n"
		require.Len(t, target.Converge(backupJob(), job+`comment = "Büro: 100%41 "`), 1)
		require.Contains(t, target.Must("pve1", "cat /etc/pve/jobs.cfg"), "comment B%C3%BCro%3A 100%2541")
	})
}

func TestGuestsCannotBeExcludedFromAPool(t *testing.T) {
	for _, a := range []backupJobArgs{
		{Pool: "prod", Exclude: []int{100}},
		{Pool: "prod", Options: map[string]config.Scalar{"exclude": "100"}},
		{All: true, Exclude: []int{100}, Options: map[string]config.Scalar{"pool": "prod"}},
	} {
		a.Schedule, a.Storage = "02:30", "pbs"
		require.ErrorContains(t, a.Validate(), "exclude\" has no effect with \"pool")
	}
	job := config.Section{Values: map[string]string{"pool": "prod", "all": "1", "exclude": "100"}}
	require.Equal(t, []int{100}, storage.Covered(job, []pve.Guest{{ID: "100"}, {ID: "101"}}, map[string][]int{"prod": {100}}))
}
