package rolling

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Failover applies the placement of a drain to the HA resources of failed nodes. The HA manager chooses alike in both cases.
type Failover struct{ before *sim }

// NewFailover prepares the predictions for a site.
func NewFailover(site *guest.Site) Failover {
	return Failover{newSim(&Situation{Site: site, Scheduler: site.Scheduler})}
}

// Recovery is where the HA manager recovers a resource.
type Recovery struct {
	// Target is the choice under the present load. If it is empty, Why has the reason.
	Target, Why string
	// Choices are all nodes that the rules allow, since the load may change before the failure.
	Choices []string
	// Unknown says that pxrun cannot interpret a rule of the resource.
	Unknown bool
}

// Recover places resources, in the order of their service IDs in sids, on the nodes that are online for the HA manager.
func (f Failover) Recover(sids, online []string) map[string]Recovery {
	m := *f.before
	m.places = slices.Clone(m.places)
	m.guests = slices.Clone(m.guests)
	for at := range m.places {
		m.places[at].haOnline = slices.Contains(online, m.places[at].name)
	}
	choices := map[string][]string{}
	for _, sid := range sids { // before any of them has a new node that narrows the choice for the others
		choices[sid] = m.applyHARules(sid).Nodes
	}
	all := map[string]Recovery{}
	for _, sid := range sids {
		i := m.ha.index[sid]
		at, why := m.ha.choose(&m, i, -1)
		if at < 0 {
			all[sid] = Recovery{Why: why, Unknown: m.ha.unknown[sid] != ""}
			continue
		}
		r := &m.guests[i]
		r.at = at
		r.Managed.Service.State = "started" // a stopped resource too counts on its new node, until that node confirms the stop
		m.account(r, at, 1)
		all[sid] = Recovery{Target: m.places[at].name, Choices: choices[sid]}
	}
	return all
}
