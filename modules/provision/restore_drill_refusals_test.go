package provision

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestWhichBackupsADrillRefuses(t *testing.T) {
	for want, change := range map[string]func(*drill){
		"":                     func(*drill) {},
		"the newest backup":    func(d *drill) { d.MaxAge = time.Minute },
		"backup of a template": func(d *drill) { d.backup.template = true },
		"contains no disk":     func(d *drill) { d.backup.size = 0 },
		"has no guest agent":   func(d *drill) { d.Command = []string{"true"} },
		"is in use":            func(d *drill) { d.nodes = map[string]drillNode{"pve1": {claims: []string{"jobs.cfg"}}} },
	} {
		d := &drill{site: &storage.Site{}, backup: drillBackup{nodes: []string{"pve1"}, kind: guest.VM, size: 1}}
		d.backup.Time = time.Unix(1_800_000_000, 0)
		d.site.Now = d.backup.Time.Add(time.Hour)
		change(d)
		testkit.Refused(t, d.judge(), want)
	}
}

func TestADrillNeedsAllListsOfBackups(t *testing.T) {
	for want, reply := range map[string]testkit.Reply{
		"the guest has no backup":             {Stdout: "[]"},
		"the backups on pbs cannot be listed": {Exit: 255, Stderr: "connection refused"},
	} {
		d := &drill{site: &storage.Site{}}
		d.site.Storages = []config.Section{{ID: "pbs", Type: "pbs", Values: map[string]string{"content": "backup"}}}
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("", reply))
		testkit.Refused(t, d.findBackup(t.Context(), target, []string{"pve1"}, []string{"pve1"}), want)
	}
}
