package rolling

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// autostarted are the stopped guests that Proxmox VE starts if the run restarts a node, and their memory.
func (m *sim) autostarted(at int) (names []string, memory int64) {
	p := &m.places[at]
	if p.node == nil || p.node.Work.Reboot == No || m.single() || m.s.Ballot.Pair() { // there drain keeps them stopped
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
			if names, memory := m.autostarted(m.at[node]); len(names) > 0 {
				out = append(out, fmt.Sprintf("a restart of %s starts stopped guests that have onboot set: %s. Their %s of memory is counted; turn onboot off to keep them stopped",
					node, strings.Join(names, ", "), guest.FormatBytes(memory)))
			}
		}
	}
	return out
}
