package kinds_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func onThreeNodes(t *testing.T, test func(s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		test(s)
	})
}

func (s *site) withFault(f lab.Fault) (mend func()) {
	id, err := s.lab.AddFault(f)
	require.NoError(s.t, err)
	return func() { require.NoError(s.t, s.lab.ClearFault(id)) }
}

func (s *site) addContainer(node string, id int) {
	spec := guest.Spec{ID: id, Type: "lxc", Name: "base", Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}
	require.NoError(s.t, s.lab.AddGuest(s.t.Context(), node, spec))
}

func TestABackupServerThatComesWithTheSiteIsAskedBeforeAGuestIsMade(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		require.NoError(t, s.lab.Storage().Serve(t.Context(), s.lab.Machine("pve2"), []storage.Export{{Kind: "pbs", Name: "store"}}))
		const add = "pvesm add pbs pbs --server 192.0.2.12 --datastore store --username root@pam --password secret"
		s.shell(add + "; vzdump 100 --storage pbs; qm destroy 100; pvesm remove pbs")
		s.declare(fmt.Sprintf("task \"command\" \"pbs\" {\nhosts = [cluster.lab.pve1]\nrun = %q\n}\ntask \"vm\" \"db\" { id = 100 }", add))
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, out, "qmrestore pbs:backup/vm/100/")
		s.shell("! grep '\"100\"' /etc/pve/.vmlist")
	})
}

func TestAStorageThatCannotBeListedMayHaveTheBackup(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.declare(`task "vm" "db" { id = 201 }`)
		mend := s.withFault(lab.Fault{Kind: "fail", Target: "pve1", Match: "pve1/storage/local/content", Every: true})
		require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), `allow_blank = ["unlisted:local@pve1"]`)
		mend()

		s.withFault(lab.Fault{Kind: "power-off", Target: "pve3"})
		s.shell("sleep 30")
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "local@pve3 may contain guest data")
		s.shell("pvesh create /cluster/backup --all 1 --storage local --schedule 02:00")
		require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), `allow_blank = ["unlisted:local@pve3"]`)
		s.declare("task \"vm\" \"db\" {\nid = 201\nallow_blank = [\"unlisted:local@pve3\"]\n}")
		s.expect(0, "plan", "site", "-i", s.dir)
	})
}

func TestARunListsAStorageOnceForAllItsGuests(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.withFault(lab.Fault{Kind: "fail", Target: "pve1", Match: "storage/local/content", Nth: 2, Every: true})
		manyGuests(s, 3, 6, 0)
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "No changes")
	})
}

func TestADiskThatWasGivenToAnotherGuestGetsNoTwin(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		past := func(node string, at int, task string) {
			s.shellOn(node, fmt.Sprintf("echo 'UPID:%s:00000001:00000001:%08[2]X:%[3]s:root@pam: %08[2]X OK' >>/var/log/pve/tasks/index", node, at, task))
		}
		s.shell("qm set 100 --name db")
		s.declare("task \"vm\" \"db\" {\nid = 100\ndisk \"scsi7\" {\nstorage = \"local-lvm\"\nsize = \"1G\"\n}\n}")
		past("pve2", 1000, "qmmove:100-scsi7>101-scsi2")
		require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), "reassigned a disk to guest 101, as scsi2")
		past("pve3", 2000, "qmdestroy:100")
		s.expect(0, "plan", "site", "-i", s.dir)
	})
}

func TestNobodyWaitsForTheCloneOfADeadNode(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.addContainer("pve3", 300)
		s.declare("task \"container\" \"copy\" {\nid = 301\nclone = 300\nfull = true\n}")
		mend, began := s.withFault(lab.Fault{Kind: "power-off", Target: "pve3", Phase: "guest:clone"}), time.Now()
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, out, "bring the node back")
		require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), "pve3 is offline")

		mend()
		s.shell("sleep 180")
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "removed the incomplete ct 301")
		s.shellOn("pve3", "cd /etc/pve/lxc; grep -q ^rootfs 301.conf && ! grep ^lock 300.conf 301.conf")
		require.Less(t, time.Since(began), 20*time.Minute, "in simulated time")
	})
}

func TestAContainerWhoseSetUpWasCutOffIsNotStarted(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.addContainer("pve1", 300)
		s.shell(`pct set 300 --description 'pxrun has not finished creating guest 300.'
			echo 'UPID:pve1:00000001:00000001:00000001:vzcreate:300:root@pam: 00000002 unexpected status' >>/var/log/pve/tasks/index`)
		s.declare(`task "container" "base" { id = 300 }`)
		require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), "vzcreate has ended with: unexpected status")
	})
}

func TestNothingButItsOwnTaskStartsAHalfMadeGuest(t *testing.T) {
	onPlant(t, 3, nil, func(p *plant) {
		const vm = "task \"vm\" \"db\" {\nid = 201\nnode = \"pve2\"\non_boot = true\nmemory = 128\n}\n"
		p.declare(vm)
		mend := p.withFault(lab.Fault{Kind: "fail", Target: "pve2", Match: "qemu/201/status/start", Every: true})
		p.apply(engine.ExitPartly, "site")
		mend()
		p.lab.Machine("pve2").PowerOff()
		p.switchOn("pve2")
		p.pass(5 * time.Minute)
		p.shellOn("pve2", "qm status 101 | grep running && qm status 201 | grep stopped")

		p.declare(vm + "task \"ha_resource\" \"ha\" {\nresources = [\"vm:201\"]\nstate = \"started\"\n}")
		p.apply(0, "site")
		p.shellOn("pve2", "qm status 201 | grep running && qm config 201 | grep 'onboot: 1' && ! qm config 201 | grep finished")
	})
}

func TestTheSlowWorkOfAContainerIsAwaited(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.addContainer("pve1", 300)
		s.declare(`task "container" "base" {
			id       = 300
			template = true
			mount "mp0" {
				path    = "/srv"
				storage = "local-lvm"
				size    = "1G"
			}
		}`)
		s.withFault(lab.Fault{Kind: "slow", Target: "pve1", Match: "lxc/300/config .*mp0", Value: "70s"})
		s.withFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "guest:template", Value: "no space"})
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, out, "the Proxmox VE task failed")
		s.withFault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "guest:template", Value: "8m"})
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.shell("grep '^mp0: .*base-300' /etc/pve/lxc/300.conf")
	})
}

func TestADestructionThatLeavesADiskFails(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.shell("qm set 100 --name db --scsi5 local-lvm:1")
		s.declare("task \"vm\" \"db\" {\nid = 100\nname = \"db\"\nensure = \"absent\"\n}")
		s.withFault(lab.Fault{Kind: "lie", Target: "pve1", Match: "pvesh delete /nodes/pve1/qemu/100"})
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, out, "pvesm free local-lvm:vm-100-disk-0")
	})
}

func TestASnippetFromWindowsReachesItsStorageAsUnixText(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.shell("pvesm set local --content snippets")
		s.declare("task \"image\" \"user\" {\nstorage = \"local\"\nsource = \"user.sh\"\n}")
		s.write("user.sh", "\uFEFF#!/bin/sh\r\ntrue\r\n")
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.shell(`test "$(cat /var/lib/vz/snippets/user.sh)" = "$(printf '#!/bin/sh\ntrue')"`)
		s.write("user.sh", "\xff\xfe#")
		_, out := s.run("plan", "site", "-i", s.dir)
		require.Contains(t, out, "save it as UTF-8")
	})
}
