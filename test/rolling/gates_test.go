package rolling_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// The gate of these tests is closed while the witness has this file. The witness is no node, so no run takes it down.
const (
	witness    = "nas"
	closedFile = "/root/closed"
	gateScript = `if host("nas"):read("` + closedFile + `") then fail("the service is broken") end pass("the service works")`
)

// member is a guest that the gates of these tests select.
func member(node string, id int, kind string) placed {
	disks := []guest.Disk{{Storage: "san", SizeGiB: 1}}
	spec := guest.Spec{ID: id, Type: kind, Name: fmt.Sprint("db", id), Running: true, Tags: []string{"db"}, Disks: disks}
	return placed{node: node, Spec: spec, mayStop: true}
}

// oneMemberEach is a cluster of three nodes. pve1 runs the guest 201, and so on.
func oneMemberEach(kind string) shape {
	guests := []placed{member("pve1", 201, kind), member("pve2", 202, kind), member("pve3", 203, kind)}
	return shape{nodes: 3, pve: nine, out: 1, guests: guests}
}

// service is a cluster whose guests provide a service, and its admin.
type service struct {
	*world
	c *controller
}

// inService runs a test on a site that has the witness, the script gate.lua, and some blocks.
func inService(t *testing.T, s shape, blocks string, test func(*testing.T, service)) {
	t.Helper()
	inWorld(t, s, func(t *testing.T, w *world) {
		w.write("gate.lua", gateScript)
		v := service{w, w.controller()}
		v.declare(blocks)
		test(t, v)
	})
}

// declare replaces the site's blocks, except for its hosts.
func (v service) declare(blocks string) {
	const hostBlock = "host %q {\naddress = \"192.0.2.90\"\nhost_key = %q\nssh {\nuser = \"root\"\nidentity_file = %q\n}\n}\n"
	host := fmt.Sprintf(hostBlock, witness, labkit.HostKey(v.t, v.lab, witness), v.path("key"))
	v.write("site.hcl", v.shape.site(v.t, v.lab, v.path("key"))+host+"defaults \"rolling_upgrade\" { soak = \"0s\" }\n"+blocks)
}

func (v service) closeGate() { v.must(witness, "touch "+closedFile) }
func (v service) openGate()  { v.must(witness, "rm -f "+closedFile) }

// command runs a command line, with an approval.
func (v service) command(line string) (int, string) {
	words := append(strings.Fields(line), "-i", v.path("site.hcl"))
	if words[0] != "release" {
		words = append(words, "--auto-approve")
	}
	code, out := v.c.run(words...)
	v.t.Logf("pxrun %s\n%s", line, out)
	return code, out
}

func (v service) succeed(line string) string {
	v.t.Helper()
	code, out := v.command(line)
	require.Equal(v.t, done, code, line)
	return out
}

// fail requires that a command is refused or stops halfway.
func (v service) fail(line string) string {
	v.t.Helper()
	code, out := v.command(line)
	require.Contains(v.t, []int{nothingDone, partly, refused}, code, line)
	return out
}

// beside calls a function at short intervals while a step of the test runs.
func (v service) beside(poll, step func()) {
	var poller conc.WaitGroup
	defer poller.Wait()
	ended := make(chan struct{})
	defer close(ended)
	poller.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(500 * time.Millisecond):
				poll()
			}
		}
	})
	step()
}

// disturbances describes, for each node, its boot, the stops and migrations of its guests, and the process of a Ceph daemon.
func (v service) disturbances(daemon string) map[string]string {
	all := map[string]string{}
	for i, node := range v.shape.names() {
		machine := v.lab.Machine(node)
		outages := lists.Filter(v.lab.Guests().Outages(), func(o guest.Outage) bool { return o.Node == node && o.Guest == 201+i })
		all[node] = fmt.Sprint(machine.Up(), machine.BootID(), len(outages))
		if v.shape.ceph && i < 3 {
			unit := map[string]string{"mon": "ceph-mon@" + node, "osd": fmt.Sprint("ceph-osd@", i)}[daemon]
			pid, _ := v.on(node, "systemctl show -P MainPID "+unit)
			all[node] += pid
		}
	}
	return all
}

// disturbedSince lists the nodes whose disturbances differ from earlier ones.
func (v service) disturbedSince(earlier map[string]string, daemon string) []string {
	now := v.disturbances(daemon)
	return lists.Filter(v.shape.names(), func(node string) bool { return now[node] != earlier[node] })
}

// gateRow is a runbook that the gates apply to.
type gateRow struct {
	shape   shape
	command string
	// nodes is how many nodes the runbook takes out of service.
	nodes int
	// neverReturns says that the node leaves for good, so that the gate is not asked afterwards.
	neverReturns bool
	blocks       string
	prepare      func(service)
	// attend does what a person does during the run.
	attend func(service)
}

const shutsDown = ` --arg tagged={db="shutdown"}`

func gateRows() map[string]gateRow {
	vms := oneMemberEach("qemu")
	with := func(change func(*shape)) shape {
		s := vms
		change(&s)
		return s
	}
	current := with(func(s *shape) { s.current = 3 })
	bareNodes := shape{nodes: 3, current: 3, pve: nine, out: 1}
	withCeph := func(pve string) shape { return shape{nodes: 3, current: 3, pve: pve, ceph: true, out: 1} }
	install := func(update string) func(service) {
		return func(v service) {
			v.publishAll(update)
			for _, node := range v.shape.names() {
				v.must(node, "apt-get update && apt-get -y dist-upgrade")
			}
		}
	}
	approve := func(v service) {
		if v.has("pve1", "/var/lib/pxrun/handover")() {
			v.c.run("approve")
		}
	}
	const drainEach = `for _, node in ipairs({"pve1", "pve2", "pve3"}) do
  task("drain", {hosts = node, tagged = {db = "shutdown"}})
  task("release", {hosts = node})
end`
	return map[string]gateRow{
		"rolling_upgrade": {shape: vms, command: "apply rolling_upgrade" + shutsDown, nodes: 3},
		"rolling_upgrade of one node": {
			shape: shape{nodes: 1, pve: nine, out: 1, guests: vms.guests[:1]}, command: "apply rolling_upgrade" + shutsDown, nodes: 1,
		},
		"rolling_reboot": {shape: current, command: "apply rolling_reboot --arg soak=0s" + shutsDown, nodes: 3, prepare: install("kernel")},
		"rollback": {
			shape: vms, command: "apply rollback --arg soak=0s" + shutsDown, nodes: 3,
			prepare: func(v service) { v.succeed("apply rolling_upgrade" + shutsDown) },
		},
		"major_upgrade": {
			shape:   with(func(s *shape) { s.pve = lastEight }),
			command: `apply major_upgrade --arg soak=0s --arg pause=never --arg decided={console="yes",backups="yes"}` + shutsDown, nodes: 3,
		},
		"maintenance": {shape: current, command: "apply maintenance --arg node=pve1" + shutsDown, nodes: 1, attend: approve},
		"rolling_restart": {
			shape: current, command: "apply rolling_restart --arg only=vms --arg soak=0s" + shutsDown, nodes: 3,
			prepare: install("pve-qemu-kvm=11.0.0-5"),
		},
		"rolling_restart of Ceph": {
			shape: withCeph(nine), command: "apply rolling_restart --arg only=ceph --arg soak=0s", nodes: 3, prepare: install("ceph"),
		},
		"ceph_upgrade": {
			shape: withCeph("9.3.1"), command: "apply ceph_upgrade --arg to=tentacle --arg soak=0s", nodes: 3,
			prepare: func(v service) { v.useCeph("19.2.6-pve1") },
		},
		"retire_node": {
			shape: with(func(s *shape) { s.nodes, s.current = 4, 4 }), command: "apply retire_node --arg node=pve1", nodes: 1, neverReturns: true,
		},
		"a reboot without a drain": {
			shape: bareNodes, command: "apply own", nodes: 3, prepare: install("kernel"),
			blocks: "runbook \"own\" {\nhosts = cluster.lab.nodes\nrolling \"each\" {\nover = cluster.lab.nodes\ntask \"reboot\" \"it\" {}\n}\n}\n",
		},
		"single tasks in HCL": {
			shape: bareNodes, command: "apply own", nodes: 1, prepare: install("kernel"),
			blocks: "runbook \"own\" {\ncluster = cluster.lab\ntask \"reboot\" \"it\" { hosts = [\"pve1\"] }\n}\n",
		},
		"single tasks in Lua": {
			shape: current, command: "apply own", nodes: 3, prepare: func(v service) { v.write("own.lua", drainEach) },
			blocks: "runbook \"own\" {\ncluster = cluster.lab\nscript = \"own.lua\"\n}\n",
		},
	}
}

// withoutGateRow lists the other built-in runbooks, by the reason why the table has no row for them.
var withoutGateRow = map[string]string{
	"it only returns nodes or guests to service":          "cluster_start release_nodes recover recover_complete",
	"it takes no node out of service":                     "health_check recover_drill replace_osd guest_upgrade host_upgrade",
	"it stops all nodes at once, and test/kinds tries it": "cluster_stop",
	"it needs a new machine, and test/kinds tries it":     "replace_node",
}

func TestEachBuiltInRunbookHasAGateRow(t *testing.T) {
	others := strings.Fields(strings.Join(slices.Collect(maps.Values(withoutGateRow)), " "))
	rows := gateRows()
	for _, name := range stock.Names() {
		_, hasRow := rows[name]
		require.NotEqual(t, hasRow, slices.Contains(others, name), name)
	}
}

// The gate closes at the start, during the work on the first node, and during the work on the last. Each time, the run fails,
// and neither a resume nor a new run disturbs a node.
func TestScenarioAClosedGateHoldsEveryRunbook(t *testing.T) {
	t.Parallel()
	for name, row := range gateRows() {
		t.Run(name, func(t *testing.T) {
			inService(t, row.shape, "", func(_ *testing.T, v service) {
				if row.prepare != nil {
					row.prepare(v)
				}
				v.declare("gate \"service\" { script = \"gate.lua\" }\n" + row.blocks)
				row.play(v)
			})
		})
	}
}

func (row gateRow) play(v service) {
	requireHeld := func() {
		before := v.disturbances("osd")
		v.fail("resume")
		require.Contains(v.t, v.fail(row.command), "gate:")
		require.Empty(v.t, v.disturbedSince(before, "osd"))
	}
	v.closeGate()
	firstDaemons, start := v.disturbances("mon"), v.disturbances("osd")
	require.Contains(v.t, v.fail(row.command), "gate:")
	v.command("resume") // There may be no run to resume.
	v.fail(row.command)
	require.Empty(v.t, v.disturbedSince(firstDaemons, "mon"))

	for _, nodes := range slices.Compact([]int{1, row.nodes}) {
		v.openGate()
		v.beside(func() {
			if len(v.disturbedSince(start, "osd")) >= nodes {
				v.closeGate()
			}
			if row.attend != nil {
				row.attend(v)
			}
		}, func() {
			if row.neverReturns {
				v.succeed(row.command)
			} else {
				v.fail(row.command)
			}
		})
		require.Len(v.t, v.disturbedSince(start, "osd"), nodes)
		if row.neverReturns {
			return
		}
		v.requireAllRun()
		requireHeld()
	}
	v.openGate()
	v.succeed("resume")
	require.Empty(v.t, v.c.pending())
}

func (v service) requireAllRun() {
	v.t.Helper()
	for _, g := range v.shape.guests {
		require.Len(v.t, v.lab.Guests().Where(g.ID), 1, g.ID)
	}
}
