package ha

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestADrillNeedsGuestsThatHACanRecover(t *testing.T) {
	const sid = "vm:100"
	nodes := []string{"pve1", "pve2", "pve3"}
	conf := &pve.CorosyncConf{}
	for _, name := range nodes {
		conf.Nodes = append(conf.Nodes, pve.ConfNode{Name: name, Votes: 1})
	}
	ballot := pve.BallotOf(conf, func(string) bool { return true }, true)
	pinned := ha.Rule{Type: ha.NodeAffinity, Strict: true, Resources: []string{sid}, Nodes: ha.Nodes{"pve2": 0}}
	for want, change := range map[string]func(*ha.State){
		"": func(*ha.State) {},
		"without HA are or may be": func(s *ha.State) {
			s.Resources = append(s.Resources, ha.Resource{SID: "vm:101", State: "ignored"})
			s.Guests = []ha.Guest{{SID: "vm:101", Node: "pve2", Running: "running"}}
		},
		"in maintenance: pve1":      func(s *ha.State) { s.Manager.Maintenance = []string{"pve1"} },
		"disarmed: freeze":          func(s *ha.State) { s.Manager.Disarmed = "freeze" },
		"is in state migrate":       func(s *ha.State) { s.Manager.Services[sid] = ha.Service{Node: "pve2", State: "migrate"} },
		"has not reported a status": func(s *ha.State) { s.LRMs = nil },
		"could not restart vm:100":  func(s *ha.State) { s.Rules = []ha.Rule{pinned} },
	} {
		w := &world{nodes: nodes, State: &ha.State{
			Resources: []ha.Resource{{SID: sid, State: "started"}},
			Manager:   &ha.Manager{Services: map[string]ha.Service{sid: {Node: "pve2", State: "started"}}},
			LRMs:      map[string]ha.LRM{"pve2": {State: "active", Started: map[string]bool{sid: true}}},
		}}
		change(w.State)
		running := guest.Guest{ID: 100, Kind: guest.VM, Node: "pve2", Status: "running", Managed: guest.Managed{State: "started"}}
		c := failure.Cluster{Ballot: ballot, Site: &guest.Site{HA: w.State, Guests: []guest.Guest{running}}}
		outcome := c.Without(failure.Loss{Nodes: []string{"pve2"}})
		testkit.Refused(t, w.drillGates("pve2", failoverDrillArgs{}, ballot, outcome), want)
	}
}
