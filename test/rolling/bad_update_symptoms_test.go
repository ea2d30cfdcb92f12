package rolling_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
)

func playEachSymptom(t *testing.T) {
	for _, s := range append(symptoms, dyingInit) {
		t.Run(strings.TrimSpace(s.kind+" "+cmp.Or(s.phase, s.value)), func(t *testing.T) {
			t.Parallel()
			playNight(t, s.smallestCluster(), 1, func(n *night) { n.playSymptom(s) })
		})
	}
}

// smallestCluster has one guest, which moves to pve1 for the canary's soak.
func (s symptom) smallestCluster() shape {
	c := shape{nodes: 2, arbiter: true, pve: nine, out: 1}
	c.args = []string{"soak=15m", "containers=restart_container", "policy=migrate_with_disks", `canary_nodes=["pve1"]`}
	g := placed{node: "pve2", Spec: guest.Spec{ID: plainVM, Running: true, Agent: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}}
	switch {
	case strings.HasSuffix(s.phase, ":ct"):
		g.Type, g.Agent, g.mayStop = "lxc", false, true
	case s.fits == nil:
	case s.fits(shape{zfs: true}):
		c.zfs, g.Disks[0].Storage = true, "tank"
	default:
		c.nodes, c.current, c.arbiter, c.ceph = 3, 1, false, true
	}
	c.guests = []placed{g}
	return c
}

// playSymptom wants the symptom to occur, to stop the update, and to be notified in time.
func (n *night) playSymptom(s symptom) {
	ctx, morning := context.WithCancel(n.t.Context())
	defer morning()
	n.ctx, n.oracle, n.next, n.strict = ctx, newOracle(n), n.w.controller(), true
	pages := n.w.addPager()
	n.next.send = pages.send
	f := lab.Fault{Kind: s.kind, Value: s.value, Package: "qemu-server", Phase: cmp.Or(s.phase, "guest:arrived"), Every: s.persists()}
	if !f.Every || s.kind == dyingInit.kind {
		f.After = 20 * time.Second
	}
	n.fault(f)
	switch s.phase {
	case "replication:sync":
		n.w.must("pve2", fmt.Sprintf("pvesr create-local-job %d-0 pve1 --schedule '*/2'", plainVM))
	case "backup:run":
		n.backUpOnCanary()
	}
	n.oracle.watch(s)

	code, out := n.next.upgrade()
	n.keep("the run", code, out)
	down := n.oracle.down()
	morning()
	n.acts.Wait()
	n.requireNotified(pages)
	if code == done {
		n.fail("the run ends as done")
	}
	n.afterTheStop(out, down)
}

func (n *night) backUpOnCanary() {
	n.later(20*time.Second, func() {
		if n.w.runs("pve1", plainVM)() {
			n.command("pve1", fmt.Sprintf("vzdump %d", plainVM))
		}
		n.backUpOnCanary()
	})
}

func (n *night) requireNotified(pages *inbox) {
	o := n.oracle
	o.lookAtSymptom()
	o.mu.Lock()
	traces := slices.Clone(o.traces)
	o.mu.Unlock()
	if len(traces) == 0 {
		n.fail("the symptom did not occur")
		return
	}
	limit := 2 * time.Minute
	if o.symptom.kind == silentAgent {
		limit += 5 * time.Minute // it becomes an incident by lasting
	}
	text, at := pages.first()
	n.log("notified after %s: %.100q", (at - traces[0].visible).Round(time.Second), text)
	if text == "" || at > traces[0].visible+limit {
		n.fail("no notification within %s", limit)
	}
}
