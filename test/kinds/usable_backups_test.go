package kinds_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScenarioAllChecksAgreeOnUsableBackups(t *testing.T) {
	t.Parallel()
	example, err := os.ReadFile("../../examples/everyday/backups.lua")
	require.NoError(t, err)
	type backup struct {
		storage.Backup
		age time.Duration
	}
	good := backup{storage.Backup{Kind: "vm"}, 2 * time.Hour}
	damaged := backup{storage.Backup{Kind: "vm", Verification: "failed"}, time.Hour}
	ofContainer := backup{storage.Backup{Kind: "ct"}, time.Hour}
	for name, c := range map[string]struct {
		backups  []backup
		isUsable bool
	}{
		"good":                     {[]backup{good}, true},
		"good behind useless ones": {[]backup{good, damaged, ofContainer}, true},
		"damaged":                  {[]backup{damaged}, false},
		"of a container":           {[]backup{ofContainer}, false},
		"of an earlier VM":         {[]backup{{storage.Backup{Kind: "vm"}, 5 * time.Hour}}, false},
		"with a lost key":          {[]backup{{storage.Backup{Kind: "vm", Fingerprint: "12:34"}, time.Hour}}, false},
		"unfinished":               {[]backup{{storage.Backup{Kind: "vm", Unfinished: true}, time.Hour}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 0, backupServer).withBackupServer()
				defer s.close()
				s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
				s.shell("ha-manager remove vm:210; qm stop 210; for id in 100 101 210; do qm destroy $id; done; qm create 400")
				<-time.After(3 * time.Hour)
				for _, b := range c.backups {
					b.ID, b.Time = 400, s.lab.TimeOfDay().Add(-b.age)
					require.NoError(t, s.lab.Storage().PutBackup("pbs", "office", b.Backup))
				}
				s.write("backups.lua", string(example))
				s.declare("task \"preflight\" \"p\" {\nfor = \"running\"\nbackups_within = \"26h\"\n}")
				_, status := s.run("status", "--json", "-i", s.dir)
				_, report := s.run("run", s.dir+"/backups.lua", "--auto-approve", "-i", s.dir)
				want := map[bool]int{false: engine.ExitRefused}[c.isUsable]
				assert.Equal(t, c.isUsable, strings.Contains(strings.ReplaceAll(status, " ", ""), `"recoverable":1`), status)
				assert.Equal(t, c.isUsable, strings.Contains(report, "every guest has a backup"), report)
				s.expect(want, "plan", "site", "-i", s.dir)
				s.expect(want, "gate", "pxrun:backup_freshness", "pve1", "-i", s.dir)
			})
		})
	}
}
