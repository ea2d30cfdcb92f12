package provision

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

func TestARecoveryStartsWhatUsuallyRuns(t *testing.T) {
	running := func(ids ...int) canned.Fact {
		return func(c *canned.Cluster) { c.Target.All[0].Node.Running = append([]int{}, ids...) }
	}
	const starts = `map\[backup:\S+\]`
	canned.Table{
		"it runs":               {Given: running(200), Plans: starts},
		"the site does not say": {Plans: string(stopUnused)},
		"it only has a task":    {Given: canned.All(running(), declaredWeb("")), Plans: string(stopIdle)},
		"its task starts it":    {Given: canned.All(running(), declaredWeb(`state = "running"`)), Plans: starts},
		"it starts at boot":     {Given: canned.All(running(), archived(200, "onboot: 1")), Plans: starts},
		"it is chosen":          {Given: running(), Args: "guests = [200]", Plans: starts},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp, archived(200, "name: web"), homeOf(1, 200))
}

func TestOnlyTheOldCloudInitDriveOfARestoredVMIsReplaced(t *testing.T) {
	canned.Table{
		"beside its disk, and another's drive": {
			Given: stored("ceph", diskEntry(200, "ceph:vm-200-disk-0"), diskEntry(200, "ceph:vm-200-cloudinit"),
				diskEntry(201, "ceph:vm-201-cloudinit")),
			Warns: `^[^\n]*does not change the volume\.[^\n]*\n[^\n]*replaces its old cloud-init drive ceph:vm-200-cloudinit\s*$`,
		},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp,
		archived(200, "name: web", "ide2: ceph:vm-200-cloudinit,media=cdrom"))
}
