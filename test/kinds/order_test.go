package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

func TestALaterTaskTakesBackWhatAnEarlierOneChanges(t *testing.T) {
	t.Parallel()
	const tasks = `
task "user" "off" {
  id      = "ann@pve"
  enabled = false
  comment = "same"
}
task "user" "on" {
  id      = "ann@pve"
  enabled = %t
  comment = "same"
}`
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		apply := func(enabled bool) string {
			s.declare(fmt.Sprintf(tasks, enabled))
			return strings.Join(strings.Fields(s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)), " ")
		}
		for range 2 { // the user is new, then it exists
			out := apply(true)
			require.Contains(t, out, `user ann@pve: enable = "1" overrides enable = "0"`)
			require.NotContains(t, out, "overrides comment")
			s.shell("grep -q '^user:ann@pve:1:' /etc/pve/user.cfg")
		}
		require.NotContains(t, apply(false), "overrides")
	})
}

func TestAPoolCanHoldTheStorageThatCephIsAboutToAdd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 2, func(spec *lab.Spec, _ *lab.Formed) {
			spec.Hosts[0].Disks = []disk.Spec{{ID: "ata-A"}}
		})
		defer s.close()
		s.declare(`
task "ceph_init" "ceph" {
  network    = "192.0.2.0/24"
  repository = "no-subscription"
  min_size   = 1
  disk {
    node   = "pve1"
    device = "/dev/disk/by-id/ata-A"
  }
  fs "files" { storage = true }
}
task "pool" "prod" { storages = ["files"] }
task "backup_job" "nightly" {
  schedule = "02:00"
  storage  = "files"
  all      = true
}`)
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "an earlier task adds storage files")
	})
}

func TestAStorageIsProvedOnTheNodeThatAddsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(`
task "storage" "second" {
  for_each = ["one", "two"]
  id       = each.value
  type     = "dir"
  path     = "/srv/${each.value}"
  nodes    = [cluster.lab.pve2]
}
task "storage" "later" {
  type  = "dir"
  path  = "/srv/later"
  nodes = [cluster.lab.pve2]
}`)
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}
