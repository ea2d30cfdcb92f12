package runbooks

import (
	"net/netip"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
)

var bmcSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "address", Required: true}, {Name: "user", Required: true}, {Name: "password", Required: true},
	{Name: "interface"}, {Name: "via"}, {Name: "power_cycle"},
}}

// loadBMCs reads the nodes' bmc blocks. It runs last, so that a secret which only these blocks use may be missing. A
// plan that needs such a secret warns.
func (l *loader) loadBMCs() {
	l.optional = true
	for _, h := range l.skeleton.hosts {
		if h.host.Node != nil {
			h.host.Node.BMC = l.evalBMC(h)
		}
	}
	l.optional = false
}

func (l *loader) evalBMC(h *hostDecl) *inventory.BMC {
	blocks := h.content.Blocks.OfType("bmc")
	if len(blocks) == 0 {
		return nil
	}
	if len(blocks) > 1 {
		l.report(diag.Error("Duplicate block", "A node can have only one bmc block.", blocks[1].DefRange))
	}
	content, diags := contentOf(blocks[0], bmcSchema)
	l.report(diags)
	a := l.attributes(content, scope{})
	bmc := &inventory.BMC{Interface: "lanplus"}
	var address string
	if at, ok := a.text("address", &address); ok {
		bmc.Address, _ = netip.ParseAddr(address)
		if !bmc.Address.Is4() {
			l.report(diag.Error("Invalid address", "The BMC address must be an IPv4 address, because a node can verify only the IPv4 address of its BMC.", at))
		}
	}
	if at, ok := a.text("user", &bmc.User); ok && (bmc.User == "" || strings.HasPrefix(bmc.User, "-")) {
		l.report(diag.Error("Invalid user", "The BMC user must not be empty or begin with a dash.", at))
	}
	if at, ok := a.text("interface", &bmc.Interface); ok && bmc.Interface != "lanplus" && bmc.Interface != "lan" {
		l.report(diag.Error("Invalid interface", `interface must be "lanplus" or "lan".`, at))
	}
	if at, ok := a.text("via", &bmc.Via); ok && (bmc.Via == h.name || l.skeleton.hostBy[bmc.Via] == nil) {
		l.report(diag.Error("Invalid host", "The argument \"via\" must be the name of another host of the site.", at))
	}
	a.flag("power_cycle", &bmc.PowerCycle)
	a.secretText("password", &bmc.Password)
	return bmc
}
