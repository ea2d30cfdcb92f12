package night_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Owners switch guests off while an upgrade runs. None of that may need a person, and no such guest may start again.

// firstVisitor is the ID of the first guest that exists for one night.
const firstVisitor = 9000

// ownersAct is what happens to a visitor during the night.
type ownersAct string

const (
	offFromInside  ownersAct = "switched off from inside"
	offFromOutside ownersAct = "switched off from outside"
	stopModeBackup ownersAct = "shut down by a backup"
	shortLife      ownersAct = "started for one job"
)

type visitor struct {
	resident
	node        string
	act         ownersAct
	after, life time.Duration
	// offAfter counts the guest's boots until its owner switched it off; 0 while it should run.
	offAfter, firstBoots int
	exists               bool
}

// stay is one night of the visitors.
type stay struct {
	visitors []*visitor
	cancel   context.CancelFunc
	acting   sync.WaitGroup
}

// inviteVisitors creates the guests that have run for a while when the night begins.
func (y *year) inviteVisitors() *stay {
	v, r := &stay{}, y.owners
	for i, act := range []ownersAct{offFromInside, offFromOutside, stopModeBackup, shortLife} {
		if !y.auto || !y.busy && r.IntN(4) > 0 {
			continue
		}
		g := &visitor{act: act, node: y.workers[r.IntN(len(y.workers))], after: time.Duration(r.IntN(600)) * time.Second, life: time.Duration(30+r.IntN(300)) * time.Second}
		g.Spec = guest.Spec{ID: firstVisitor + i, Type: []string{"qemu", "lxc"}[r.IntN(2)], MemoryMiB: 512, Disks: []guest.Disk{{Storage: "thin", SizeGiB: 1}}}
		if act != shortLife {
			g.Running, g.exists = true, true
			require.NoError(y.t, y.lab.AddGuest(y.t.Context(), g.node, g.Spec))
			g.firstBoots = y.stateOf(g.ID).Boots
		}
		v.visitors = append(v.visitors, g)
	}
	return v
}

func (y *year) stateOf(id int) guest.State {
	return lists.First(y.lab.Guests().List(), func(s guest.State) bool { return s.ID == id })
}

func (y *year) beginVisit(v *stay) {
	ctx, cancel := context.WithCancel(y.t.Context())
	v.cancel = cancel
	for _, g := range v.visitors {
		v.acting.Go(func() {
			if waitFor(ctx, g.after) && (g.exists || y.startJob(g) && waitFor(ctx, g.life)) {
				y.actOn(ctx, g)
			}
		})
	}
}

// tries reports whether a command has succeeded. Its node may be rebooting.
func (y *year) tries(node string, words ...string) bool {
	var out testkit.Transcript
	m := y.lab.Machine(node)
	return m.Accepting() && m.Exec(y.t.Context(), machine.Proc{Argv: words, Dir: "/", Stdout: &out, Stderr: &out}) == 0
}

// startJob avoids a node that is out of service, as a CI system does.
func (y *year) startJob(g *visitor) bool {
	if !y.tries(g.node, "test", "!", "-e", "/var/lib/pxrun/rolling.json") {
		return false
	}
	g.exists = y.lab.AddGuest(y.t.Context(), g.node, g.Spec) == nil
	g.Running = g.exists && y.tries(g.node, g.tool(), "start", strconv.Itoa(g.ID))
	g.firstBoots = y.stateOf(g.ID).Boots
	return g.Running
}

// actOn waits until the guest runs and is not locked. TestScenarioBadUpdates has the acts that meet a migration.
func (y *year) actOn(ctx context.Context, g *visitor) {
	s, id := y.stateOf(g.ID), strconv.Itoa(g.ID)
	for ; len(s.Runs) == 0 || s.Lock != "" || !y.tries(s.Node, "test", "!", "-e", "/var/lib/pxrun/stopped-"+g.serviceID()); s = y.stateOf(g.ID) {
		if !waitFor(ctx, 10*time.Second) {
			return
		}
	}
	admin.Excuse(y.lab) // No plan can announce the owner's stop.
	switch g.act {
	case stopModeBackup:
		y.tries(s.Node, "vzdump", id, "--mode", "stop", "--storage", "local", "--prune-backups", "keep-last=1")
	case offFromOutside:
		if y.tries(s.Node, g.tool(), "shutdown", id) {
			g.offAfter = s.Boots
		}
	default:
		_, err := y.lab.AddFault(lab.Fault{Kind: "guest-poweroff", Target: s.Node, Value: id})
		assert.NoError(y.t, err)
		g.offAfter = s.Boots
	}
}

// endVisit judges the visitors, and removes them. The rule starts an established container once that ends from inside soon
// after pxrun has restarted it, because a dead init leaves the same traces.
func (y *year) endVisit(v *stay) {
	v.acting.Wait()
	for _, g := range lists.Filter(v.visitors, func(g *visitor) bool { return g.exists }) {
		<-time.After(10 * time.Second)
		s := y.stateOf(g.ID)
		switch mayBeDeadInit := g.Type == "lxc" && g.act == offFromInside && g.offAfter > g.firstBoots; {
		case g.offAfter == 0:
			assert.Equal(y.t, g.Running, len(s.Runs) == 1, "whether guest %d runs", g.ID)
		case mayBeDeadInit && s.Boots > g.offAfter:
			y.count("owners: a power-off is taken for a dead init", g.ID)
		default:
			assert.Equal(y.t, g.offAfter, s.Boots, "guest %d has started after it was %s", g.ID, g.act)
		}
		y.count("owners: guests to be "+string(g.act), g.tool(), g.ID, "after", g.after, "off:", g.offAfter > 0)
		y.shell(s.Node, fmt.Sprintf("%[1]s stop %[2]d; %[1]s destroy %[2]d", g.tool(), g.ID))
	}
}

func withoutVisitors(places map[int][]string) map[int][]string {
	maps.DeleteFunc(places, func(id int, _ []string) bool { return id >= firstVisitor })
	return places
}
