package firewall

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/lab/machine"
)

// conntrack is "conntrack -D -p udp --dport PORT" (1.4.8), without the list of entries. The rules then decide again.
func (d *daemon) conntrack(_ context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) != 5 || !slices.Equal(args[:4], []string{"-D", "-p", "udp", "--dport"}) {
		return p.Fail(2, "only -D -p udp --dport PORT is simulated")
	}
	d.mu.Lock()
	left := slices.DeleteFunc(slices.Clone(d.tracked), func(l link) bool { return strconv.Itoa(l.port) == args[4] })
	deleted := len(d.tracked) - len(left)
	d.tracked = left
	d.m.SetFilter(d.filter(d.active, left))
	d.mu.Unlock()
	fmt.Fprintf(p.Stderr, "conntrack v1.4.8 (conntrack-tools): %d flow entries have been deleted.\n", deleted)
	if deleted == 0 {
		return 1
	}
	d.node.World().NetworkChanged()
	return 0
}
