package failures_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var damagedCount = flag.Uint64("damaged", uint64(len(damages)), "how many clusters with an existing fault to draw")

// damage is a fault that a cluster has before the failure. It is a lab fault or a command on one host.
// The host is the first guest's node ("source"), another node ("other"), or a server.
type damage struct {
	name, storage, host string
	kind, phase, value  string
	command             string
}

// These commands change the replication jobs of the first guest. keepReplicaOld postpones the next sync until after the failure.
const (
	forEachJob     = "for job in $(grep -o '100-[0-9]' /etc/pve/replication.cfg); do "
	keepReplicaOld = forEachJob + "pvesr update $job --schedule 'sat 03:17' || exit; done"
	syncNow        = forEachJob + "pvesr run --id $job; done; pvesr status | grep 'no space'"
)

// addDiskOnOwnMount gives the first guest a disk on a shared storage that the other nodes have not mounted.
const addDiskOnOwnMount = "mkdir -p /mnt/vm && mount -t nfs " + nasAddress + ":/srv/san /mnt/vm && " +
	"pvesm add dir vms --path /mnt/vm --shared 1 --is_mountpoint yes --content images && qm set 100 --scsi1 vms:1"

var damages = []damage{
	{name: "none", storage: "san"},
	{name: "a share is mounted on only one node", storage: "san", host: "source", command: addDiskOnOwnMount},
	{name: "the export hangs", storage: "san", host: "nas", kind: "storage-hang"},
	{name: "a pool is suspended", storage: "tank", host: "other", kind: "zfs-pool", value: "tank:suspended"},
	{name: "an LRM is stopped", storage: "san", host: "other", command: "systemctl stop pve-ha-lrm"},
	{name: "an LRM hangs", storage: "san", host: "other", kind: "ha-hang"},
	{name: "a CRM is stopped", storage: "san", host: "other", command: "systemctl stop pve-ha-crm"},
	{name: "watchdog-mux is dead", storage: "san", host: "other", kind: "watchdog-dead"},
	{name: "a node is in maintenance", storage: "san", host: "other", command: "ha-manager crm-command node-maintenance enable $(hostname)"},
	{name: "a node is off", storage: "san", host: "other", kind: "power-off"},
	{name: "a link is down", storage: "san", host: "other", kind: "link-down", value: "link 1"},
	{name: "the QDevice is off", storage: "tank", host: "arbiter", kind: "power-off"},
	{name: "a QDevice client is stopped", storage: "san", host: "other", command: "systemctl stop corosync-qdevice"},
	{name: "an OSD is down", storage: "pool", host: "other", command: "systemctl stop ceph-osd.target"},
	{name: "a monitor is down", storage: "pool", host: "other", command: "systemctl stop ceph-mon.target"},
	{name: "replication fails", storage: "tank", host: "source", kind: "fail", phase: "replication:sync", value: "no space", command: syncNow},
	{name: "a disk is newer than the replica", storage: "tank", host: "source", command: keepReplicaOld + "; qm set 100 --scsi1 tank:1"},
}

// drawDamaged draws a cluster that is built to survive the loss of a node, and gives it a fault.
func drawDamaged(seed uint64, d damage) *cluster {
	c := &cluster{random: rand.New(rand.NewPCG(seed, 1)), links: 2, sites: map[string]string{}}
	c.pve = pick(c, pve8, pve9, pve9)
	count := pick(c, 2, 2, 3, 4)
	switch {
	case d.storage == "pool":
		count = pick(c, 3, 4)
	case d.host == "arbiter" || d.command == "systemctl stop corosync-qdevice", d.host == "":
		count = pick(c, 2, 4)
	}
	for i := range count {
		c.nodes = append(c.nodes, node{name: fmt.Sprint("pve", i+1), votes: 1, memoryGiB: 64, osd: true})
	}
	c.master = pick(c, c.nodes...).name
	c.qdevice = count%2 == 0
	switch d.storage {
	case "san":
		c.nfsHost = "nas"
	case "pool":
		c.monitors = c.pickNodes(3, "")
		c.poolSize = 3
	}
	if c.qdevice && (d.host == "" || c.chance(50)) {
		c.drawSites()
	}
	source := pick(c, c.nodes...).name
	for i := range 1 + c.random.IntN(3) {
		g := tenant{id: 100 + i, kind: "vm", node: source, storage: d.storage, memoryGiB: 2, ha: true, maxRelocate: pick(c, 0, 1)}
		if i > 0 {
			g.kind = pick(c, "vm", "ct")
			g.node = pick(c, source, pick(c, c.nodes...).name)
		}
		if d.storage == "tank" {
			g.replicas = c.pickNodes(count, g.node)
		}
		c.guests = append(c.guests, g)
	}
	// Of equally loaded nodes, HA chooses the first by name.
	other := slices.Min(c.pickNodes(count, source))
	host := map[string]string{"source": source, "other": other, "nas": "nas", "arbiter": "arbiter"}[d.host]
	if d.value == "link 1" {
		d.value = linkAddress(1, c.nodeIndex(host))
	}
	c.damage = func(t *testing.T, l *lab.Lab) { d.cause(t, l, host) }
	return c
}

// drawSites spreads the nodes over two locations, and puts each server into one of them or into a third.
func (c *cluster) drawSites() {
	for i, n := range c.nodes {
		c.sites[n.name] = []string{"a", "b"}[i%2]
	}
	for _, server := range []string{"arbiter", c.nfsHost} {
		if server == "" {
			continue
		}
		c.sites[server] = pick(c, "a", "b", "c")
		if c.chance(30) {
			c.undeclared = append(c.undeclared, server)
		}
	}
}

func (d damage) cause(t *testing.T, l *lab.Lab, host string) {
	t.Helper()
	if d.kind != "" {
		_, err := l.AddFault(lab.Fault{Kind: d.kind, Target: host, Value: d.value, Phase: d.phase, Every: d.phase != ""})
		require.NoError(t, err)
	}
	if d.command != "" {
		var out testkit.Transcript
		proc := machine.Proc{Env: map[string]string{"PATH": "/usr/sbin:/usr/bin"}, Stdout: &out, Stderr: &out}
		require.Zero(t, l.Machine(host).Shell(t.Context(), d.command, proc), "%s", &out)
	}
}

// TestScenarioNoRowIsFalselySafe causes each failure that a cluster with an existing fault is said to survive.
func TestScenarioNoRowIsFalselySafe(t *testing.T) {
	labkit.SkipIfQuick(t)
	tried := 0
	for seed := *firstSeed; seed < *firstSeed+*damagedCount; seed++ {
		d := damages[seed%uint64(len(damages))]
		t.Run(fmt.Sprint(seed, " ", d.name), func(t *testing.T) {
			c := drawDamaged(seed, d)
			t.Log(c, c.sites, c.undeclared)
			tried += c.trySafeRows(t)
		})
	}
	require.NotZero(t, tried, "no row says that the cluster survives")
}

func (c *cluster) trySafeRows(t *testing.T) (tried int) {
	var rows []row
	var before aftermath
	synctest.Test(t, func(t *testing.T) {
		l := c.startLab(t)
		rows = c.readPrediction(t, l)
		before = c.observe(t, l)
	})
	for _, f := range c.failures() {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.Survives && r.Kind == f.kind && slices.Contains(r.Parts, f.name) }) {
			continue
		}
		tried++
		t.Run(f.kind+" "+f.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				after := c.causeFailure(t, f)
				require.True(t, after.quorate, "quorum is lost")
				for id := range before.places {
					require.NotEqual(t, down, after.fates[id], "guest %d does not work (process on %q)", id, after.places[id])
				}
			})
		})
	}
	return tried
}
