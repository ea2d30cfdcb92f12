package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

var errGateClosed = errors.New("the gate is closed")

// memberOn is a running container of the gate.
func memberOn(node string, id int) guest.Guest {
	return guest.Guest{ID: id, Kind: guest.CT, Node: node, Status: "running", Tags: []string{"db"}}
}

func untagged(g guest.Guest) guest.Guest {
	g.Tags = nil
	return g
}

func stoppedGuest(g guest.Guest) guest.Guest {
	g.Status = "stopped"
	return g
}

func underHA(g guest.Guest, requested, state string) guest.Guest {
	g.Managed = guest.Managed{State: requested, Known: true, Service: ha.Service{Node: g.Node, State: state}}
	return g
}

// worldOf is a cluster of three nodes.
func worldOf(guests ...guest.Guest) *world {
	site := &guest.Site{Guests: guests, Members: &pve.Members{}, Nodes: map[string]*guest.Node{}, HA: &ha.State{}}
	for _, name := range []string{"pve1", "pve2", "pve3"} {
		site.Members.Nodes = append(site.Members.Nodes, pve.Member{Name: name, Online: true})
		site.Nodes[name] = &guest.Node{Name: name, Running: map[int]guest.Kind{}}
	}
	for _, g := range guests {
		if g.Status == "running" {
			site.Nodes[g.Node].Running[g.ID] = g.Kind
		}
		if g.ByHA() {
			site.HA.Resources = append(site.HA.Resources, ha.Resource{SID: g.SID(), State: g.Managed.State})
		}
	}
	return &world{Site: site}
}

// stepsOf lists the IDs of changes on pve2.
func stepsOf(changes []module.Change) string {
	return strings.Join(lists.Map(changes, func(c module.Change) string { return strings.TrimPrefix(c.ID, "pve2/") }), " ")
}

func TestTheOrderOfADrainsChanges(t *testing.T) {
	first, second := memberOn("pve2", 101), memberOn("pve2", 102)
	firstByHA, secondByHA := underHA(first, "started", "started"), underHA(second, "started", "started")
	restart := rolling.Plan{Fate: rolling.Moves, Way: guest.Restart, To: "pve1"}
	live := rolling.Plan{Fate: rolling.Moves, Way: guest.Live, To: "pve1"}
	byHA := rolling.Plan{Fate: rolling.Moves, Way: guest.Restart, To: "pve1", ByHA: true}
	stop := rolling.Plan{Fate: rolling.StopsIt}
	deferred := rolling.Plan{Fate: rolling.StopsIt, Policy: rolling.Shutdown, Deferred: true}
	for name, c := range map[string]struct {
		guests  [2]guest.Guest
		plans   [2]rolling.Plan
		old     *ledger
		inTrial bool
		want    string
	}{
		"two restarts": {
			guests: [2]guest.Guest{first, second}, plans: [2]rolling.Plan{restart, restart},
			want: "ledger drain/ct:101 gates/ct:102 drain/ct:102",
		},
		"no peers": {
			guests: [2]guest.Guest{first, untagged(second)}, plans: [2]rolling.Plan{restart, restart},
			want: "ledger drain/ct:102 drain/ct:101",
		},
		"a second attempt": {
			guests: [2]guest.Guest{stoppedGuest(first), second}, plans: [2]rolling.Plan{restart, restart}, old: &ledger{},
			want: "ledger gates/ct:102 drain/ct:102",
		},
		"a shutdown comes last": {
			guests: [2]guest.Guest{first, second}, plans: [2]rolling.Plan{stop, restart},
			want: "ledger drain/ct:102 gates/ct:101 drain/ct:101",
		},
		"before the canary's test": {
			guests: [2]guest.Guest{first, second}, plans: [2]rolling.Plan{stop, live}, inTrial: true,
			want: "ledger drain/ct:102",
		},
		"a deferred stop": {
			guests: [2]guest.Guest{first, second}, plans: [2]rolling.Plan{deferred, live},
			want: "ledger drain/ct:102",
		},
		"one is taken from HA": {
			guests: [2]guest.Guest{firstByHA, secondByHA}, plans: [2]rolling.Plan{restart, byHA},
			want: "ledger drain/ct:101 gates/ct:102 maintenance",
		},
		"HA is suspended, except in the state error": {
			guests: [2]guest.Guest{firstByHA, underHA(second, "started", "error")}, plans: [2]rolling.Plan{stop, stop},
			want: "ledger ha/ct:101 maintenance drain/ct:102 drain/ct:101",
		},
	} {
		c.plans[0].ID, c.plans[1].ID = 101, 102
		e := emptying{node: "pve2", w: worldOf(c.guests[:]...), old: c.old, inTrial: c.inTrial}
		require.Equal(t, c.want, stepsOf(e.changes(&testkit.Target{SiteGates: dbGate(nil)}, c.plans[:])), name)
	}
}

func TestADrainRestartsPeersAloneAndStopsAtAClosedGate(t *testing.T) {
	e := emptying{node: "pve2", w: worldOf(memberOn("pve2", 101), memberOn("pve2", 102))}
	plans := []rolling.Plan{{ID: 101, Fate: rolling.Moves, Way: guest.Restart}, {ID: 102, Fate: rolling.Moves, Way: guest.Restart}}
	target := &testkit.Target{SiteGates: dbGate(nil)}
	changes := e.changes(target, plans)
	for _, c := range changes {
		require.Empty(t, c.Group, c.ID)
		require.Empty(t, c.Slots, c.ID)
	}
	check := changes[2]
	require.NoError(t, check.Apply(t.Context(), target))
	target.SiteGates = dbGate(errGateClosed)
	require.ErrorIs(t, check.Apply(t.Context(), target), errGateClosed)
}

func TestADrainWarnsOfPeersThatStopTogether(t *testing.T) {
	e := emptying{node: "pve2", w: worldOf(memberOn("pve2", 101))}
	target := &testkit.Target{}
	e.changes(target, []rolling.Plan{{ID: 101, Fate: rolling.StopsIt, Notes: []string{rolling.StopsWithPeer}}})
	require.Len(t, target.Warnings(), 1)
}

func TestADrainFollowsTheHAGuestsOfAnEarlierMaintenance(t *testing.T) {
	g := underHA(untagged(memberOn("pve2", 101)), "started", "started")
	suspended := g
	suspended.Managed.State = haIgnored
	for name, c := range map[string]struct {
		guest guest.Guest
		plan  rolling.Plan
		old   *ledger
	}{
		"HA migrates the guest":     {g, rolling.Plan{ID: 101, Fate: rolling.Moves, ByHA: true}, nil},
		"HA stops the guest":        {underHA(g, "stopped", "request_stop"), rolling.Plan{ID: 101}, nil},
		"HA is suspended":           {g, rolling.Plan{ID: 101, Fate: rolling.Stays}, nil},
		"HA still tracks the guest": {suspended, rolling.Plan{ID: 101, Fate: rolling.Stays}, &ledger{Ignored: map[string]string{"ct:101": "started"}}},
	} {
		e := emptying{node: "pve2", w: worldOf(c.guest), old: c.old}
		e.w.HA = &ha.State{Resources: []ha.Resource{{SID: "ct:101"}}, Manager: &ha.Manager{Maintenance: []string{"pve2"}}}
		require.Contains(t, stepsOf(e.changes(&testkit.Target{}, []rolling.Plan{c.plan})), "maintenance/follow", name)
	}
}

func TestWhenAMemberHasJoinedAPeer(t *testing.T) {
	g, beside := memberOn("pve1", 101), memberOn("pve1", 102)
	awaitedByHA := beside
	awaitedByHA.Managed.Service.MaintenanceNode = "pve2"
	atHome := memberOn("pve2", 103)
	for name, c := range map[string]struct {
		others, returning []guest.Guest
		record            []ledgerGuest
		want              bool
	}{
		"alone":                    {},
		"beside a peer":            {others: []guest.Guest{beside}, want: true},
		"beside another guest":     {others: []guest.Guest{untagged(beside)}},
		"beside a stopped peer":    {others: []guest.Guest{stoppedGuest(beside)}},
		"the peer returns":         {others: []guest.Guest{beside}, returning: []guest.Guest{beside}},
		"HA returns the peer":      {others: []guest.Guest{awaitedByHA}},
		"a peer runs on its node":  {others: []guest.Guest{beside, atHome}},
		"a peer starts there soon": {others: []guest.Guest{beside, stoppedGuest(atHome)}, record: []ledgerGuest{{SID: "ct:103", Fate: rolling.StopsIt}}},
	} {
		f := filling{node: "pve2", w: worldOf(append(c.others, g)...), l: ledger{Guests: c.record}, apart: rolling.Apart{"db"}}
		require.Equal(t, c.want, f.isCrowded(g, c.returning), name)
	}
}

func TestAMemberReturnsAloneAndStaysAtAClosedGate(t *testing.T) {
	vm := memberOn("pve1", 102)
	vm.Kind = guest.VM
	guests := []guest.Guest{memberOn("pve1", 101), vm, untagged(memberOn("pve1", 103))}
	f := filling{node: "pve2", w: worldOf(guests...), apart: rolling.Apart{"db"}}
	changes := f.planReturns(guests)
	require.Equal(t, "home/vm:102 home/ct:103 gates/ct:101 home/ct:101", stepsOf(changes))
	require.Empty(t, changes[3].Group)

	target := &testkit.Target{SiteGates: dbGate(errGateClosed)}
	for _, c := range changes[2:] {
		require.NoError(t, c.Apply(t.Context(), target))
	}
	require.Len(t, target.Warnings(), 1)
}

// dbGate is a gate on pve2 for the guests with the tag db.
func dbGate(answer error) []module.Gate {
	return []module.Gate{{Name: "db", Host: "pve2", Tag: "db", Ask: func(context.Context) error { return answer }}}
}
