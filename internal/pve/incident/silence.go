package incident

import "slices"

// Silent reports whether a node was asked and did not answer.
func (r Reading) Silent(host string) bool {
	return slices.ContainsFunc(r.nodes, func(n node) bool { return n.host == host && n.silent != "" })
}

// Routine reports whether an incident that may pass is so common that it is notified only once it has lasted:
// a guest's reboot silences its agent, and a node's reboot disturbs replication.
func (i Incident) Routine() bool {
	return i.MayBeTemporary() && (i.Kind == Agent || i.Kind == Replication)
}
