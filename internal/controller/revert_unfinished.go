package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/sourcegraph/conc/iter"
)

// refuseUnfinished keeps half upgraded nodes out of service, unless they are allowed. A node that does not answer is no obstacle: the
// cluster sends no guests to one that is off.
func (s *session) refuseUnfinished(ctx context.Context, chosen []event.Pending, allowed []string) error {
	nodes := slices.DeleteFunc(nodesOf(s.doc.Site), func(node string) bool {
		return slices.Contains(allowed, node) || !slices.ContainsFunc(chosen, func(p event.Pending) bool { return p.Subject() == node })
	})
	refusals := module.Refusals(iter.Map(nodes, func(node *string) *module.Refusal {
		conn, err := s.net.Conn(ctx, *node)
		if err != nil {
			return nil //nolint:nilerr // a node that does not answer is not refused
		}
		u, err := upgrade.Unfinished(ctx, conn)
		saw := u.String()
		if err != nil {
			saw = "its packages cannot be read: " + err.Error()
		}
		if saw == "" {
			return nil
		}
		return &module.Refusal{
			Host: *node, Gate: "return " + *node + " to service", Saw: saw, Want: "no unfinished installation", Look: major.UnfinishedLook,
			Fix: u.Remedy(), Override: "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), *node), ","),
		}
	}))
	if refusals = slices.DeleteFunc(refusals, func(r *module.Refusal) bool { return r == nil }); len(refusals) > 0 {
		return Fail(engine.ExitRefused, refusals)
	}
	return nil
}
