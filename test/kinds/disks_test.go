package kinds_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// newDiskSite is a site of one standalone node with disks. The host nas has an iSCSI target.
func newDiskSite(t *testing.T, speed float64, disks ...disk.Spec) *site {
	t.Helper()
	s := newSite(t, speed,
		lab.HostSpec{Name: "solo", Address: "192.0.2.21", PVE: "9.1.8", Disks: disks, Sources: map[string]string{
			"/etc/apt/sources.list": "deb http://deb.debian.org/debian trixie main\n",
		}},
		lab.HostSpec{Name: "nas", Address: "192.0.2.9", Exports: []storage.Export{{Kind: "iscsi", Name: "iqn.2003-01.com.example:san"}}},
	)
	s.trust(lab.HostSpec{Name: "solo", Address: "192.0.2.21"})
	head, _, _ := strings.Cut(s.inventory, "  node ")
	s.inventory = head + "  node \"solo\" { address = \"192.0.2.21\" }\n}\n"
	return s
}

const poolsAndGuest = `
task "local_disk" "tank" {
  type  = "zfspool"
  raid  = "mirror"
  disks = ["/dev/disk/by-id/ata-A", "/dev/disk/by-id/ata-B"]
  %s
}
task "local_disk" "thin" {
  type  = "lvmthin"
  disks = ["/dev/disk/by-id/ata-%s"]
}
task "storage" "zfs" {
  type = "zfspool"
  pool = "tank"
}
task "storage" "lvm" {
  type     = "lvmthin"
  vgname   = "thin"
  thinpool = "thin"
}
task "vm" "web" {
  id = 200
  disk "scsi0" {
    storage = "zfs"
    size    = "1G"
  }
  disk "scsi1" {
    storage = "lvm"
    size    = "1G"
  }
}`

// newPoolSite has a disk with data, and returns the permission that the plan asks for.
func newPoolSite(t *testing.T, speed float64) (s *site, wipe string) {
	t.Helper()
	s = newDiskSite(t, speed, disk.Spec{ID: "ata-A", Content: "ext4"}, disk.Spec{ID: "ata-B"}, disk.Spec{ID: "ata-C"})
	s.declare(fmt.Sprintf(poolsAndGuest, "", "C"))
	out := s.expect(engine.ExitRefused, "apply", "site", "--auto-approve", "-i", s.dir)
	wipe = regexp.MustCompile(`wipe = \{.*?\}`).FindString(oneLine(out))
	s.declare(fmt.Sprintf(poolsAndGuest, wipe, "C"))
	return s, wipe
}

func TestPoolsStoragesAndAGuestAreOnePlan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, wipe := newPoolSite(t, 0)
		defer s.close()
		s.declare(fmt.Sprintf(poolsAndGuest, wipe, "B"))
		require.Contains(t, oneLine(s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)), "the site needs it for the pool tank")

		s.declare(fmt.Sprintf(poolsAndGuest, wipe, "C"))
		saved := filepath.Join(s.home, "saved.plan")
		out := s.expect(0, "plan", "site", "-i", s.dir, "-o", saved)
		for _, want := range []string{"the data on ata-A is destroyed", "an earlier task creates the pool tank", "vm 200"} {
			require.Contains(t, oneLine(out), want)
		}
		s.expect(0, "apply", saved, "-i", s.dir)
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestPoolsThatAreCutOffAreFinished(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"wipedisk", "zfscreate", "lvmthincreate"} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newPoolSite(t, 1)
			defer s.close()
			s.cutAfter, s.cutBy = 1, func() int {
				tasks, _ := s.lab.Machine("solo").FS.ReadFile("/var/log/pve/tasks/index") // missing before the first task
				return strings.Count(string(tasks), task)
			}
			code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
			require.NotZero(t, code, out)
			s.cutAfter = 0
			s.expect(0, "resume", "--auto-approve", "-i", s.dir)
			s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		})
	}
}

func TestMultipathAfterTheLogin(t *testing.T) {
	t.Parallel()
	const wwid = "36001405a1b2c3d4e5f60718293a4b5c6"
	synctest.Test(t, func(t *testing.T) {
		s := newDiskSite(t, 0, disk.Spec{LUN: wwid}, disk.Spec{LUN: wwid})
		defer s.close()
		s.declare(`task "multipath" "paths" { wwids = ["3600"] }`)
		require.Contains(t, oneLine(s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)), "no disk with the WWID 3600")

		s.declare(`
task "storage" "san" {
  type    = "iscsi"
  portal  = "192.0.2.9"
  target  = "iqn.2003-01.com.example:san"
  content = ["none"]
}
task "multipath" "paths" { wwids = ["` + wwid + `"] }`)
		out := s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Contains(t, oneLine(out), "wait for 2 active paths to "+wwid)
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)

		s.declare(`
task "storage" "luns" {
  type   = "lvm"
  vgname = "luns"
  base   = "san:0.0.0.scsi-1"
}`)
		require.Contains(t, oneLine(s.expect(0, "plan", "site", "-i", s.dir)), "Disks used storage luns: san:0.0.0.scsi-1")
	})
}
