package kinds_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const (
	attachServer = `task "storage" "pbs" {
		type          = "pbs"
		server        = "192.0.2.22"
		datastore     = "office"
		username      = "root@pam"
		password      = secret.pbs
		content       = ["backup"]
		prune_backups = "keep-last=1"
		KEY
	}
	`
	databaseConfig = "#Ask Ann.\nname: db\nmemory: 512\nonboot: 1\nprotection: 1\nstartup: order=2\ntags: db\n" +
		"net0: virtio=BC:24:11:00:02:10,bridge=vmbr0\nipconfig0: ip=192.0.2.210/24\n" +
		"scsi0: local-lvm:vm-210-disk-0,size=1G\nsmbios1: uuid=11111111-1111-1111-1111-111111111111\n"
	resolverConfig = "hostname: dns\nmemory: 64\nonboot: 1\nstartup: order=1,up=20\ntags: dns\n" +
		"net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:03:00,ip=dhcp\nrootfs: local-lvm:vm-300-disk-0,size=1G\n"
	// lostSite declares the database, but not the resolver. Its storage comes after the guest.
	lostSite = `task "pool" "production" {}
	task "vm" "db" {
		id     = 210
		memory = 768
		pool   = task.production.id
	}
	task "ha_resource" "db_ha" {
		resources = ["vm:210"]
		state     = "started"
	}
	` + attachServer + `task "backup_job" "nightly" {
		schedule = "01:00"
		storage  = "pbs"
		all      = true
	}
	`
)

var recoveryCuts = flag.Int("cuts", 6, "at how many points a recovery is cut")

var backupServer = lab.HostSpec{Name: "pbs", Address: "192.0.2.22", Exports: []storage.Export{{Kind: "pbs", Name: "office"}}}

// withBackupServer gives a site a Backup Server that has the database and the resolver of yesterday.
func (s *site) withBackupServer() *site {
	s.inventory += "secret \"pbs\" { env = \"PBS\" }\nsecret \"key\" { env = \"KEY\" }\n"
	s.env = append(s.env, "PBS=s3cret-of-pbs", `KEY={"data":"s3cret-key","fingerprint":"ab:cd"}`)
	s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig, Firewall: "[RULES]\nIN SSH(ACCEPT)\n"}, 24)
	s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: resolverConfig}, 24)
	s.lost(lostSite)
	return s
}

func (s *site) backUp(b storage.Backup, hoursAgo int) {
	b.Time = time.Now().Truncate(24 * time.Hour).Add(-time.Duration(hoursAgo) * time.Hour)
	require.NoError(s.t, s.lab.Storage().PutBackup("pbs", "office", b))
}

func (s *site) lost(tasks string) { s.declare(strings.Replace(tasks, "KEY", "", 1)) }

func recoverySite(t *testing.T, test func(s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0, backupServer).withBackupServer()
		defer s.close()
		test(s)
	})
}

func (s *site) recoveryLine(command string, arguments ...string) []string {
	line := append(strings.Fields(command), "-i", s.dir)
	if line[0] == "apply" {
		line = append(line, "--auto-approve")
	}
	for _, argument := range arguments {
		line = append(line, "--arg", argument)
	}
	return line
}

func (s *site) do(want int, command string, arguments ...string) string {
	s.t.Helper()
	out := s.expect(want, s.recoveryLine(command, arguments...)...)
	if testing.Verbose() {
		s.t.Log(command, arguments, "\n"+out)
	}
	return out
}

// guestFile is the config of a guest on whichever node; "" if there is none.
func (s *site) guestFile(id int) string {
	return s.shell(fmt.Sprintf("cat /etc/pve/nodes/*/*/%d.conf 2>/dev/null || true", id))
}

// running are the IDs of the guests that run.
func (s *site) running() (ids string) {
	for _, node := range []string{"pve1", "pve2"} {
		ids += s.shellOn(node, `{ qm list; pct list; } | awk '/running/ { printf "%s ", $1 }'`)
	}
	return ids
}

func TestAGuestComesFromItsBackup(t *testing.T) {
	recoverySite(t, func(s *site) {
		of := func(cores int) string { return fmt.Sprintf("%scores: %d\n", databaseConfig, cores) }
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: of(2), Verification: "ok"}, 20)
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: of(3)}, 10)
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: of(4), Verification: "failed"}, 5)
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: of(1), Unfinished: true}, 1)
		task := func(more string) {
			s.lost(attachServer + "task \"vm\" \"db\" {\nid = 210\nmemory = 768\nrestore_from = \"pbs\"\n" + more + "\n}")
		}
		task("")
		s.do(0, "apply site")
		for _, line := range []string{"#Ask Ann.\n", "cores: 2", "memory: 768", "onboot: 1", "protection: 1", "BC:24:11:00:02:10", "uuid=11111111"} {
			require.Contains(t, s.guestFile(210), line)
		}
		require.NotContains(t, s.guestFile(210), "pxrun")
		require.Contains(t, s.running(), "210")

		task("restore_newest = true")
		require.Contains(t, s.do(0, "apply site"), "No changes.", "a guest that exists is not overwritten")
	})
}

func TestARecoveryBringsBackAllAndGuardsTheBackupsUntilItIsComplete(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 400, Config: "name: scratch\nmemory: 64\nscsi0: local-lvm:vm-400-disk-0,size=1G\n" +
			"scsi1: local-lvm:vm-400-disk-1,backup=0,size=1G\nide2: local:iso/gone.iso,media=cdrom\n"}, 24)
		require.Contains(t, s.do(0, "plan recover"), "vm 210 (db) has a backup from 1999-12-31 00:00 UTC (1 GiB)")

		out := s.do(0, "apply recover", "old_is_off=true")
		require.Regexp(t, `restore vm 210 \(db\) on pve. from the backup created at 1999-12-31 00:00 UTC \(1 GiB\)`, out)
		require.Contains(t, out, "vm 400 (scratch) is restored without the data of scsi1")
		require.Contains(t, out, "the restores take about")
		require.Contains(t, out, "then run pxrun apply recover_complete")
		require.ElementsMatch(t, []string{"210", "300"}, strings.Fields(s.running()))
		require.Contains(t, s.guestFile(400), "ide2: none,media=cdrom")
		for _, line := range []string{"#Ask Ann.\n", "memory: 768", "onboot: 1", "protection: 1", "BC:24:11:00:02:10", "uuid=11111111"} {
			require.Contains(t, s.guestFile(210), line)
		}
		s.shell(`grep -q SSH /etc/pve/firewall/210.fw; pvesh get /pools/production | grep -q 210; ha-manager config | grep -q vm:210`)

		var starts []int64
		tasks := s.shell("for n in pve1 pve2; do pvesh get /nodes/$n/tasks --output-format json; done")
		for _, id := range []string{"300", "210"} {
			var at int64
			found := regexp.MustCompile(`:([0-9A-F]{8}):(qm|vz)start:` + id).FindStringSubmatch(tasks)
			_, err := fmt.Sscanf(found[1], "%X", &at)
			require.NoError(t, err)
			starts = append(starts, at)
		}
		require.GreaterOrEqual(t, starts[1]-starts[0], int64(20), "the order and its delay")

		guarded := "if grep -qs nightly /etc/pve/jobs.cfg; then exit 1; fi; grep -q keep-all=1 /etc/pve/storage.cfg"
		s.shell(guarded)
		require.Contains(t, s.do(0, "apply site"), "backup job nightly is skipped")
		s.shell(guarded)
		require.Contains(t, s.do(0, "apply recover"), "No changes.")

		s.do(0, "apply recover_complete")
		s.shell("grep -q nightly /etc/pve/jobs.cfg; grep -q keep-last=1 /etc/pve/storage.cfg; ! ls /etc/pve/priv | grep pxrun-re")
		require.Contains(t, s.do(0, "drift site"), "No drift.")
	})
}

func TestARecoveryRefusesBeforeItChangesAnything(t *testing.T) {
	recoverySite(t, func(s *site) {
		refused := func(text string, arguments ...string) {
			t.Helper()
			require.Contains(t, s.do(engine.ExitRefused, "apply recover", append(arguments, "old_is_off=true")...), text)
			require.Empty(t, s.guestFile(210)+s.guestFile(300)+s.shell("ls /etc/pve/priv | grep pxrun-re || true"))
		}
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig, Fingerprint: "ab:cd"}, 2)
		refused("encrypted with the key ab:cd, and storage pbs has none", "guests=[210]")
		s.shell("! grep pbs /etc/pve/storage.cfg")

		s.declare(strings.Replace(attachServer, "KEY", "encryption_key = secret.key", 1))
		s.do(0, "apply site")
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: strings.Replace(resolverConfig, "dhcp", "192.0.2.22/24", 1)}, 2)
		refused(`--arg reused_addresses='["192.0.2.22"]'`, "guests=[300]")
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: strings.NewReplacer("vmbr0", "vmbr7", "local-lvm", "old").Replace(resolverConfig)}, 1)
		refused("--arg storages=", "guests=[300]")
		refused("--arg bridges=", `storages={ old = "local-lvm" }`, "guests=[300]")
		s.shell("qm create 500 --memory 64 --net0 virtio=BC:24:11:00:02:10,bridge=vmbr0; qm start 500")
		s.shellOn("pve2", "qm create 501 --memory 64 --net0 virtio=BC:24:11:00:02:10,bridge=vmbr0; qm start 501")
		refused("bc:24:11:00:02:10 sends network traffic", "guests=[210]")
		s.backUp(storage.Backup{Kind: "vm", ID: 400, Config: "scsi0: local-lvm:vm-400-disk-0,size=900T\n"}, 1)
		refused("--arg overcommit=true", "guests=[400]")
	})
}

func TestARecoveryTakesChosenGuestsAndLeadsThemElsewhere(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.shell("pvesm add dir slow --path /srv/slow --content images,rootdir")
		old := strings.NewReplacer("vmbr0", "vmbr7", "local-lvm", "old").Replace(resolverConfig)
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: old + "mp0: big:vm-300-disk-1,mp=/a,backup=1,size=1G\nmp1: /srv,mp=/b,shared=1\n"}, 2)
		s.backUp(storage.Backup{Kind: "vm", ID: 400, Config: "tags: dns\nscsi0: old:vm-400-disk-0,size=2G\nscsi1: big:vm-400-disk-1,size=1G\n"}, 2)
		s.do(0, "apply recover", "old_is_off=true", `tags=["dns"]`, `storages={ old = "local-lvm", big = "slow" }`, `bridges={ "*" = "vmbr0" }`)
		require.Regexp(t, `(?s)mp0: slow:.*mp1: /srv,.*bridge=vmbr0.*BC:24:11:00:03:00.*rootfs: local-lvm:`, s.guestFile(300))
		require.Regexp(t, `scsi0: local-lvm:.*\nscsi1: slow:`, s.guestFile(400))
		require.Empty(t, s.guestFile(210), "neither restored, nor made blank")
		require.Contains(t, s.do(engine.ExitRefused, "apply recover_complete"), "vm 210 (db), which has not been recovered")

		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig}, 1)
		require.Contains(t, s.do(engine.ExitPartly, "apply recover", `pools=["production"]`), "a new backup of the guest was created after the recovery started")
		s.do(0, "apply recover", "guests=[210]")
		require.Contains(t, s.running(), "210")
	})
}

func TestOneLostGuestComesBackWhileTheOthersKeepTheirBackups(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.lost(attachServer)
		s.do(0, "apply site")
		s.shell(`pvesh create /cluster/backup --id all --all 1 --exclude 101 --storage pbs --schedule 01:00
			pvesh create /cluster/backup --id some --vmid 100,210 --storage pbs --schedule 02:00`)
		jobs := s.shell("cat /etc/pve/jobs.cfg")
		s.do(0, "apply recover", "guests=[210]", "old_is_off=true")
		require.Empty(t, s.guestFile(300))
		s.shell("grep -q 'exclude 101,210,300$' /etc/pve/jobs.cfg; grep -q 'vmid 100$' /etc/pve/jobs.cfg")
		s.do(0, "apply recover_complete")
		require.Equal(t, jobs, s.shell("cat /etc/pve/jobs.cfg"))
	})
}

func TestARecoveryWaitsForAGateBetweenTwoOrders(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.write("open.lua", `if self:run("test -e /etc/pve/open", {changes = false, check = false}).exit == 0 then pass("open") end retry("closed")`)
		s.inventory += "gate \"dns\" {\nguests = tag(\"dns\")\nscript = \"open.lua\"\nwithin = \"1m\"\n}\n"
		s.lost(lostSite)
		code, out := s.run(s.recoveryLine("apply recover", "old_is_off=true", `gates={ 1 = "dns" }`)...)
		require.NotZero(t, code, out)
		require.Equal(t, "300 ", s.running(), out)
		require.Contains(t, s.do(engine.ExitChanges, "drift site"), "the recovery of vm 210 (db) is not finished")

		s.shell("echo >/etc/pve/open")
		require.Contains(t, s.do(0, "apply recover", `gates={ 1 = "dns" }`), "wait for the gate dns")
		require.Contains(t, s.running(), "210")
	})
}

func TestARecoveryAsksWhetherTheOriginalsAreOff(t *testing.T) {
	recoverySite(t, func(s *site) {
		code, out := s.rejecting("apply recover")
		require.NotZero(t, code, out)
		require.Contains(t, out, "Are the old cluster and the original guests powered off")
		require.Contains(t, out, "rejected by ann")
		require.Empty(t, s.guestFile(210)+s.guestFile(300))
	})
}

// rejecting runs a command, and rejects its question from another process.
func (s *site) rejecting(command string) (code int, out string) {
	s.answer("--reject")
	return s.run(s.recoveryLine(command)...)
}

func TestScenarioARecoveryIsFinishedFromAnotherMachineAfterAnyCut(t *testing.T) {
	t.Parallel()
	play := func(t *testing.T, end int) (packets int, state string) {
		synctest.Test(t, func(t *testing.T) {
			s := &drawnSite{site: newSite(t, 0, backupServer).withBackupServer()}
			defer s.close()
			line := s.recoveryLine("apply recover", "old_is_off=true")
			_, story := s.pxrun(end, line...)
			packets = s.packets
			<-time.After(125 * time.Second) // the lease ends
			code, out := s.pxrun(0, line...)
			require.Zero(t, code, "cut at %d\n%s%s", end, story, out)
			require.ElementsMatch(t, []string{"210", "300"}, strings.Fields(s.running()), "cut at %d\n%s%s", end, story, out)
			state = s.guestFile(210) + s.guestFile(300) + s.shell("cat /etc/pve/storage.cfg; ls /etc/pve/priv | grep pxrun-re")
			for _, node := range []string{"pve1", "pve2"} {
				state += s.shellOn(node, "pvesm list local-lvm | grep -e -210- -e -300- || true")
			}
		})
		return packets, state
	}
	packets, whole := play(t, 0)
	for i := 1; i <= *recoveryCuts; i++ {
		_, state := play(t, packets*i/(*recoveryCuts+1))
		require.ElementsMatch(t, strings.Fields(whole), strings.Fields(state), "cut %d", i)
	}
}

func TestADrillReportsTheDataLostAndTheTimeTaken(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.lost(attachServer)
		s.do(0, "apply site")
		require.Regexp(t, `recovered 2 of 2 guests in .*; data lost: up to 24h`, s.do(0, "apply recover_drill", "guests=[210, 300]"))
		s.noCopyIsLeft()

		for _, node := range []string{"pve1", "pve2"} {
			_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: node, Match: "pvesh create .*/qemu --"})
			require.NoError(t, err)
		}
		require.NoError(t, os.WriteFile(filepath.Join(s.home, "hook"), []byte("https://hooks.example.test/x"), 0o600))
		s.inventory += `secret "hook" { file = "` + filepath.Join(s.home, "hook") + `" }
			notify "ops" { url = secret.hook }
			schedule "drill" {
				runbook   = runbook.recover_drill
				cron      = "sun 05:00"
				arguments = { guests = [100, 210, 300] }
			}
			`
		s.lost(attachServer)
		code, out := s.run("schedule", "run", "drill", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, s.sent.String(), "recovered 1 of 3 guests", out)
		require.Contains(t, s.sent.String(), "not recovered: 100 210", "the guest after the failed one is tried")
	})
}

func TestWhatARecoveryLeavesStoppedStaysStopped(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 404, Config: "onboot: 1\nhostpci0: 0000:05:00.0\n"}, 24)
		require.Contains(t, s.do(0, "apply recover", "old_is_off=true", "stay_stopped=[210]"), "it cannot start")
		s.shell("sleep 60") // for the HA manager
		require.Equal(t, []string{"300"}, strings.Fields(s.running()))
	})
}

func TestNoJobReachesTheOldBackupsThroughAnotherStorage(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.do(0, "apply recover", "old_is_off=true")
		again := strings.NewReplacer(`"storage" "pbs"`, `"storage" "again"`, "KEY", "").Replace(attachServer)
		s.lost(lostSite + again + `task "backup_job" "second" {
			schedule = "02:00"
			storage  = "again"
			all      = true
		}`)
		s.do(0, "apply site")
		require.NotContains(t, s.shell("cat /etc/pve/jobs.cfg || true"), "storage again")
		s.do(0, "apply recover_complete")
		s.do(0, "apply site")
		require.Contains(t, s.shell("cat /etc/pve/jobs.cfg"), "storage again")
	})
}

func TestScenarioTheWholeSiteIsLostAndRecovered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, doc := newExample(t, "whole-site")
		defer s.close()
		s.do(0, "apply site")
		s.shell("qm create 300 --name legacy --memory 512 --scsi0 vm:8 --net0 virtio,bridge=vmbr0 --onboot 1")
		identities := "grep -h -e ^net0 -e ^smbios1 /etc/pve/nodes/*/qemu-server/*.conf | sort"
		before := s.shell(identities)
		var known []byte
		for _, node := range doc.Site.Clusters[0].Nodes {
			s.shellOn(node, "vzdump --all --storage pbs")
		}
		for _, h := range doc.Site.Hosts[:3] {
			_, err := s.lab.AddFault(lab.Fault{Kind: "new-machine", Target: h.Name})
			require.NoError(t, err)
			key, err := s.lab.Machine(h.Name).FS.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
			require.NoError(t, err)
			known = fmt.Appendf(known, "%s %s\n", h.Address, key)
		}
		require.NoError(t, os.WriteFile(filepath.Join(s.home, ".ssh", "known_hosts"), known, 0o600))
		require.NoError(t, os.RemoveAll(s.state()))
		require.Empty(t, s.guestFile(210))

		s.do(0, "apply recover", "old_is_off=true")
		require.Equal(t, before, s.shell(identities))
		require.ElementsMatch(t, []string{"201", "202", "210", "300"},
			strings.Fields(s.running()+s.shellOn("pve3", `qm list | awk '/running/ { print $1 }'`)))
		s.do(0, "apply recover_complete")
		require.Contains(t, s.do(0, "apply site"), "No changes.")
	})
}
