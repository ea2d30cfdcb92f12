package rolling_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// tier says how often a major upgrade is tested.
type tier int

const (
	soakTier tier = iota
	scenarioTier
	quickTier
)

// majorCase is an upgrade from 8 to 9. The watch sees to guests, quorum and placement groups throughout.
type majorCase struct {
	name  string
	tier  tier
	shape shape
	what  trouble
	// killAt is a type of event: the run is killed and resumed when each change first causes it.
	killAt string
	// plans is what a plan before the first run says; with it, the plan must write nothing.
	plans []string
	code  int // of the first run
	says  []string
	// early says that the first run stops before any node is drained, and ends the case. Otherwise one resume must finish the upgrade.
	early bool
	// stopped looks at the cluster after the first run, ends after the last.
	stopped, ends func(*mix)
}

func TestMajorUpgrade(t *testing.T)         { playMajor(t, quickTier) }
func TestScenarioMajorUpgrade(t *testing.T) { playMajor(t, scenarioTier) }

func TestSoakMajorUpgrade(t *testing.T) {
	if testing.Short() {
		t.Skip("dozens of whole upgrades")
	}
	playMajor(t, soakTier)
}

// A run that has restarted a node on 8 restarts it again for 9.
func TestScenarioMajorUpgradeAfterARollingRestart(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	s := shape{nodes: 2, pve: lastEight, arbiter: true, more: `runbook "both" {
  cluster = cluster.lab
  task "rolling_upgrade" "eight" { reboot = "always" }
  task "major_upgrade" "nine" {
    pause   = "never"
    decided = { console = "yes", backups = "yes" }
  }
}
`}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, 1)
		code, out := w.controller().run("apply", "both", "--auto-approve", "-i", w.path("site.hcl"))
		require.Empty(t, w.watch.end())
		require.Equal(t, done, code, out)
		_, reboots := w.watch.turns("pve1")
		require.Equal(t, 2, reboots)
		require.Equal(t, "trixie", w.lab.Machine("pve1").BootedDebian())
	})
}

func playMajor(t *testing.T, which tier) {
	t.Helper()
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	for _, c := range slices.Concat(majorClusters, majorHazards, majorCuts, majorPeople) {
		if c.tier == which {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, c.play)
			})
		}
	}
}

func (c majorCase) play(t *testing.T) {
	w := newWorld(t, c.shape, 1)
	ctx, over := context.WithCancel(t.Context())
	m := &mix{t: t, w: w, shape: c.shape, what: []trouble{c.what}, ctx: ctx, first: w.controller()}
	m.next = m.first
	defer func() {
		over()
		m.acts.Wait()
		t.Log(strings.Join(m.outputs, "\n"))
		if broken := w.watch.end(); len(broken) > 0 {
			t.Errorf("%s\n  %s", m.describe(), strings.Join(broken, "\n  "))
		}
	}()
	if c.what.begin != nil {
		c.what.begin(m, nil)
	}
	if c.plans != nil {
		m.says("the plan", m.readOnlyPlan(), c.plans, nil)
	}
	run := m.first.upgrade
	if c.killAt != "" {
		run = func(...string) (int, string) { return m.killAtEach(c.killAt) }
	}
	code, out := run()
	m.keep("the first run", code, out)
	over()
	m.acts.Wait()
	if m.next != m.first && code == partly && c.killAt == "" {
		code = interrupted // a killed run may notice the lost network before the signal
	}
	m.equal("the first run ends with", c.code, code)
	m.says("the first run", out, c.says, nil)
	if c.stopped != nil {
		c.stopped(m)
	}
	if c.early {
		m.untouched()
		return
	}
	if code != done {
		_ = w.lab.Clock().Sleep(t.Context(), takesBack)
		m.accounted()
		m.seeTo()
		code, out = m.next.resume()
		m.keep("resumed", code, out)
		m.equal("the resumed run ends with", done, code)
	}
	m.onNine()
	if c.ends != nil {
		c.ends(m)
	}
}

func (m *mix) readOnlyPlan() string {
	m.w.lab.ResetWrites()
	code, out := m.next.runbook("plan")
	m.keep("the plan", code, out)
	if writes := m.w.lab.Writes(); len(writes) > 0 {
		m.fail("the plan wrote %v", writes)
	}
	return out
}

// untouched checks that no node was drained or got the sources of 9.
func (m *mix) untouched() {
	for _, n := range m.shape.names() {
		drained, _ := m.w.watch.turns(n)
		m.equal("a node was drained:", false, drained)
		m.equal("the sources of "+n+" are switched:", false, switched(n)(m))
	}
	m.equal("the journal knows", "", m.known())
}

// onNine checks a finished cluster.
func (m *mix) onNine() {
	if left := m.clean(); left != "" {
		m.fail("in the end: %s", left)
	}
	for i, n := range m.shape.names() {
		m.equal(n+" has booted", "trixie", m.w.lab.Machine(n).BootedDebian())
		_, reboots := m.w.watch.turns(n)
		if i < m.shape.behind() {
			m.equal("restarts of "+n+":", 1, reboots)
		} else {
			m.equal("restarts of "+n+":", 0, reboots)
		}
		m.holds(n, `test -z "$(dpkg --audit)" && test ! -e /etc/pve/ha/groups.cfg`)
	}
	if m.shape.rules {
		m.holds("pve1", "grep -q ha-group-preferred /etc/pve/ha/rules.cfg && grep -q preferred /etc/pve/priv/pxrun-ha-groups.migrated.json")
	}
}

func (m *mix) holds(node, script string) {
	if out, code := m.w.on(node, script); code != 0 {
		m.fail("%s: %s: exit %d: %s", node, script, code, out)
	}
}

// changesNothing runs the upgrade again. Only the lease may be written.
func changesNothing(m *mix) {
	m.w.lab.ResetWrites()
	code, out := m.next.upgrade()
	m.keep("the second run", code, out)
	m.equal("the second run ends with", done, code)
	m.says("the second run", out, []string{"No changes"}, nil)
	for _, w := range m.w.lab.Writes() {
		if !strings.Contains(w.Path, "lease") {
			m.fail("the second run wrote %v", w)
		}
	}
}

// eights is a cluster of Proxmox VE 8 with a VM on each node. pve1 goes first, and also has a container and an HA guest in a group.
func eights(nodes int, change ...func(*shape)) shape {
	s := shape{nodes: nodes, pve: lastEight, arbiter: nodes == 2, rules: true, args: []string{"soak=1s", "pause=never", "containers=restart_container", `canary_nodes=["pve1"]`}}
	add := func(p placed) {
		p.Running, p.MemoryMiB, p.Disks = true, 512, []guest.Disk{{Storage: "san", SizeGiB: 4}}
		s.guests = append(s.guests, p)
	}
	for i, n := range s.names() {
		add(placed{node: n, Spec: guest.Spec{ID: 101 + i}})
	}
	add(placed{node: "pve1", Spec: guest.Spec{ID: 200}, ha: true})
	add(placed{node: "pve1", Spec: guest.Spec{ID: 201, Type: "lxc"}, mayStop: true})
	deciding()(&s)
	for _, f := range change {
		f(&s)
	}
	return s
}

// deciding answers the decisions that every cluster has, and more.
func deciding(names ...string) func(*shape) {
	return func(s *shape) {
		undecided(s)
		s.args = append(s.args, `decided={"`+strings.Join(append([]string{"console", "backups"}, names...), `"="yes","`)+`"="yes"}`)
	}
}

func undecided(s *shape) {
	s.args = slices.DeleteFunc(s.args, func(a string) bool { return strings.HasPrefix(a, "decided=") })
}

// filled adds n VMs of one size to each node.
func filled(n, mib int) func(*shape) {
	return func(s *shape) {
		for i := range n * s.nodes {
			s.guests = append(s.guests, placed{node: nodeName(1 + i%s.nodes), Spec: guest.Spec{ID: 300 + i, Running: true, MemoryMiB: mib, Disks: []guest.Disk{{Storage: "san", SizeGiB: 4}}}})
		}
	}
}

func onCeph(s *shape) {
	s.ceph = true
	for i := range s.guests {
		s.guests[i].Disks[0].Storage = "vm"
	}
}

var majorClusters = []majorCase{
	{name: "cluster of two with a QDevice", tier: quickTier, shape: eights(2), plans: []string{"into Proxmox VE 9", "replaces the HA groups"}, ends: changesNothing},
	{name: "cluster of three with Ceph", tier: scenarioTier, shape: eights(3, onCeph), plans: []string{"3 nodes in 3 batches"}, says: []string{"Ceph reports HEALTH_ERR"}, ends: changesNothing},
	{name: "cluster with Ceph and new keys", shape: eights(3, onCeph, with("rotate_ceph_keys=true")), ends: func(m *mix) {
		m.holds("pve1", "ceph health | grep -E 'HEALTH_(OK|WARN)'")
		changesNothing(m)
	}},
	{name: "cluster of five", tier: scenarioTier, shape: eights(5, with("bring_home=moved", "fallback_kernel=true")), ends: changesNothing},
	{name: "cluster of eight nearly full", tier: scenarioTier, shape: eights(8, filled(7, 3400)), ends: changesNothing},
	{name: "cluster of nine with memory for eight", shape: eights(9, filled(8, 3050))},
	{name: "cluster without HA and with a local disk", shape: eights(3, noHA, mayStop(102), with("policy=shutdown"), func(s *shape) {
		s.rules, s.guests[1].Disks[0].Storage = false, "local-lvm"
	}), ends: changesNothing},
	{name: "cluster too full", tier: scenarioTier, shape: eights(3, filled(3, 8000)), code: refused, says: []string{"no node can run the guest"}, early: true},
	{name: "cluster with open decisions", tier: quickTier, shape: eights(2, undecided), code: refused, says: []string{`"console"`, `"backups"`, "into Proxmox VE 9"}, early: true},
}
