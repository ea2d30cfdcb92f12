package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wallclock"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// Takeover is how long another CRM may need to become the master.
const Takeover = 3 * time.Minute

// highAvailability judges what the HA manager does.
func (r *Report) highAvailability(s *ha.State, members []pve.NodeState) {
	for _, name := range slices.Sorted(maps.Keys(s.Unread)) {
		r.add(pve.Finding{
			Severity: pve.Critical, Node: s.From, Check: "ha", Fault: pve.HAProblem(subjectUnread),
			Saw:  fmt.Sprintf("reading %s failed: %s", name, s.Unread[name]),
			Look: "ls -l /etc/pve/ha", Remedy: "systemctl status pve-cluster",
		})
	}
	if len(s.Resources) == 0 && s.Manager == nil {
		return
	}
	h := &HA{Resources: len(s.Resources), States: map[string]int{}}
	r.HA = h
	if s.Manager != nil {
		h.Master, h.Maintenance, h.Disarmed = s.Manager.Master, s.Manager.Maintenance, s.Manager.Disarmed
		if !s.Now.IsZero() && !s.Manager.Time.IsZero() {
			h.Age = max(s.Now.Sub(s.Manager.Time), 0)
		}
	}
	r.haDaemons(s, members)
	r.haServices(s, h)
	r.haLeftovers(s)
}

// haDaemons: where guests are under HA, the CRM's master and every LRM must have written lately.
func (r *Report) haDaemons(s *ha.State, members []pve.NodeState) {
	if len(s.Resources) == 0 || s.Now.IsZero() {
		return
	}
	// Now is the time of one node, so a later status only shows that the clocks differ.
	silence := func(written time.Time) string {
		return ha.Silence(written, wallclock.Later(s.Now, written), ha.WritesWithin)
	}
	if s.Manager == nil {
		r.add(pve.Finding{
			Severity: pve.Critical, Check: "ha", Fault: pve.HAProblem("master"), Saw: "guests are managed by HA, but no CRM has ever run",
			Look: "systemctl status pve-ha-crm", Remedy: "systemctl enable --now pve-ha-crm pve-ha-lrm (run this on each node)",
		})
	} else if why := silence(s.Manager.Time); why != "" {
		follows := pve.CauseOf(r.Lost, s.Manager.Master)
		if r.Stale != "" && !r.Quorate {
			follows = pve.CauseQuorum
		}
		r.add(pve.Finding{
			Severity: pve.Critical, Node: s.Manager.Master, Check: "ha", Follows: follows, Saw: "the HA master " + why,
			Look: "ha-manager status; systemctl status pve-ha-crm", Remedy: "if the HA master is down, another node takes over within two minutes",
			Fault: pve.HAProblem("master"), Passing: s.Now.Sub(s.Manager.Time) < Takeover,
		})
	}
	for _, m := range pve.WithQuorum(members) {
		if why := silence(s.LRMs[m.Hostname].Time); why != "" {
			r.add(pve.Finding{
				Severity: pve.Critical, Node: m.Host, Check: "ha", Saw: "the LRM " + why, Look: "systemctl status pve-ha-lrm",
				Remedy: "systemctl enable --now pve-ha-lrm; never stop watchdog-mux", Fault: pve.LRMProblem(m.Host),
			})
		}
	}
}

// haServices: states in which a guest is not where it should be, or cannot be helped.
func (r *Report) haServices(s *ha.State, h *HA) {
	if s.Manager == nil {
		return
	}
	remedies := map[string]string{
		"error":    "fix the cause; run ha-manager set <sid> --state disabled, wait until the guest has stopped, then set --state started",
		"fence":    "the node is being fenced: its guests start elsewhere in two or three minutes",
		"recovery": "no node can run these guests: check the HA rules and the remaining nodes",
		"freeze":   "HA manages these guests again when their node's HA services are running",
	}
	for _, sid := range slices.Sorted(maps.Keys(s.Manager.Services)) {
		v := s.Manager.Services[sid]
		h.States[v.State]++
		if remedies[v.State] == "" {
			continue
		}
		f := pve.Finding{
			Severity: pve.Critical, Check: "ha", Fault: pve.HAProblem(sid), Saw: fmt.Sprintf("in state %s: %s on %s", v.State, sid, v.Node),
			Look: "ha-manager status; journalctl -u pve-ha-crm", Remedy: remedies[v.State],
		}
		switch v.State {
		case "fence": // HA recovers it by itself; in another state it needs somebody
			f.Follows = pve.CauseOf(r.Lost, v.Node)
			f.Passing = true
		case "freeze", "recovery":
			f.Fault.Causes = r.Offline(v.Node)
		}
		r.add(f)
	}
}

// few lists the first things of many.
func few(items []string) string { return humanize.Few(items, 5) }

// haLeftovers: what somebody may have forgotten.
func (r *Report) haLeftovers(s *ha.State) {
	if s.Manager == nil {
		return
	}
	for _, node := range s.Manager.Maintenance {
		follows := "service " + node
		if slices.ContainsFunc(r.Lost, func(l pve.Lost) bool { return l.ReservedBy != "" && l.Names[0] == node }) {
			follows = pve.CauseOf(r.Lost, node)
		}
		fault := pve.MaintenanceProblem(r.host(node))
		fault.Causes = r.Offline(node)
		r.add(pve.Finding{
			Severity: pve.Warning, Node: node, Check: "maintenance", Follows: follows, Saw: node + " is in maintenance: no HA guest runs there", Look: "ha-manager status",
			Remedy: "ha-manager crm-command node-maintenance disable " + node + ", if no one is working on the node", Fault: fault,
		})
	}
	if s.Manager.Disarmed != "" {
		r.add(pve.Finding{
			Severity: pve.Warning, Check: "maintenance", Saw: "HA is disarmed (" + s.Manager.Disarmed + "): guests are not recovered after a failure",
			Look: "ha-manager status", Remedy: "ha-manager crm-command arm-ha, if no one is working on the network",
			Fault: pve.HAProblem("disarmed"),
		})
	}
}
