package rolling

import (
	"fmt"
	"strings"
)

// stoppedWithOnboot are the stopped guests with onboot on a node that may restart. The drain keeps them stopped.
func (m *sim) stoppedWithOnboot(at int) (names []string) {
	p := &m.places[at]
	if p.node == nil || p.node.Work.Reboot == No {
		return nil
	}
	for _, i := range p.here {
		if r := &m.guests[i]; !r.takes() && r.Autostarts() {
			names = append(names, r.String())
		}
	}
	return names
}

func (m *sim) autostartWarnings(p *Proof) (out []string) {
	for _, round := range p.Rounds {
		for _, node := range round.Nodes {
			if names := m.stoppedWithOnboot(m.at[node]); len(names) > 0 {
				out = append(out, fmt.Sprintf("stopped guests stay stopped: onboot is off until %s returns to service (%s)", node, strings.Join(names, ", ")))
			}
		}
	}
	return out
}
