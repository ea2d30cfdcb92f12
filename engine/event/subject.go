package event

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// Subject is the host that a temporary change belongs to. Parts of a drain are reverted by commands on another node, since the
// drained one may be down. Releasing that other node must not return the drained one to service.
func (p Pending) Subject() string {
	if p.Undo.Origin != nil {
		return p.Undo.Origin.Host
	}
	if node, rest, _ := strings.Cut(p.ID, "/"); rest == "maintenance" || rest == "noout" || strings.HasPrefix(rest, "drain/") {
		return node
	}
	return p.Undo.Host
}

// Left is the entry of Summary.Left.
func (p Pending) Left() module.Undo {
	u := p.Undo
	u.About = p.Subject()
	return u
}
