package kinds_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const templateAndClone = `
task "vm" "template" {
  id       = %[1]d
  node     = "pve1"
  template = true
  memory   = 64
  disk "scsi0" {
    storage = "local-lvm"
    size    = "1G"
  }
}
task "vm" "web" {
  id    = %[2]d
  clone = %[1]d
  full  = true
  cores = 2
  disk "scsi0" { size = "2G" }
}`

func TestACreationThatIsCutOffAnywhereIsFinished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		defer s.close()
		// The run is cut off later each time, until it ends first.
		for cut := 1; ; cut++ {
			template, web := 1000+2*cut, 1001+2*cut
			s.declare(fmt.Sprintf(templateAndClone, template, web))
			s.lab.ResetCosts()
			s.cutAfter = 3 * cut
			code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
			s.cutAfter = 0
			if code == 0 {
				require.Greater(t, cut, 5, "too few runs were cut off")
				return
			}
			t.Log(out)
			s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
			s.shell(fmt.Sprintf(`cd /etc/pve/qemu-server
				test -z "$(grep -E '^#|^lock' %[1]d.conf %[2]d.conf)"
				grep -q base-%[1]d-disk-0 %[1]d.conf
				grep -q 'vm-%[2]d-disk-0.*size=2G' %[2]d.conf
				qm status %[2]d | grep -q running`, template, web))
		}
	})
}

func TestACreationWhoseTaskIsLostIsRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		defer s.close()
		s.declare(fmt.Sprintf(templateAndClone, 1000, 1001))
		_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "guest:worker"})
		require.NoError(t, err)
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.Zero(t, code, out)
		require.Contains(t, out, "removed the incomplete")
		s.shell("grep -q base-1000-disk-0 /etc/pve/qemu-server/1000.conf")

		// The clone of a container has locked its source too.
		source := guest.Spec{ID: 300, Type: "lxc", Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", source))
		s.declare("task \"container\" \"copy\" {\nid = 301\nnode = \"pve1\"\nclone = 300\nfull = true\n}")
		_, err = s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "guest:worker"})
		require.NoError(t, err)
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "removed the incomplete ct 301")
		s.shell("cd /etc/pve/lxc; grep -q ^rootfs 301.conf && ! grep ^lock 300.conf 301.conf")
	})
}

// cutOff interrupts a run three times, which ends it at once, when it has made cutAfter requests to the API.
func (s *site) cutOff(signals chan<- os.Signal) (stop func()) {
	done := make(chan struct{})
	count := s.lab.APIRequests
	if s.cutBy != nil {
		count = s.cutBy
	}
	if after := s.cutAfter; after > 0 {
		s.pipes.Go(func() {
			for count() < after {
				select {
				case <-done:
					return
				case <-time.After(5 * time.Millisecond):
				}
			}
			for range 3 {
				select {
				case <-done:
				case signals <- os.Interrupt:
				}
			}
		})
	}
	return func() { close(done) }
}

func TestASavedPlanKeepsItsNodeWhenMemoryShifts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		load := func(node string, id, mib int) {
			require.NoError(t, s.lab.AddGuest(t.Context(), node, guest.Spec{ID: id, MemoryMiB: mib, Running: true}))
		}
		load("pve1", 110, 1024)
		s.declare(`task "vm" "web" { id = 201 }`)
		saved := filepath.Join(s.home, "saved.plan")
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir, "-o", saved), "(web) on pve2")
		load("pve2", 111, 4096)
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "(web) on pve1")
		s.expect(0, "apply", saved, "-i", s.dir)
		s.shell("test -e /etc/pve/nodes/pve2/qemu-server/201.conf")
	})
}

func TestPlacementFollowsHARules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.shell(`mkdir -p /etc/pve/ha; printf '%s\n' 'node-affinity: second' '	nodes pve2' '	resources vm:201,vm:202' '' \
			'resource-affinity: apart' '	affinity negative' '	resources vm:100,vm:203' >/etc/pve/ha/rules.cfg`)
		s.declare(`task "vm" "web" {
			for_each = { a = 201, b = 202, c = 203, d = 204 }
			id       = each.value
			name     = each.key
		}`)
		out := s.expect(0, "plan", "site", "-v", "-i", s.dir)
		for _, place := range []string{"(a) on pve2", "(b) on pve2", "(c) on pve2", "(d) on pve1"} {
			require.Contains(t, out, place)
		}
	})
}

func TestAPlanSaysWhatItLeavesAloneAndWhatMayNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.shell("qm set 100 --name old")
		s.declare(`task "vm" "old" {
			id    = 100
			cores = 3
		}
		task "vm" "new" {
			for_each = { first = [201, 64], huge = [202, 16000] }
			id       = each.value[0]
			name     = each.key
			memory   = each.value[1]
		}`)
		out := s.expect(0, "plan", "site", "--limit", "pve2", "-i", s.dir)
		require.Contains(t, out, "skipping vm 100 (old): pve1 is excluded by --limit")
		require.Contains(t, out, "vm 202 (huge) needs 16000 MiB of memory")
		require.NotContains(t, out, "(first) needs")
	})
}

func TestWhatAnApplyCannotCorrectIsDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(`task "vm" "db" {
			id    = 100
			cores = 2
			disk "scsi5" { size = "1G" }
		}`)
		s.shell("qm set 100 --name db --cores 2 --scsi5 local-lvm:2")
		require.Contains(t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), "scsi5 has a size of 2G, which is more than 1G")
		s.shell("qm set 100 --cores 8")
		require.Regexp(t, `(?s)scsi5 has a size of 2G.*cores`, s.expect(engine.ExitChanges, "drift", "-i", s.dir))
	})
}

func TestNoGuestRestartsAfterOneHasNotComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		manyGuests(s, 1, 3, 3)
		s.declare(`task "vm" "g" {
			for_each = { g0 = 1000, g1 = 1001, g2 = 1002 }
			id       = each.value
			name     = each.key
			memory   = "900G"
			restart  = true
			allow    = ["cannot_start"]
		}`)
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		s.shell(`test "$(qm list | grep -c running)" = 2`)
	})
}

// manyGuests declares n guests. The first existing ones are put on the nodes.
func manyGuests(s *site, nodes, n, existing int) {
	for i := range existing {
		spec := guest.Spec{ID: 1000 + i, Name: fmt.Sprint("g", i), MemoryMiB: 64, Running: true}
		require.NoError(s.t, s.lab.AddGuest(s.t.Context(), fmt.Sprint("pve", 1+i%nodes), spec))
	}
	s.declare(fmt.Sprintf(`task "vm" "g" {
		for_each = { for i in range(%d) : "g${i}" => i }
		id       = 1000 + each.value
		name     = each.key
		memory   = 64
		state    = "running"
	}`, n))
}

func TestAPlanReadsNothingForEachGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		took := func(n, existing int) time.Duration { // simulated time passes only in round trips
			manyGuests(s, 2, n, existing)
			start := time.Now()
			s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
			return time.Since(start)
		}
		one := took(1, 0)
		require.Less(t, took(60, 30)-one, 20*time.Millisecond)
	})
}

// BenchmarkGuests plans 500 guests on 32 nodes in real time. The lab's work is included.
func BenchmarkGuests(b *testing.B) {
	for name, existing := range map[string]int{"new": 0, "existing": 500} {
		b.Run(name, func(b *testing.B) {
			s := newSiteOf(b, 1, 32)
			defer s.close()
			manyGuests(s, 32, 500, existing)
			for b.Loop() {
				s.expect(0, "plan", "site", "-i", s.dir)
			}
		})
	}
}

func TestAnEditThatTakesEffectAtOnceRestartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		const web = `task "vm" "web" {
			id      = 201
			node    = "pve1"
			restart = true
			cloud_init { storage = "local-lvm" }
			nic "net0" {
				address  = "dhcp"
				firewall = %t
			}
		}`
		for _, firewall := range []bool{false, true} {
			s.declare(fmt.Sprintf(web, firewall))
			require.NotContains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "restart")
		}
		s.shell("grep -q special:cloudinit /etc/pve/qemu-server/201.conf")
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "No changes")
	})
}
