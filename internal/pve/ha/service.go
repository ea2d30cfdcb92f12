package ha

import "fmt"

// Troubled reports whether the service has failed, is being recovered, or is in a state that pxrun does not know (pve-ha-manager 5.2.0,
// Manager.pm, $valid_service_states).
func (v Service) Troubled() bool {
	switch v.State {
	case "started", "stopped", "request_start", "request_start_balance", "request_stop", "migrate", "relocate", "freeze":
		return false
	}
	return true
}

// Unconfirmed says why a service in state started may not be running, or returns "".
//
// That state is only the manager's order, and its flag "running" outlives a power cut: the node's LRM then waits up to two minutes for its old
// lock before it starts anything. A busy LRM does not list every service in every round (LRM.pm, resource_command_finished), so pvestatd's
// report counts too while the LRM is working.
func (s *State) Unconfirmed(sid string) string {
	v, _ := s.Service(sid)
	lrm, known := s.LRMs[v.Node]
	switch {
	case v.State != "started":
		return ""
	case !known:
		return fmt.Sprintf("%s is waiting for the HA agent of %s, which has not reported a status", sid, v.Node)
	case lrm.State != "active" && lrm.State != "maintenance":
		return fmt.Sprintf("%s is waiting for the HA agent of %s, which is in state %s", sid, v.Node, lrm.State)
	case lrm.Started[sid]:
		return ""
	}
	if g, _ := s.Guest(sid); g.Running == "" || g.Running == "stopped" {
		return fmt.Sprintf("the HA agent of %s has not started %s yet", v.Node, sid)
	}
	return ""
}
