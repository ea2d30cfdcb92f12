package login

import (
	"context"
	"fmt"
	"strings"

	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/modules/internal/flows"
)

// byFirewall returns what the last of some edits closes: pxrun's login, and whatever the nodes need of each other.
func (g *Guard) byFirewall(ctx context.Context, f *facts, edits []Edit) (losses []loss, err error) {
	apply := func(edits []Edit) func(flows.Files) {
		return func(files flows.Files) {
			for _, e := range edits {
				file := strings.Replace(e.Names[len(e.Names)-1], "/etc/pve/local/", "/etc/pve/nodes/"+f.node+"/", 1)
				if text, err := e.Change(files[file]); err == nil { // else that task fails
					files[file] = text
				}
			}
		}
	}
	closed, err := flows.ClosedByEdit(ctx, g.t, apply(edits[:len(edits)-1]), apply(edits[len(edits)-1:]))
	if err != nil {
		return nil, fmt.Errorf("cannot read the firewall: %w", err)
	}
	for _, c := range closed {
		l := loss{of: OfNodes, why: c.String(), effect: "the firewall would block traffic that the nodes need"}
		switch {
		case c.Verdict.OnNftables():
			l.of, l.why = unproved, "pxrun cannot evaluate the rules of the nftables back end on "+c.Flow.Node
			l.effect = "the firewall may block logins, or traffic that the nodes need"
		case c.Flow.Name == fw.ControllerSSH:
			l.of, l.effect = OfPxrun, ""
		}
		losses = append(losses, l)
	}
	return losses, nil
}
