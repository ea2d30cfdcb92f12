package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

// acceptingSite accepts one problem, and collects findings.
type acceptingSite struct {
	module.Target
	accepted string
	found    []finding.Finding
}

func (s *acceptingSite) AcceptPolicy() checks.Policy {
	return checks.PolicyOf(checks.FromFlags([]string{s.accepted}), "")
}

func (s *acceptingSite) Found(f finding.Finding) { s.found = append(s.found, f) }

func (*acceptingSite) Intended(string, string) {}

func TestAnAcceptedAbsenceIsNoDrift(t *testing.T) {
	for accepted, findings := range map[string]int{"storage:vault": 0, "storage:pve1:vault": 0, "storage:pve2:vault": 1, "storage:other": 1} {
		site := &acceptingSite{Target: canned.New(t).Target, accepted: accepted}
		w := withSomeStorages(t)
		w.Changed = w.Now.Add(-time.Hour)
		w.warnSilent(t.Context(), site, storageArgs{}, config.Section{Type: "pbs", ID: "vault"}, []string{"pve1"}, false)
		require.Len(t, site.found, findings, accepted)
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
		site := &acceptingSite{Target: canned.New(t, canned.Guest(100, "pve1"), c.fact).Target, accepted: c.accepted}
		testkit.Refused(t, withSomeStorages(t).checkAges(t.Context(), site, args, job), c.refused)
		require.Equal(t, c.refused == "", len(site.found) == 0)
	}
}
