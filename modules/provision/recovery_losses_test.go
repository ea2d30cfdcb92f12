package provision

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// recoveryLacking is the record of a recovery whose backup of VM 200 lacks some volumes.
func recoveryLacking(slots string) canned.Fact {
	return canned.Says(`cd /etc/pve/priv.*pxrun-recovery`, fmt.Sprintf(
		`{"format":1,"guests":[200],"sources":{"200":{"backup":"pbs:backup/vm/200/1","lacks":%q}}}`, slots))
}

func TestARecoveryRecordsWhatABackupLacks(t *testing.T) {
	withDisk := func(disk string) canned.Fact { return archived(200, archivedDisk("thin", "1G"), disk) }
	canned.Table{
		"an excluded disk":        {Given: withDisk("scsi1: thin:vm-200-disk-1,backup=0,size=1G"), Does: `"lacks":"scsi1"`},
		"not a disk of the node":  {Given: withDisk("scsi1: /dev/sdb,backup=0"), Never: `"lacks"`},
		"nothing of a full guest": {Never: `"lacks"`},
	}.Run(t, recoveryModule(), `step = "restore"; old_is_off = true`, idle, backedUp, canned.After(creation, web()))
}

func TestNoGuestStartsWithoutItsData(t *testing.T) {
	canned.Table{
		"it stays marked":     {Plans: canned.Nothing, Warns: "scsi1"},
		"also with a task":    {Given: declaredWeb(`state = "running"`), Plans: canned.Nothing},
		"also if it is named": {Args: "guests = [200]", Plans: canned.Nothing},
		"nor at boot":         {Args: "stay_stopped = [200]", Does: "200/config", Never: "status/start|--onboot.1"},
		"unless all start":    {Args: `start = "all"`, Plans: "start vm 200"},
		"or a person has started it": {
			Given: canned.Running(200),
			Does:  "200/config.*--onboot.1",
		},
		"a full backup": {Given: recoveryLacking(""), Plans: "start vm 200"},
	}.Run(t, recoveryModule(), `step = "start"`, idle, backedUp, restored("onboot recovery start"), recoveryLacking("scsi1"))
}

func TestADrillsCopyIsNotRecovered(t *testing.T) {
	drillCopy := archived(200, "#"+drillMark+"ABC", "name: restore-drill-100")
	canned.Table{
		"a copy":                 {Given: drillCopy, Plans: canned.Nothing, Warns: "restore drill"},
		"unless it is named":     {Args: "guests = [200]", Given: drillCopy, Plans: "restore vm 200"},
		"a guest with that name": {Given: archived(200, "name: restore-drill-100"), Plans: "restore vm 200"},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp)
}
