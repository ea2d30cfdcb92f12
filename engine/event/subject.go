package event

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// Subject returns the host that a temporary change concerns, which may differ from the host that runs the undo. Parts
// of a drain are reverted from another node, because the drained node may be down. Running pxrun release for that
// other node must not return the drained node to service.
func (p Pending) Subject() string {
	if p.Undo.Origin != nil {
		return p.Undo.Origin.Host
	}
	if node, rest, _ := strings.Cut(p.ID, "/"); rest == "maintenance" || rest == "noout" || strings.HasPrefix(rest, "drain/") {
		return node
	}
	return p.Undo.Host
}

// Left returns the undo as an entry of Summary.Left, the list of temporary changes that were left in place.
func (p Pending) Left() module.Undo {
	u := p.Undo
	u.About = p.Subject()
	return u
}
