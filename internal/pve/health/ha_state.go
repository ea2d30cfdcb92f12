package health

import "github.com/pxrun/pxrun/internal/pve/ha"

// HAState is the state that Judge reports on. It is empty if no node has given it.
func (s Snapshot) HAState() *ha.State {
	if s.shared < 0 || len(s.Nodes) == 0 {
		return &ha.State{}
	}
	source := s.Nodes[s.shared]
	return ha.Of(source.Host, source.answers)
}
