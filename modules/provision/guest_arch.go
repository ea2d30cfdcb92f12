package provision

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
)

// architecture is what a new guest needs of its node's processors. The zero value fits any node.
type architecture struct {
	name string
	// of is what has that architecture, for a refusal.
	of string
}

// architecturesOf lists those of the nodes that answer. A plan has read all nodes already.
func (p *planning) architecturesOf(nodes ...string) (all []string) {
	known := p.capacityOf(nodes).nodes
	for _, name := range nodes {
		if n := known[name]; n != nil && n.Arch != "" {
			all = append(all, n.Arch)
		}
	}
	return all
}

// candidates are the nodes that may get the new guest, before its needs are known.
func (p *planning) candidates() []string {
	if slices.Contains(p.nodes, string(p.Node)) {
		return []string{string(p.Node)}
	}
	if was := p.approved(); was != nil && slices.Contains(p.nodes, was.Host) {
		return []string{was.Host}
	}
	return lists.Filter(p.nodes, p.t.Selected)
}

// newArchitecture chooses the architecture of the node for a guest that is no clone. A VM's defaults depend on it.
func (p *planning) newArchitecture() architecture {
	offered := p.architecturesOf(p.candidates()...)
	image := cmp.Or(p.image, p.want.FirstImage())
	declared := p.want.Arch() // a node of any architecture can emulate it
	switch {
	case !slices.Contains(offered, guest.ARM):
		return architecture{}
	case declared == "" && guestconf.ImageArch(image) != "":
		return architecture{guestconf.ImageArch(image), "the image " + image}
	case p.kind == guest.CT:
		return architecture{}
	case declared != guest.ARM && slices.Contains(offered, guest.X86):
		return architecture{guest.X86, "its default hardware"}
	}
	return architecture{guest.ARM, "its default hardware"}
}

// cloneArchitecture is that of the source's node, unless the source is a VM that names its own.
func (p *planning) cloneArchitecture(src blueprint) architecture {
	if p.kind == guest.VM && src.config.Current["arch"] != "" {
		return architecture{}
	}
	return architecture{cmp.Or(p.architecturesOf(src.Node)...), "its source " + src.String()}
}

// restoredArchitecture is that of the system in a backup, unless it is a VM that names its own.
func (p *planning) restoredArchitecture(r *restoration) architecture {
	emulated := p.kind == guest.VM && r.after.Next["arch"] != ""
	if emulated || !slices.Contains(p.architecturesOf(p.candidates()...), guest.ARM) {
		return architecture{}
	}
	return architecture{guestconf.NativeArch(r.Config), "the backup " + r.backup.Volume}
}

func (p *planning) lacksArchitecture(node *guest.Node, need architecture) lack {
	if need.name == "" || node.Arch == "" || node.Arch == need.name || slices.Contains(p.Allow, cannotStart) {
		return lack{}
	}
	return lack{Diagnosis: module.Diagnosis{
		Saw:      fmt.Sprintf("the node's architecture is %s, and %s is for %s", node.Arch, need.of, need.name),
		Look:     "uname -m",
		Fix:      "use an image, a template or a backup for " + node.Arch + ", or choose another node",
		Override: permit.List("allow", cannotStart),
	}}
}
