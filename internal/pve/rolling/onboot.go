package rolling

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// autostarted are the stopped guests that Proxmox VE starts if the run restarts a node, and their memory.
func (m *sim) autostarted(at int) (names []string, memory int64) {
	if m.keepsStopped() {
		return nil, 0
	}
	return m.stoppedWithOnboot(at)
}

// keepsStopped reports whether drain turns onboot off for stopped guests.
func (m *sim) keepsStopped() bool { return m.single() || m.s.Ballot.Pair() }

// stoppedWithOnboot are the stopped guests with onboot on a node that may restart, and their memory.
func (m *sim) stoppedWithOnboot(at int) (names []string, memory int64) {
	p := &m.places[at]
	if p.node == nil || p.node.Work.Reboot == No {
		return nil, 0
	}
	for _, i := range p.here {
		if r := &m.guests[i]; !r.takes() && r.Autostarts() {
			names, memory = append(names, r.String()), memory+r.Memory
		}
	}
	return names, memory
}

func (m *sim) autostartWarnings(p *Proof) (out []string) {
	for _, round := range p.Rounds {
		for _, node := range round.Nodes {
			if names, _ := m.stoppedWithOnboot(m.at[node]); len(names) > 0 && m.keepsStopped() {
				out = append(out, fmt.Sprintf("stopped guests stay stopped: onboot is off until %s returns to service (%s)", node, strings.Join(names, ", ")))
			}
			if names, memory := m.autostarted(m.at[node]); len(names) > 0 {
				out = append(out, fmt.Sprintf("a reboot of %s starts stopped guests that have onboot set: %s. "+
					"The plan includes their %s of memory. Turn onboot off to keep them stopped",
					node, strings.Join(names, ", "), guest.FormatBytes(memory)))
			}
		}
	}
	return out
}
