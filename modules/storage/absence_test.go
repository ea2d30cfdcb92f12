package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestAnAcceptedAbsenceIsNoDrift(t *testing.T) {
	for accepted, findings := range map[string]int{"storage:vault": 0, "storage:pve1:vault": 0, "storage:pve2:vault": 1, "storage:other": 1} {
		site := canned.New(t).Target
		site.Accepted = []string{accepted}
		w := withSomeStorages(t)
		w.Changed = w.Now.Add(-time.Hour)
		w.warnSilent(t.Context(), site, storageArgs{}, config.Section{Type: "pbs", ID: "vault"}, []string{"pve1"}, false)
		require.Len(t, site.Findings(), findings, accepted)
	}
}

func TestAnAcceptedAbsenceExcusesOnlyUnlistedBackups(t *testing.T) {
	const list = `[{"volid":"vault:backup/vzdump-qemu-100.vma","content":"backup","vmid":100,"size":9,"ctime":%d}]`
	absent := canned.Fails("vault", "storage is not online")
	args := backupJobArgs{ID: "daily", Storage: "vault", NewestWithin: time.Hour}
	job := config.Section{Values: map[string]string{"all": "1"}}
	for _, c := range []struct {
		accepted string
		fact     canned.Fact
		refused  string
	}{
		{"storage:vault", absent, ""},
		{"storage:other", absent, "cannot check the backups"},
		{"storage:vault", canned.Says("vault", fmt.Sprintf(list, canned.Now-7200)), "are too old"},
	} {
		site := canned.New(t, canned.Guest(100, "pve1"), c.fact).Target
		site.Accepted = []string{c.accepted}
		testkit.Refused(t, withSomeStorages(t).checkAges(t.Context(), site, args, job), c.refused)
		require.Equal(t, c.refused == "", len(site.Findings()) == 0)
	}
}
