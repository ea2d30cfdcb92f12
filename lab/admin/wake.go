package admin

import (
	"context"
	"regexp"
	"sync"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

var wakeOption = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^wakeonlan:.*?((?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2})`)
})

// withWake adds the subcommand wakeonlan to pvenode. The lab's cards have no addresses of their own, so any wakes the node.
func withWake(node *cluster.Node, rest machine.Program) machine.Program {
	return func(ctx context.Context, p *machine.Proc) int {
		args := p.Args()
		if len(args) != 2 || args[0] != "wakeonlan" {
			return rest(ctx, p)
		}
		text, _ := p.View().ReadFile("/etc/pve/nodes/" + args[1] + "/config") // a node may have none
		found := wakeOption().FindStringSubmatch(string(text))
		if found == nil {
			return pvetool.Die(p, pvetool.ExitDie, "No wake on LAN MAC address defined for '%s'!", args[1])
		}
		if m := node.Machine().Network().Find(args[1]); m != nil {
			m.PowerOn()
		}
		p.Printf("Wake on LAN packet send for '%s'\n", found[1])
		return 0
	}
}
