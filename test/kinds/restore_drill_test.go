package kinds_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

const (
	drillVM     = "/etc/pve/nodes/pve1/qemu-server/900000200.conf"
	drillRecord = "/var/lib/pxrun/restore-drill/200"
)

// drillSite has backups of VM 200 and container 201, which have every tie to the outside.
func drillSite(t *testing.T, test func(s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		for _, g := range []guest.Spec{
			{ID: 200, System: "pve2", Config: "#notes\nagent: 1\nargs: -netdev tap,id=x\nhookscript: local:snippets/h.sh\n" +
				"hostpci0: 0000:01:00\nide0: local:iso/x.iso,media=cdrom\nide2: local-lvm:vm-200-cloudinit,media=cdrom\nmemory: 1024\n" +
				"net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nonboot: 1\nprotection: 1\nscsi0: local-lvm:vm-200-disk-0,size=4G\n" +
				"scsi1: /dev/sdb,backup=0\nserial0: socket\nserial1: /dev/ttyS0\ntags: prod\n"},
			{ID: 201, Type: "lxc", System: "pve2", Config: "dev0: /dev/dri/card0\nmemory: 256\nmp0: /srv,mp=/srv\n" +
				"net0: name=eth0,bridge=vmbr0,ip=dhcp\nonboot: 1\nrootfs: local-lvm:vm-201-disk-0,size=1G\n" +
				"lxc.idmap: u 0 100000 65536\nlxc.net.1.type: phys\n"},
		} {
			require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", g))
		}
		s.shell("vzdump 200 201 --storage local; sleep 60")
		test(s)
	})
}

func (s *site) drill(arguments string) {
	s.declare("task \"restore_drill\" \"d\" {\n" + arguments + "\n}")
}

// drillWhile applies the site, and calls meanwhile once a script succeeds on pve1.
func (s *site) drillWhile(until string, meanwhile func()) (code int, out string) {
	var running conc.WaitGroup
	defer running.Wait()
	running.Go(func() { code, out = s.run("apply", s.dir, "--auto-approve") })
	s.shell("n=0; until " + until + "; do n=$((n+1)); [ $n -lt 1000 ]; sleep 0.2; done")
	meanwhile()
	return code, out
}

func (s *site) noCopyIsLeft() {
	s.t.Helper()
	s.shell(`if { cat /etc/pve/.vmlist; pvesm list local-lvm; } | grep 9000002; then exit 1; fi
[ -z "$(ls /var/lib/pxrun/restore-drill)" ]`)
	_, out := s.run("release")
	require.NotContains(s.t, out, "restore drill")
}

func TestRestoreDrillIsolatesChecksAndRemoves(t *testing.T) {
	drillSite(t, func(s *site) {
		s.shell("cp /etc/pve/qemu-server/200.conf /tmp/original; pvesm alloc local-lvm 900000200 vm-900000200-disk-0 1G")
		s.declare(`task "restore_drill" "d" {
  guest   = 200
  command = ["true"]
}
task "command" "after" { argv = ["test", tostring(task.d.restore_seconds), "-ge", "20"] }`)
		_, out := s.run("plan", s.dir)
		require.Contains(t, out, "restore guest 200 as vm 900000200 on pve1")
		require.Contains(t, out, "4 GiB")
		code, out := s.drillWhile("qm status 900000200 | grep running", func() {
			s.shell(`[ "$(sed -n 's/:.*//p' ` + drillVM + ` | xargs)" = "agent ide2 memory name scsi0 serial0" ] || { cat ` + drillVM + `; exit 1; }`)
		})
		require.Zero(t, code, out)
		require.Regexp(t, `guest 200: backup 1m\d+s old \(.* scsi1\), restored in \d+s, started in \d+s, checked in \d+s`, out)
		require.Contains(t, out, "local-lvm:vm-900000200-disk-0", "the volume that the drill did not make is named")
		s.shell("cmp /etc/pve/qemu-server/200.conf /tmp/original; pvesm free local-lvm:vm-900000200-disk-0")
		s.noCopyIsLeft()
		s.drill("guest = 200")
		require.Contains(t, s.expect(engine.ExitInvalid, "drift", s.dir), "it is a procedure")
	})
}

func TestRestoreDrillOfADestroyedContainerOnABackupServer(t *testing.T) {
	drillSite(t, func(s *site) {
		require.NoError(t, s.lab.Storage().Serve(t.Context(), s.lab.Machine("pve2"), []storage.Export{{Kind: "pbs", Name: "store"}}))
		s.shell("pvesm add pbs pbs --server 192.0.2.12 --datastore store --username root@pam --password secret\n" +
			"vzdump 201 --storage pbs; pct destroy 201\n" +
			"pvesm set local --content rootdir,import,backup; mkdir -p /var/lib/vz/import; echo 1 >/var/lib/vz/import/other.qcow2")
		s.drill("guest = 201\nstorage = \"local\"")
		code, out := s.drillWhile("pct status 900000201 | grep running", func() {
			s.shell(`[ "$(sed -n 's/:.*//p' /etc/pve/lxc/900000201.conf | sort | xargs)" = "hostname lxc.idmap memory rootfs" ]`)
		})
		require.Zero(t, code, out)
		require.Contains(t, out, "pbs:backup/ct/201/")
		require.NotContains(t, out, "other.qcow2")
		s.noCopyIsLeft()
	})
}

func TestRestoreDrillFindsWhatClaimsAnID(t *testing.T) {
	drillSite(t, func(s *site) {
		s.shell(`echo 'acl:1:/vms/555:root@pam:PVEAdmin:' >>/etc/pve/user.cfg`)
		for arguments, want := range map[string]string{
			"guest = 200\nid = 101": "the ID 101 is in use",
			"guest = 200\nid = 555": "/etc/pve/user.cfg",
		} {
			s.drill(arguments)
			code, out := s.run("apply", s.dir, "--auto-approve")
			require.NotZero(t, code, out)
			require.Contains(t, strings.Join(strings.Fields(out), " "), want)
		}
	})
}

func TestRestoreDrillCleansUpAfterAFailure(t *testing.T) {
	drillSite(t, func(s *site) {
		for _, c := range []struct{ arguments, phase, want string }{
			{"guest = 200", "guest:restore", "broken"},
			{"guest = 201", "guest:restore", "broken"},
			{"guest = 200\nrestore_within = \"5s\"", "", "is restored"},
			{"guest = 200\ntimeout = \"10s\"", "", "10s"},
			{"guest = 201\ncommand = [\"false\"]\nready_within = \"5s\"", "", "exit 1"},
		} {
			if c.phase != "" {
				_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: c.phase, Value: "broken"})
				require.NoError(t, err)
			}
			s.drill(c.arguments)
			require.Contains(t, s.expect(engine.ExitFailed, "apply", s.dir, "--auto-approve"), c.want)
			s.noCopyIsLeft()
		}
		s.drill("guest = 200")
		code, out := s.drillWhile("qm status 900000200 | grep running", func() { s.shell("sleep 10; qm stop 900000200") })
		require.Equal(t, engine.ExitFailed, code, out)
		require.Contains(t, out, "did not keep running")
		s.noCopyIsLeft()

		code, out = s.drillWhile("[ -s "+drillRecord+"/log ]", func() { s.signals <- os.Interrupt })
		require.NotZero(t, code, out)
		require.NotContains(t, out, "restored in")
		s.noCopyIsLeft()
	})
}

// Two interrupts end pxrun at once.
func TestRestoreDrillIsCleanedUpLater(t *testing.T) {
	drillSite(t, func(s *site) {
		s.drill("guest = 200")
		for _, then := range [][]string{{"release", "--all"}, {"resume", "--auto-approve"}, {"apply", s.dir, "--auto-approve"}} {
			for _, until := range []string{"[ -s " + drillRecord + "/log ]", "qm status 900000200 | grep running"} {
				var fault int
				s.drillWhile(until, func() {
					var err error
					fault, err = s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Match: "^systemctl is-active.*drill", Every: true, Value: "0:"})
					require.NoError(t, err)
					s.signals <- os.Interrupt
					s.signals <- os.Interrupt
				})
				require.NoError(t, s.lab.ClearFault(fault))
				s.shell("[ -e " + drillVM + " ]")
				s.expect(engine.ExitDone, then...)
				s.noCopyIsLeft()
			}
		}
	})
}

func TestRestoreDrillLeavesAGuestThatTookItsID(t *testing.T) {
	drillSite(t, func(s *site) {
		_, err := s.lab.AddFault(lab.Fault{Kind: "slow", Target: "pve1", Match: "^pvesh create /nodes/pve1/qemu --", Value: time.Minute.String()})
		require.NoError(t, err)
		s.drill("guest = 200")
		code, out := s.drillWhile("[ -e "+drillRecord+"/pid ]", func() { s.shell("qm create 900000200 --scsi0 local-lvm:1") })
		require.Equal(t, engine.ExitFailed, code, out)
		require.Contains(t, out, "already exists")
		s.shell("grep scsi0 " + drillVM + "; pvesm list local-lvm | grep vm-900000200-disk-0")
	})
}
