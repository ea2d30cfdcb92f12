package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

// These rows have an earlier task, which must postpone a refusal only if it may remove the cause.

const (
	moreMemory   = `vm id = 113; memory = 1024 THEN `
	withoutISOs  = `storage id = "shared-disks"; content = ["images", "snippets"]`
	moveWeb      = `migrate guests = [110]; target = "pve3" THEN `
	newContainer = `container id = 120; node = "pve1"; name = "wiki"; image = "local:vztmpl/tiny.tar.zst"; rootfs { storage = "local-zfs" } THEN `
	preferPve2   = `ha_resource resources = ["ct:120"] THEN ha_rule name = "wiki"; type = "node-affinity"; resources = ["ct:120"]; nodes = { pve2 = 2, pve1 = 1 }`
	copyToPve2   = `replication guest = 120; target = "pve2"`
)

var _ = addEdits("order", editTable{
	cluster: func(t *testing.T) clusterInUse { return newClusterInUseWith(t, "containers") },
	forbidden: []string{
		newContainer + preferPve2 + " THEN " + copyToPve2,
	},
	acceptable: []string{
		moreMemory + withoutISOs,
		`vm id = 113; state = "stopped" THEN ` + withoutISOs,
		`vm id = 113; disk "scsi0" { size = "2G" } THEN ` + withoutISOs,
		`vm id = 111; disk "scsi1" { ssd = true } THEN ` + withoutISOs,
		moveWeb + withoutISOs,
		moveWeb + `storage id = "vault"; disable = true`,
		moreMemory + `mapping_dir name = "media"` + absent,
		moveWeb + `mapping_dir name = "media"` + absent,
		moreMemory + apiEdit + `"/cluster/sdn/vnets/front"` + absent + applySDN,
		`container id = 112; memory = 1024 THEN zfs_dataset ` + onPve1 + `name = "tank/media"; properties = { mountpoint = "/mnt/moved" }`,
		`container id = 112; memory = 1024 THEN file ` + onPve1 + `path = "/tank/media"; state = "absent"`,
	},
})

func TestScenarioAnEarlierTaskThatRemovesTheCauseLetsAnEditPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClusterInUseWith(t, "containers")
		for _, edit := range []string{
			moveWeb + `storage id = "vm"; nodes = ["pve2", "pve3"]`,
			`vm id = 113; name = "player"; state = "stopped"` + absent + ` THEN mapping_dir name = "media"` + absent,
			`container id = 112; mount "mp1" { ensure = "absent" } THEN zfs_dataset ` + onPve1 + `name = "tank/media"; properties = { mountpoint = "/mnt/moved" }`,
		} {
			c.declareEdit(edit, "")
			c.expect(0, "plan", "site", "-i", c.dir)
		}
		c.declareEdit(newContainer+copyToPve2+" THEN "+preferPve2, "")
		c.expect(0, "apply", "site", "--auto-approve", "-i", c.dir)
		assert.Equal(t, []string{"pve2"}, c.lab.Guests().Where(120))
		assert.Contains(t, c.shell("pvesr list"), "120-0")
	})
}
