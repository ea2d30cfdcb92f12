package night_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const serverStorages = "nfs: san\n\texport /srv/san\n\tpath /mnt/pve/san\n\tserver " + subnet + "90\n\tcontent images\n\n" +
	"pbs: vault\n\tdatastore vault\n\tserver " + subnet + "92\n\tusername root@pam\n\tcontent backup\n" + thinStorage

// withServers runs a test on two nodes with the hosts arbiter, nas, pbs and web. vm 300 on pve1 has its disk on nas. The runbooks
// boot and update have no cluster, and take their hosts from --limit.
func withServers(t *testing.T, test func(t *testing.T, n *night)) {
	at(t, sunday, func(t *testing.T, n *night) {
		others := []lab.HostSpec{
			{Name: "nas", Address: subnet + "90", Exports: []storage.Export{{Kind: "nfs", Name: "/srv/san"}}},
			{Name: "arbiter", Address: subnet + "91", Packages: []string{"corosync-qnetd"}, Updates: []string{"libc"}},
			{Name: "pbs", Address: subnet + "92", Exports: []storage.Export{{Kind: "pbs", Name: "vault"}}},
			{Name: "web", Address: subnet + "93", Updates: []string{"libc"}},
		}
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			for i := range hosts {
				hosts[i].Packages = []string{"corosync-qdevice"}
			}
			device := "  device {\n    model: net\n    net {\n      algorithm: ffsplit\n      host: " + subnet + "91\n      tls: on\n    }\n    votes: 1\n  }\n"
			f.Corosync = strings.Replace(f.Corosync, "quorum {\n", "quorum {\n"+device, 1)
			f.Files = map[string]string{"storage.cfg": serverStorages, "priv/storage/vault.pw": "secret\n"}
			f.Guests["pve1"] = []guest.Spec{{ID: 300, Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}}
			return append(hosts, others...)
		}
		n.cluster("pve", 2)
		n.prepare = nil
		login := regexp.MustCompile(`(?s)ssh \{.*?\}`).FindString(n.site)
		for _, h := range others {
			n.site += fmt.Sprintf("host %q {\n address = %q\n host_key = %q\n %s\n}\n", h.Name, h.Address, labkit.HostKey(t, n.labs[0], h.Name), login)
		}
		for name, task := range map[string]string{
			"boot": `task "reboot" "now" { mode = "always" }`, "update": `task "upgrade" "all" {}`,
			"qnetd": "task \"service\" \"vote\" {\n name = \"corosync-qnetd\"\n state = \"restarted\"\n}",
			"libc":  "task \"package\" \"libc\" {\n names = [\"libc6\"]\n state = \"latest\"\n}",
		} {
			n.site += fmt.Sprintf("runbook %q {\n hosts = [host.nas, host.arbiter, host.pbs, host.web]\n %s\n}\n", name, task)
		}
		test(t, n)
	})
}

func (n *night) bootOf(host string) string { return n.labs[0].Machine(host).BootID() }

func (c *controller) requireReboot(host string, flags ...string) {
	c.n.t.Helper()
	before := c.n.bootOf(host)
	c.must(append([]string{"apply", "boot", "--auto-approve", "--limit", host}, flags...)...)
	require.NotEqual(c.n.t, before, c.n.bootOf(host))
}

func (c *controller) requireRefusal(problem string, args ...string) string {
	c.n.t.Helper()
	code, out := c.run(args...)
	require.Equal(c.n.t, exitRefused, code, out)
	require.Contains(c.n.t, out, problem)
	return out
}

// shell runs a command on a machine of the first lab, without pxrun.
func (n *night) shell(ctx context.Context, host, script string) int {
	return n.labs[0].Machine(host).Exec(ctx, machine.Proc{Argv: []string{"sh", "-c", script}, Dir: "/"})
}

func TestScenarioTheQDevicesHostIsLeftAloneWhileItsVoteIsNeeded(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		const problem = "infrastructure:arbiter:vote"
		n.site += "runbook \"both\" {\n hosts = [host.arbiter, cluster.pve.pve2]\n task \"reboot\" \"now\" { mode = \"always\" }\n}\n"
		ann := n.laptop("ann")
		ann.requireReboot("arbiter")
		n.pass(time.Minute)
		ann.requireRefusal(problem, "plan", "both")
		ann.must("plan", "qnetd", "--limit", "arbiter")

		n.fault(lab.Fault{Kind: "power-off", Target: "pve2"})
		n.pass(time.Minute)
		ann.ask("arbiter", "apt-get update")
		for _, runbook := range []string{"boot", "update", "libc"} {
			ann.requireRefusal(problem, "plan", runbook, "--limit", "arbiter")
			ann.must("apply", runbook, "--auto-approve", "--limit", "web")
		}
		ann.requireRefusal(problem, "plan", "qnetd", "--limit", "arbiter")
		ann.must("plan", "boot", "--limit", "arbiter", "--accept", problem)

		n.labs[0].Machine("pve2").PowerOn()
		n.pass(3 * time.Minute)
		ann.must("apply", "update", "--auto-approve", "--limit", "arbiter")
		require.Contains(t, n.file("arbiter", "/var/log/dpkg.log"), " upgrade libc6")
	})
}

func TestTheVoteIsCountedAgainBeforeTheReboot(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		n.site += `runbook "late" {
  hosts = [host.arbiter]
  task "command" "wait" { run = "touch /root/begun; sleep 60" }
  task "reboot" "now" {
    mode = "always"
    wait = "20s"
  }
}
`
		before := n.bootOf("arbiter")
		n.labs[0].Machine("arbiter").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if slices.Contains(p.Argv, "/root/begun") {
				n.fault(lab.Fault{Kind: "power-off", Target: "pve2"})
			}
			return 0, false
		})
		code, out := n.laptop("ann").run("apply", "late", "--auto-approve")
		require.NotZero(t, code, out)
		require.Contains(t, out, "infrastructure:arbiter:vote")
		require.Equal(t, before, n.bootOf("arbiter"))
	})
}

func TestANASRebootsOnlyWithoutItsClients(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		out := ann.requireRefusal("infrastructure:nas:clients", "plan", "boot", "--limit", "nas")
		advice := regexp.MustCompile(`On (\w+): (.*)`).FindStringSubmatch(out)
		ann.ask(advice[1], advice[2])
		ann.requireReboot("nas")
	})
}

func TestAnUnreadClusterStopsOnlyTheHostsThatItUses(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		n.cluster("far", 1)
		_, err := n.labs[1].AddFault(lab.Fault{Kind: "power-off", Target: "far1"})
		require.NoError(t, err)
		ann := n.laptop("ann")
		ann.requireReboot("arbiter")
		n.pass(time.Minute)

		for _, node := range []string{"pve1", "pve2"} {
			n.fault(lab.Fault{Kind: "sshd-refuse", Target: node})
		}
		ann.requireReboot("web")
		for _, host := range []string{"arbiter", "nas"} {
			ann.requireRefusal("infrastructure:"+host+":unread", "plan", "boot", "--limit", host)
		}
	})
}

// withServerElsewhere adds the cluster far. Its vm 500 has the network card through which pve1 reaches nas.
func withServerElsewhere(t *testing.T, test func(t *testing.T, n *night, ann *controller)) {
	withServers(t, func(t *testing.T, n *night) {
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			f.Files = map[string]string{"storage.cfg": thinStorage}
			f.Guests["far1"] = []guest.Spec{{ID: 500, Running: true, Disks: []guest.Disk{{Storage: "thin", SizeGiB: 1}}}}
			return hosts
		}
		n.cluster("far", 1)
		n.site += "runbook \"empty\" {\n cluster = cluster.far\n task \"drain\" \"out\" { policy = \"shutdown\" }\n}\n"
		ann := n.laptop("ann")
		ann.must("plan", "maintenance", "--cluster", "far", "--arg", "node=far1", "--arg", "policy=auto")
		card := regexp.MustCompile(`lladdr (\S+)`).FindStringSubmatch(ann.ask("pve1", "ip neigh show to "+subnet+"90"))[1]
		ann.ask("far1", fmt.Sprintf("sed -i '/^net0:/d' %[1]s; echo 'net0: virtio=%s,bridge=vmbr0' >>%[1]s", "/etc/pve/qemu-server/500.conf", card))
		test(t, n, ann)
	})
}

func TestADrainKeepsTheServerOfAnotherCluster(t *testing.T) {
	withServerElsewhere(t, func(t *testing.T, _ *night, ann *controller) {
		const problem = "infrastructure:far1:clients"
		reboot := []string{"rolling_reboot", "--cluster", "far", "--arg", "reboot=always", "--arg", "policy=auto", "--arg", "soak=0s"}
		maintenance := []string{"maintenance", "--cluster", "far", "--arg", "node=far1", "--arg", "policy=auto"}
		var out string
		for _, command := range [][]string{reboot, maintenance, {"empty"}} {
			out = ann.requireRefusal(problem, append([]string{"plan"}, command...)...)
			require.Contains(t, out, "vm 500")
			ann.must(append([]string{"plan", "--accept", problem}, command...)...)
		}
		advice := regexp.MustCompile(`On (\w+): (.*)`).FindStringSubmatch(out)
		ann.ask(advice[1], advice[2])
		ann.must(append([]string{"apply", "--auto-approve"}, reboot...)...)
	})
}

func TestTheClientsInAnotherClusterAreReadAgainBeforeTheDrain(t *testing.T) {
	withServerElsewhere(t, func(t *testing.T, n *night, ann *controller) {
		ann.ask("pve1", "qm shutdown 300")
		ann.must("plan", "empty")
		n.site = strings.Replace(n.site, ` task "drain" "out"`, " task \"command\" \"first\" { run = \"touch /root/begun\" }\n task \"drain\" \"out\"", 1)
		n.labs[1].Machine("far1").BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
			if slices.Contains(p.Argv, "/root/begun") {
				n.shell(ctx, "pve1", "qm start 300")
			}
			return 0, false
		})
		code, out := n.laptop("bob").run("apply", "empty", "--auto-approve")
		require.NotZero(t, code, out)
		require.Contains(t, out, "infrastructure:far1:clients")
		require.Contains(t, ann.ask("far1", "qm status 500"), "running")
	})
}

func TestABackupServerRebootsAfterItsTasks(t *testing.T) {
	withServers(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "backup:run", Value: "8m"})
		backup := make(chan int, 1)
		go func() { backup <- n.shell(t.Context(), "pve1", "vzdump 300 --storage vault") }()
		n.pass(10 * time.Second)
		ann := n.laptop("ann")
		require.Contains(t, ann.ask("pbs", "proxmox-backup-manager task list --output-format json"), "vault:vm/300")
		ann.requireReboot("pbs")
		require.Len(t, backup, 1, "the backup has ended before the reboot")
		require.Zero(t, <-backup)

		n.labs[0].Machine("pbs").Register("/usr/sbin/proxmox-backup-manager", func(_ context.Context, p *machine.Proc) int {
			p.Println(`[{"worker_type":"verificationjob","worker_id":"vault:weekly"}]`)
			return 0
		})
		before := n.bootOf("pbs")
		code, out := ann.run("apply", "boot", "--auto-approve", "--limit", "pbs")
		require.NotZero(t, code, out)
		require.Contains(t, out, "busy:pbs:backup_server")
		require.Equal(t, before, n.bootOf("pbs"))
		ann.requireReboot("pbs", "--accept", "busy:pbs:backup_server")
	})
}

// patchingAServer declares that vm 204 depends on ct 200, which needs a reboot.
func patchingAServer(t *testing.T, test func(t *testing.T, n *night)) {
	patching(t, func(t *testing.T, n *night) {
		n.site = strings.Replace(n.site, "cluster \"pve\" {\n", "cluster \"pve\" {\ninfrastructure = { 200 = [\"guest:204\"] }\n", 1)
		require.Zero(t, n.shell(t.Context(), "in200", "touch /run/reboot-required"))
		test(t, n)
	})
}

func TestPatchingLeavesTheRebootOfAServerToAPerson(t *testing.T) {
	patchingAServer(t, func(t *testing.T, n *night) {
		ann, command := n.laptop("ann"), patchCommand("--arg", "reboot=needed")
		require.Contains(t, ann.expectPatch(command, 0, module.PatchUpdated, module.PatchUpdated), "needs a reboot")
		require.Contains(t, ann.expectPatch(command, 0, module.PatchUpToDate), "infrastructure:ct200:clients")
		require.Equal(t, 1, n.bootsOf(200))
		ann.requirePatched()

		ann.expectPatch(append(command, "--accept", "infrastructure:ct200:clients"), 0)
		require.Equal(t, 2, n.bootsOf(200))
	})
}

func TestPatchingDoesNotRollAServerBack(t *testing.T) {
	patchingAServer(t, func(t *testing.T, n *night) {
		ann, flags := n.laptop("ann"), []string{"--arg", "rollback_within=30m", "--arg", "check=" + untilUpgrade}
		plan := ann.must(append([]string{"plan", "guest_upgrade", "--arg", "guests=[200]"}, flags...)...)
		require.Contains(t, plan, "infrastructure:ct200:clients")
		require.NotContains(t, plan, "only if its upgrade fails")
		require.NotContains(t, ann.expectPatch(patchCommand(flags...), exitFailed, module.PatchFailed), "pct rollback")
		require.Zero(t, n.tasksOf(200, "rollback"))
	})
}

func TestPatchingSeesAClientThatStartsOrStopsDuringTheRun(t *testing.T) {
	for name, c := range map[string]struct {
		before, during, check string
		code                  int
	}{
		"no reboot under it":     {before: "qm stop 204", during: "qm start 204", check: "true"},
		"no rollback under it":   {before: "qm stop 204", during: "qm start 204", check: untilUpgrade, code: exitFailed},
		"no unapproved reboot":   {before: "true", during: "qm stop 204", check: "true"},
		"no unapproved rollback": {before: "true", during: "qm stop 204", check: untilUpgrade, code: exitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			patchingAServer(t, func(t *testing.T, n *night) {
				require.Zero(t, n.shell(t.Context(), "pve1", c.before))
				var acted atomic.Bool
				n.labs[0].Machine("in200").BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
					isTime := p.Argv[0] == "systemd-run" || c.before == "true" && slices.Contains(p.Argv, "update")
					if isTime && acted.CompareAndSwap(false, true) {
						admin.Excuse(n.labs[0])
						n.shell(ctx, "pve1", c.during)
					}
					return 0, false
				})
				n.laptop("ann").expectPatch(patchCommand("--arg", "reboot=needed", "--arg", "rollback_within=30m", "--arg", "check="+c.check), c.code)
				require.True(t, n.isPatched(200))
				require.Equal(t, 1, n.bootsOf(200))
			})
		})
	}
}

func TestPatchingDoesNotStopItsOwnContainer(t *testing.T) {
	cards, err := net.Interfaces()
	require.NoError(t, err)
	i := slices.IndexFunc(cards, func(card net.Interface) bool { return len(card.HardwareAddr) == 6 })
	if i < 0 || runtime.GOOS != "linux" {
		t.Skip("the test needs a network card of Linux, whose MAC address it gives to a guest")
	}
	patching(t, func(t *testing.T, n *night) {
		edit := fmt.Sprintf("sed -i '/^net0:/d' %[1]s; echo 'net0: name=eth0,bridge=vmbr0,hwaddr=%s' >>%[1]s", "/etc/pve/lxc/200.conf", cards[i].HardwareAddr)
		require.Zero(t, n.shell(t.Context(), "pve1", edit))
		require.Zero(t, n.shell(t.Context(), "in200", "touch /run/reboot-required"))
		require.Contains(t, n.laptop("ann").expectPatch(patchCommand("--arg", "reboot=needed"), 0, module.PatchUpdated), "infrastructure:ct200:controller")
		require.Equal(t, 1, n.bootsOf(200))
	})
}

func TestAScriptRestartsAServerOnlyAfterItsClients(t *testing.T) {
	for _, call := range []string{`reboot()`, `rollback("old")`} {
		t.Run(call, func(t *testing.T) {
			patchingAServer(t, func(t *testing.T, n *night) {
				restart := "cluster():guest(200):" + call
				n.script("alone", restart)
				n.script("ordered", "local client = cluster():guest(204)\nclient:shutdown()\n"+restart+"\nclient:start()")
				n.site += "runbook \"task\" {\n cluster = cluster.pve\n task \"lua\" \"restart\" { script = \"alone.lua\" }\n}\n"
				ann := n.laptop("ann")
				ann.ask("pve1", "pct snapshot 200 old")
				for _, command := range [][]string{{"plan", "alone"}, {"apply", "task", "--auto-approve"}} {
					code, out := ann.run(command...)
					require.NotZero(t, code, out)
					require.Contains(t, out, "infrastructure:ct200:clients")
				}
				require.Equal(t, 1, n.bootsOf(200))
				ann.must("apply", "ordered", "--auto-approve")
				require.Equal(t, 2, n.bootsOf(200))
			})
		})
	}
}
