package night_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

// withClients runs a test on three nodes. vm 220 on pve2 depends on ct 210 and vm 211 on pve1. vm 230 on pve1 serves nobody.
func withClients(t *testing.T, test func(t *testing.T, n *night)) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			disks := []guest.Disk{{Storage: "san", SizeGiB: 1}}
			f.Files["storage.cfg"] += thinStorage
			f.Guests = map[string][]guest.Spec{
				"pve1": {
					{ID: 210, Name: "files", Type: "lxc", Running: true, Disks: disks, System: "in210"},
					{ID: 211, Name: "database", Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1, Format: "qcow2"}}, System: "in211"},
					{ID: 230, Name: "idle", Running: true, Disks: disks},
				},
				"pve2": {{ID: 220, Name: "client", Running: true, Disks: disks}},
			}
			return append(hosts,
				lab.HostSpec{Name: "in210", Address: subnet + "210", Updates: []string{"libc"}}, lab.HostSpec{Name: "in211", Address: subnet + "211"})
		}
		n.cluster("pve", 3)
		n.site = strings.Replace(n.site, "cluster \"pve\" {\n", "cluster \"pve\" {\ninfrastructure = { 210 = [\"guest:220\"], 211 = [\"guest:220\"] }\n", 1)
		test(t, n)
	})
}

func (n *night) laptopWithAllModules() *controller {
	c := n.laptop("ann")
	c.adapt = func(s *cli.Streams) { s.Modules = module.NewRegistry(modules.All()...) }
	return c
}

func (n *night) tasks(runbook string, tasks ...string) {
	n.site += fmt.Sprintf("runbook %q {\n cluster = cluster.pve\n%s\n}\n", runbook, strings.Join(tasks, "\n"))
}

func taskBlock(kind, name string, lines ...string) string {
	return fmt.Sprintf("task %q %q {\n%s\n}", kind, name, strings.Join(lines, "\n"))
}

func (n *night) guestState(id int) guest.State {
	guests := n.labs[0].Guests().List()
	if i := slices.IndexFunc(guests, func(s guest.State) bool { return s.ID == id }); i >= 0 {
		return guests[i]
	}
	return guest.State{}
}

func (n *night) guestRuns(id int) bool { return len(n.guestState(id).Runs) > 0 }

// beginInstallation starts an installation of 150 seconds in a guest, as a patch run does that is then killed.
func (n *night) beginInstallation(id int) (hasFinished func() bool) {
	system := fmt.Sprint("in", id)
	require.Zero(n.t, n.shell(n.t.Context(), system,
		"echo 'sleep 150; echo yes >/root/installed' >/run/pxrun-upgrade.sh && systemd-run --unit pxrun-upgrade -- sh /run/pxrun-upgrade.sh install"))
	return func() bool { return n.file(system, "/root/installed") != "" }
}

// A stopWay is one way to stop a server of withClients.
type stopWay struct {
	server int
	// before is a command for pve1. The way is a task, a script, or a command line.
	before, task, script string
	command              []string
	// discards says that the server's disks are discarded, so that the stop need not wait for an installation.
	discards bool
	// noClients says that the client is no reason to refuse: it stops too, or the server's node is out already.
	noClients bool
}

const underHA = "ha-manager add ct:210"

// waysToStop has the modules and Lua methods that stop a guest, by the names of everyName.
var waysToStop = map[string][]stopWay{
	"vm": {
		{server: 211, task: taskBlock("vm", "database", "id = 211", `state = "stopped"`)},
		{server: 211, task: taskBlock("vm", "database", "id = 211", `name = "database"`, `state = "stopped"`, `ensure = "absent"`), discards: true},
		{server: 211, task: taskBlock("vm", "database", "id = 211", "cores = 3", "restart = true")},
	},
	"container":   {{server: 210, before: underHA, task: taskBlock("container", "files", "id = 210", `state = "stopped"`)}},
	"ha_resource": {{server: 210, task: taskBlock("ha_resource", "off", `resources = ["ct:210"]`, `state = "disabled"`)}},
	"ha_rule": {{server: 210, before: underHA,
		task: taskBlock("ha_rule", "home", `type = "node-affinity"`, `resources = ["ct:210"]`, "nodes = { pve3 = 1 }")}},
	"ha_group":  {{server: 210, before: underHA, task: taskBlock("ha_group", "home", `resources = ["ct:210"]`, "nodes = { pve3 = 1 }")}},
	"migrate":   {{server: 210, task: taskBlock("migrate", "away", "guests = [210]", "target = cluster.pve.pve3", "restart = true")}},
	"move_disk": {{server: 210, task: taskBlock("move_disk", "local", "guest = 210", `disk = "rootfs"`, `storage = "thin"`, "restart = true")}},
	"drain": {
		{server: 210, task: taskBlock("drain", "out", "hosts = [cluster.pve.pve1]", `containers = "restart_container"`)},
		{server: 211, before: "pct stop 210", task: taskBlock("drain", "out", "hosts = [cluster.pve.pve1]", `guests = { 211 = "shutdown" }`)},
	},
	"reboot": {{server: 211, before: "pct stop 210; qm stop 230",
		task: taskBlock("reboot", "now", "hosts = [cluster.pve.pve1]", `mode = "always"`, `guests = ["vm:211"]`)}},
	"power_off":      {{server: 210, command: []string{"cluster_stop"}, noClients: true}},
	"guest:shutdown": {{server: 211, script: "cluster():guest(211):shutdown()"}},
	"guest:reboot":   {{server: 210, script: "cluster():guest(210):reboot()"}},
	"guest:rollback": {{server: 211, before: "qm snapshot 211 old", script: `cluster():guest(211):rollback("old")`, discards: true}},
	"guest:migrate":  {{server: 210, script: `cluster():guest(210):migrate("pve3", {restart = true})`}},
}

// stopsTestedElsewhere ask like waysToStop, but need a story of their own.
var stopsTestedElsewhere = map[string]func(*testing.T){
	"guest_upgrade":  TestPatchingDoesNotRollAServerBack,
	"host_upgrade":   TestPatchingHostsSparesThoseWhoDependOnThem,
	"release":        TestScenarioAContainerReturnsOnlyAfterItsInstallation,
	"failover_drill": TestADrillCutsNoInstallationOff,
	"fence_device":   TestADrillCutsNoInstallationOff, // Both call refuseLostServers.
	"replacement":    TestScenarioARetiredNodePowersOffOnlyAfterItsInstallation,
	"api_object":     TestAnAPIObjectMovesNoServerUnderItsClients,
}

// stopsNothing are all other modules and Lua methods. These need a word:
//   - command, script, lua, host:run and guest:run run the user's own commands.
//   - power_restore shuts down only a guest that the boot has started against the owner's will, and restore_drill only its own copy.
//   - service refuses a unit on which guests depend, and recovery never restores over a guest.
const stopsNothing = `
access_complete account accounts_complete acl acme api_token apt_repository assert backup_job boot_ready ceph_config ceph_crush
ceph_flag ceph_fs ceph_init ceph_install ceph_keys ceph_mds ceph_mgr ceph_mgr_module ceph_mon ceph_node ceph_osd ceph_pool
ceph_restart ceph_upgrade_daemons ceph_upgrade_finish ceph_upgrade_packages certificate cluster_create command corosync_link
datacenter debug downgrade file firewall gate guests_running ha_groups_save ha_migrated handover health image kernel line
local_disk lua major_check major_download major_install major_prepare mapping_dir mapping_pci mapping_usb metric_server mount
multipath network network_check node_healthy node_join node_options node_remove notification_matcher notification_target old_code
old_code_restart package packages_download pause pool power_on power_restore preflight qdevice realm recovery replication
repository restore_drill role script sdn_apply service storage sysctl syslog template time_sync upgrade upgrade_check user
user_group wait_for watchdog zfs_dataset host:run host:query host:read host:write host:facts cluster:votes cluster:guests
cluster:guest cluster:api cluster:backups cluster:ceph cluster:ha cluster:snapshot guest:run guest:query guest:config
guest:snapshots guest:can_snapshot guest:start guest:set guest:snapshot guest:delete_snapshot secret:equals
`

// everyName lists the built-in modules, and the methods of Lua's objects.
func everyName() (names []string) {
	for _, m := range modules.All() {
		names = append(names, m.Spec().Name)
	}
	for _, class := range lua.Declare(lua.Environment{}).Classes {
		for _, method := range class.Methods {
			names = append(names, class.Name+":"+method.Name)
		}
	}
	return names
}

func TestEveryModuleAndMethodSaysWhetherItStopsSomething(t *testing.T) {
	listed := slices.Concat(slices.Collect(maps.Keys(waysToStop)), slices.Collect(maps.Keys(stopsTestedElsewhere)), strings.Fields(stopsNothing))
	require.ElementsMatch(t, everyName(), listed,
		"whatever stops a guest or a host must pass a gates.Inquiry, usually by gates.Stop, and needs a row in waysToStop")
}

func (w stopWay) declare(n *night) (command []string) {
	if w.before != "" {
		require.Zero(n.t, n.shell(n.t.Context(), "pve1", w.before))
		n.pass(time.Minute)
	}
	switch {
	case w.task != "":
		n.tasks("stop", w.task)
	case w.script != "":
		n.script("stop", w.script)
	default:
		return w.command
	}
	return []string{"stop"}
}

func TestScenarioEveryStopAsksForClientsAndInstallations(t *testing.T) {
	for name, ways := range waysToStop {
		for i, w := range ways {
			t.Run(fmt.Sprint(name, "/", i), func(t *testing.T) {
				withClients(t, func(t *testing.T, n *night) {
					command := w.declare(n)
					ann, before := n.laptopWithAllModules(), n.guestState(w.server)
					if !w.noClients {
						out := ann.requireRefusal(fmt.Sprint(w.server, ":clients"), append([]string{"apply", "--auto-approve"}, command...)...)
						require.Equal(t, before.Boots, n.guestState(w.server).Boots, out)
						require.True(t, n.guestRuns(w.server), out)
						ann.ask("pve2", "qm shutdown 220")
					}
					hasFinished := n.beginInstallation(w.server)
					ann.must(append([]string{"apply", "--auto-approve"}, command...)...)
					n.pass(time.Minute)
					after := n.guestState(w.server)
					require.True(t, len(after.Runs) == 0 || after.Boots > before.Boots, "the server was stopped")
					require.Equal(t, !w.discards, hasFinished())
				})
			})
		}
	}
}

func TestScenarioAServerStopsTogetherWithItsClient(t *testing.T) {
	server, client := taskBlock("vm", "database", "id = 211", `state = "stopped"`), taskBlock("vm", "client", "id = 220", `state = "stopped"`)
	each := []string{`for_each = { a = 211, b = 230, c = 220 }`, "id = each.value", `name = { a = "database", b = "idle", c = "client" }[each.key]`, `state = "stopped"`}
	for name, w := range map[string]stopWay{
		"two tasks":        {task: client + "\n" + server},
		"for_each":         {task: taskBlock("vm", "all", each...)},
		"parallel":         {task: "parallel {\n" + client + "\n" + server + "\n}"},
		"one HA task":      {task: taskBlock("ha_resource", "off", `resources = ["vm:211", "vm:220"]`, `state = "stopped"`)},
		"HA items":         {task: taskBlock("ha_resource", "off", `for_each = ["vm:211", "vm:220"]`, "resources = [each.value]", `state = "stopped"`)},
		"HA, then a task":  {task: taskBlock("ha_resource", "off", `resources = ["vm:220"]`, `state = "stopped"`) + "\n" + server},
		"a command first":  {task: taskBlock("command", "client", "hosts = [cluster.pve.pve2]", `run = "qm shutdown 220"`) + "\n" + server},
		"a script":         {script: "cluster():guest(220):shutdown()\ncluster():guest(211):shutdown()"},
		"method, and task": {script: "cluster():guest(220):shutdown()\ntask('vm', {id = 211, name = 'database', state = 'stopped'})"},
		"task, and method": {script: "task('vm', {id = 220, name = 'client', state = 'stopped'})\ncluster():guest(211):shutdown()"},
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, func(t *testing.T, n *night) {
				command, ann := w.declare(n), n.laptopWithAllModules()
				ended := make(chan int, 1)
				go func() {
					code, _ := ann.run(append([]string{"apply", "--auto-approve"}, command...)...)
					ended <- code
				}()
				n.until(func() bool {
					require.False(t, n.guestRuns(220) && !n.guestRuns(211), "the server has stopped first")
					return len(ended) > 0
				})
				require.Zero(t, <-ended)
				require.False(t, n.guestRuns(211))
			})
		})
	}
}

func TestAServerIsNotStoppedUnderAClientThatThePlanLeavesOut(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		const problem = "infrastructure:vm211:clients"
		server := taskBlock("vm", "database", "id = 211", `state = "stopped"`)
		n.tasks("items", taskBlock("vm", "all", `for_each = { database = 211, idle = 230 }`, "id = each.value", "name = each.key", `state = "stopped"`))
		n.tasks("late", server, taskBlock("vm", "client", "id = 220", `state = "stopped"`))
		n.tasks("command", taskBlock("command", "other", `run = "true"`), server)
		n.tasks("idle", taskBlock("vm", "idle", "id = 230", `state = "stopped"`))
		ann := n.laptopWithAllModules()
		ann.requireRefusal(problem, "plan", "items")
		ann.requireRefusal(problem, "plan", "late")
		code, out := ann.run("apply", "command", "--auto-approve")
		require.NotZero(t, code, out)
		require.Contains(t, out, problem)
		require.True(t, n.guestRuns(211))

		ann.must("apply", "idle", "--auto-approve")
		ann.must("apply", "items", "--auto-approve", "--accept", problem)
		require.False(t, n.guestRuns(211))
	})
}

func TestAClusterStopsOnlyAfterTheClustersThatItServes(t *testing.T) {
	withServerElsewhere(t, func(t *testing.T, n *night, ann *controller) {
		ann.requireRefusal("infrastructure:far1:clients", "apply", "cluster_stop", "--cluster", "far", "--auto-approve")
		require.Contains(t, ann.ask("far1", "qm status 500"), "running")

		n.site += "wave \"first\" { clusters = [cluster.far] }\n" // The waves alone would stop the server first.
		n.laptop("bob").must("apply", "cluster_stop", "--cluster", "far,pve", "--auto-approve")
		n.until(func() bool { return !n.labs[1].Machine("far1").Up() && !n.labs[0].Machine("pve1").Up() })
	})
}

func TestScenarioADrainWaitsForThePackageManagerOfAKilledRun(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		hang, err := n.labs[0].AddFault(lab.Fault{Kind: "hang", Target: "in210", Phase: "apt:setup"})
		require.NoError(t, err)
		n.tasks("out", taskBlock("drain", "out", "hosts = [cluster.pve.pve1]", `containers = "restart_container"`))
		n.tasks("hurried", taskBlock("drain", "out", "hosts = [cluster.pve.pve1]", `containers = "restart_container"`, `lock_timeout = "1m"`))
		ann := n.laptopWithAllModules()
		ann.ask("pve2", "qm shutdown 220")
		go ann.run("apply", "guest_upgrade", "--auto-approve", "--arg", "guests=[210]", "--accept", "patching:ct210:no_snapshot")
		n.until(func() bool { return n.isPatched(210) })
		ann = ann.kill()
		n.pass(10 * time.Minute) // Its lease expires.

		out := ann.requireRefusal("busy:ct210:installation", "apply", "hurried", "--auto-approve")
		require.Equal(t, 1, n.bootsOf(210), out)
		time.AfterFunc(2*time.Minute, func() { n.labs[0].ClearFault(hang) })
		ann.must("apply", "out", "--auto-approve")
		require.Equal(t, 2, n.bootsOf(210))
		n.until(func() bool { return n.shell(t.Context(), "in210", `test -z "$(dpkg --audit)"`) == 0 }) // It is still booting.
	})
}

func TestAnInstallationStillCountsWhileItsAgentIsDown(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		n.tasks("stop", taskBlock("vm", "database", "id = 211", `state = "stopped"`))
		ann := n.laptopWithAllModules()
		ann.ask("pve2", "qm shutdown 220")
		hasFinished := n.beginInstallation(211)
		var isDown atomic.Bool
		time.AfterFunc(time.Minute, func() { isDown.Store(true) })
		time.AfterFunc(2*time.Minute, func() { isDown.Store(false) })
		n.labs[0].Machine("pve1").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			return 255, isDown.Load() && p.Argv[0] == "qm" && slices.Contains(p.Argv, "exec")
		})
		ann.must("apply", "stop", "--auto-approve")
		require.True(t, hasFinished())
	})
}

func TestScenarioAContainerReturnsOnlyAfterItsInstallation(t *testing.T) {
	for name, before := range map[string]string{"by pxrun": "", "by HA": underHA} {
		t.Run(name, func(t *testing.T) {
			withClients(t, func(t *testing.T, n *night) {
				stopWay{before: before}.declare(n)
				n.tasks("out", taskBlock("drain", "out", "hosts = [cluster.pve.pve1]", `containers = "restart_container"`, `bring_home = "moved"`))
				n.tasks("back", taskBlock("release", "back", "hosts = [cluster.pve.pve1]"))
				ann := n.laptopWithAllModules()
				ann.ask("pve2", "qm shutdown 220")
				ann.must("apply", "out", "--auto-approve")
				n.until(func() bool { return n.shell(t.Context(), "in210", "systemctl is-system-running") == 0 })
				hasFinished := n.beginInstallation(210)
				ann.must("apply", "back", "--auto-approve")
				require.Equal(t, "pve1", n.guestState(210).Node)
				require.True(t, hasFinished())
			})
		})
	}
}

func TestADrillCutsNoInstallationOff(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		command := stopWay{before: underHA + "; qm stop 211; qm stop 230", task: taskBlock("failover_drill", "now", "node = cluster.pve.pve1", `confirm = "pve1"`)}.declare(n)
		ann := n.laptopWithAllModules()
		ann.ask("pve2", "qm shutdown 220")
		n.pass(20 * time.Second) // The drill reads the cluster's statistics.
		n.beginInstallation(210)
		ann.requireRefusal("busy:ct210:installation", append([]string{"apply", "--auto-approve"}, command...)...)
		require.Equal(t, 1, n.bootsOf(210))
	})
}

func TestScenarioARetiredNodePowersOffOnlyAfterItsInstallation(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		require.Zero(t, n.shell(t.Context(), "pve3",
			"echo 'sleep 150; echo yes >/root/installed' >/run/pxrun-upgrade.sh && systemd-run --unit pxrun-upgrade -- sh /run/pxrun-upgrade.sh install"))
		_, out := n.laptopWithAllModules().run("apply", "retire_node", "--auto-approve", "--arg", "node=pve3")
		require.False(t, n.labs[0].Machine("pve3").Up(), out)
		require.NotEmpty(t, n.file("pve3", "/root/installed"))
	})
}

func TestAnAPIObjectMovesNoServerUnderItsClients(t *testing.T) {
	withClients(t, func(t *testing.T, n *night) {
		command := stopWay{before: underHA, task: taskBlock("api_object", "home", `path = "/cluster/ha/rules/home"`, `key = "rule"`,
			`values = { type = "node-affinity", resources = "ct:210", nodes = "pve3" }`)}.declare(n)
		n.laptopWithAllModules().requireRefusal("infrastructure:ct210:clients", append([]string{"plan"}, command...)...)
	})
}
