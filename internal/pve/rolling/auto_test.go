package rolling

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// autoWorld has the policy auto for VMs and containers. Only pve1 is drained.
func autoWorld(nodes ...string) *world {
	w := newWorld(nodes...)
	w.s.Nodes = w.s.Nodes[:1]
	w.s.Policies = Policies{Default: Auto, Containers: Auto}
	return w
}

func withSnapshot(g *guest.Guest) { g.Volumes[0].Snapshot = "before" }

func withLocalCD(g *guest.Guest) {
	g.Volumes = append(g.Volumes, guest.Volume{Key: "ide2", File: "local-zfs:iso/debian.iso", Storage: "local-zfs", CDROM: true})
}

func onBridge(name string) func(*guest.Guest) {
	return func(g *guest.Guest) { g.Bridges = []string{name} }
}

func (w *world) takeOffline(node string) {
	for i, member := range w.s.Site.Members.Nodes {
		w.s.Site.Members.Nodes[i].Online = member.Online && member.Name != node
	}
	delete(w.s.Site.Nodes, node)
}

func (w *world) ageOtherNodes() {
	w.s.Site.Nodes["pve2"].QEMU = "9.2.0-1"
	w.s.Site.Nodes["pve3"].QEMU = "9.2.0-1"
}

func (w *world) fillOtherNodes() { w.guest(200, "pve2", 63*gib).guest(201, "pve3", 63*gib) }

func TestAutoTakesTheWayWithTheLeastDowntime(t *testing.T) {
	type traits = []func(*guest.Guest)
	underHA := func(w *world) { w.managed(100) }
	permanent := func(w *world) { w.s.Policies.Permanent = true }
	shortLimit := func(w *world) { w.s.Speeds.Limit = 10 * time.Minute } // 100 GiB take 16 minutes
	noSpace := func(w *world) {
		w.s.Space = map[string]map[string]int64{"pve2": {"local-zfs": gib}, "pve3": {"local-zfs": gib}}
	}
	failedCheck := func(w *world) { w.s.Preconditions = map[int]guest.Preconditions{100: {Refused: "timeout"}} }
	configure := func(bridge string) func(*world) {
		return func(w *world) {
			for _, n := range w.s.Site.Nodes {
				n.Configured = []string{"iface", bridge}
			}
		}
	}
	critical := func(w *world) { w.s.Policies.Tags = map[string]Policy{"critical": Migrate} }
	for name, c := range map[string]struct {
		guest   traits
		cluster func(*world)
		fate    Fate
		way     guest.Way
	}{
		"shared disks":                {fate: Moves, way: guest.Live},
		"local disks":                 {guest: traits{local}, fate: Moves, way: guest.Live},
		"local disks under HA":        {guest: traits{local}, cluster: underHA, fate: Moves, way: guest.Live},
		"a container":                 {guest: traits{container}, fate: Moves, way: guest.Restart},
		"a local container under HA":  {guest: traits{container, local}, cluster: underHA, fate: Moves, way: guest.Restart},
		"a container with a snapshot": {guest: traits{container, local, withSnapshot}, fate: Moves, way: guest.Restart},
		"a snapshot on shared disks":  {guest: traits{withSnapshot}, fate: Moves, way: guest.Live},
		"a lock":                      {guest: traits{local, func(g *guest.Guest) { g.Lock = "backup" }}, fate: Moves, way: guest.Live},
		"a node that does not return": {guest: traits{local}, cluster: permanent, fate: Moves, way: guest.Live},
		"no disks to copy in time":    {cluster: func(w *world) { w.s.Speeds.Limit = time.Second }, fate: Moves, way: guest.Live},
		"local disks, and a tag":      {guest: traits{local, tagged("critical")}, cluster: critical, fate: Moves, way: guest.Live},

		"a device":                  {guest: traits{device}, fate: StopsIt},
		"a container with a device": {guest: traits{container, device}, fate: StopsIt},
		"a snapshot on local disks": {guest: traits{local, withSnapshot}, fate: StopsIt},
		"a CD":                      {guest: traits{withLocalCD}, fate: StopsIt},
		"a bridge of its node":      {guest: traits{onBridge("vmbr9")}, cluster: configure("vmbr0"), fate: StopsIt},
		"a device, and no memory":   {guest: traits{device}, cluster: (*world).fillOtherNodes, fate: StopsIt},
		"a device, and no time":     {guest: traits{local, device}, cluster: shortLimit, fate: StopsIt},
		"a device, and a node off":  {guest: traits{device}, cluster: func(w *world) { w.takeOffline("pve2") }, fate: StopsIt},
		"older nodes in a rollback": {cluster: func(w *world) {
			w.ageOtherNodes()
			w.s.Rollback = true
		}, fate: StopsIt},

		"no memory":              {cluster: (*world).fillOtherNodes, fate: Blocked},
		"no disk space":          {guest: traits{local}, cluster: noSpace, fate: Blocked},
		"no time":                {guest: traits{local}, cluster: shortLimit, fate: Blocked},
		"older nodes":            {cluster: (*world).ageOtherNodes, fate: Blocked},
		"a bridge that is down":  {guest: traits{onBridge("vmbr9")}, cluster: configure("vmbr9"), fate: Blocked},
		"a failed check":         {cluster: failedCheck, fate: Blocked},
		"its replica's node off": {guest: traits{replicatedTo("pve2")}, cluster: func(w *world) { w.takeOffline("pve2") }, fate: Blocked},
		"the only node with its bridge is unread": {guest: traits{onBridge("vmbr9")}, cluster: func(w *world) {
			configure("vmbr0")(w)
			w.s.Site.Nodes["pve2"].Err = errors.New("timeout")
		}, fate: Blocked},
		"the only node with its bridge is full": {guest: traits{onBridge("vmbr9")}, cluster: func(w *world) {
			configure("vmbr0")(w)
			w.s.Site.Nodes["pve2"].Interfaces = []string{"vmbr9"}
			w.fillOtherNodes()
		}, fate: Blocked},
		"unread storages": {cluster: func(w *world) {
			w.s.Site.Storages = nil
			w.s.Site.Unread["storages"] = "timeout"
		}, fate: Blocked},
		"a device under HA":                       {guest: traits{device}, cluster: underHA, fate: Blocked},
		"a device on a node that does not return": {guest: traits{device}, cluster: permanent, fate: Blocked},
		"a CD, and a tag that forbids a stop":     {guest: traits{withLocalCD, tagged("critical")}, cluster: critical, fate: Blocked},
		"a container, and a tag":                  {guest: traits{container, local, tagged("critical")}, cluster: critical, fate: Blocked},
		"no time, and a tag": {guest: traits{local, tagged("critical")}, cluster: func(w *world) {
			critical(w)
			shortLimit(w)
		}, fate: Blocked},
		"local disks, and a tag without auto": {guest: traits{local, tagged("critical")}, cluster: func(w *world) {
			critical(w)
			w.s.Policies.Default = MigrateWithDisks
		}, fate: Blocked},
	} {
		t.Run(name, func(t *testing.T) {
			w := autoWorld("pve1", "pve2", "pve3").guest(100, "pve1", 4*gib, c.guest...)
			if c.cluster != nil {
				c.cluster(w)
			}
			got := Targets(w.s, "pve1", nil)[0]
			assert.Equal(t, c.fate, got.Fate, got.Why)
			assert.Equal(t, c.way, got.Way)
		})
	}
}

func TestAutoStopsTheGuestsOfASingleNodeExceptUnderHA(t *testing.T) {
	w := autoWorld("pve1").guest(100, "pve1", gib).guest(101, "pve1", gib, container).guest(102, "pve1", gib).managed(102)
	plans := Targets(w.s, "pve1", nil)
	assert.Equal(t, []Fate{StopsIt, StopsIt, Blocked}, lists.Map(plans, func(p Plan) Fate { return p.Fate }))
	assert.Equal(t, []int{102}, OfferedStops(BlocksOf(plans)))
}

func TestAutoBringsGuestsHomeAsTheyLeft(t *testing.T) {
	w := autoWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib, local).guest(101, "pve1", gib, container)
	w.s.Return = ReturnMoved
	step, _ := w.prove().Step("pve1")
	assert.Equal(t, []guest.Way{guest.Live, guest.Restart}, lists.Map(step.Home, func(p Plan) guest.Way { return p.Way }))
}

func TestAutoDoesNotStopItsOwnGuest(t *testing.T) {
	w := autoWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib, withLocalCD)
	w.s.Own = Own{Guest: 100}
	p := w.prove()
	require.Len(t, p.Blocks, 1)
	assert.Equal(t, OwnGate, p.Blocks[0].Gate)
}

func TestTheAdvisedTimeLimitLetsAutoCopyTheDisks(t *testing.T) {
	w := autoWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib, local)
	w.s.Speeds = Speeds{Limit: time.Hour, Each: 10 << 20}
	p := w.prove()
	require.Len(t, p.Blocks, 1)
	assert.Zero(t, p.Blocks[0].Override, "no stop is offered")
	limit, err := time.ParseDuration(p.Blocks[0].Advice.Settings()[0].Word)
	require.NoError(t, err)
	w.s.Speeds.Limit = limit
	assert.True(t, w.prove().Holds())
}

// autoOffers are the attributes that the first override of each refusal sets to auto, by the name of its problem.
func autoOffers(s Situation) map[string][]string {
	offers := map[string][]string{}
	for _, b := range ByGuest(OfferAuto(s, Prove(s).Blocks)) {
		for i, alternative := range permit.Alternatives(b.Override.Settings()) {
			if i == 0 && alternative[0].Word == string(Auto) {
				offers[b.Name()] = slices.Sorted(slices.Values(lists.Map(alternative, func(s permit.Setting) string { return s.Attribute })))
			}
		}
	}
	return offers
}

func TestAutoIsOfferedOnlyWhereItHelps(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3").
		guest(100, "pve1", gib, local).guest(101, "pve1", gib, container).guest(102, "pve1", gib, device).
		guest(103, "pve1", gib, device).managed(103).
		guest(104, "pve1", gib, device, tagged("critical")).
		guest(105, "pve1", gib, container, local).managed(105).
		guest(106, "pve1", gib, container, local) // its shutdown is shorter than its migration
	w.s.Policies.Tags, w.s.Stays = map[string]Policy{"critical": Migrate}, map[int]bool{}
	assert.Equal(t, map[string][]string{
		"guest:vm100": {"policy"}, "guest:ct101": {"containers"}, "guest:vm102": {"policy"}, "guest:ct105": {"containers"},
		"guest:ct106": {"containers"},
	}, autoOffers(w.s))

	w.s.Unstartable = map[int]module.Diagnosis{102: {Saw: "its ISO image is gone"}}
	assert.NotContains(t, autoOffers(w.s), "guest:vm102")

	alone := newWorld("pve1").guest(100, "pve1", gib).guest(101, "pve1", gib, container)
	assert.Equal(t, map[string][]string{"guest:vm100": {"containers", "policy"}}, autoOffers(alone.s))

	displacing := newWorld("pve1", "pve2", "pve3").guest(100, "pve1", 40*gib, local).guest(101, "pve1", 30*gib).guest(102, "pve3", 60*gib)
	displacing.s.Nodes = displacing.s.Nodes[:1]
	assert.Empty(t, autoOffers(displacing.s))
}

func TestAManualShutdownIsAdvisedOnceForAGuest(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib, local, withSnapshot, device)
	w.s.Policies.Permanent = true
	blocks := ByGuest(BlocksOf(Targets(w.s, "pve1", nil)))
	require.Len(t, blocks, 1)
	assert.Equal(t, 1, strings.Count(blocks[0].Fix, "manually"), blocks[0].Fix)
}
