package gates

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// Locate asks nodes where their servers are. It fails only if none gives a whole answer.
func Locate(ctx context.Context, t module.Target, nodes []string) ([]infra.Location, error) {
	found := make([][]infra.Location, len(nodes))
	errs := wait.All(nodes, 64, func(node string) error {
		conn, err := t.Conn(ctx, node)
		if err != nil {
			return err
		}
		r, err := conn.Run(ctx, infra.Probe)
		if err == nil {
			found[slices.Index(nodes, node)], err = infra.Parse(r)
		}
		return err
	})
	if slices.Contains(errs, nil) {
		errs = nil
	}
	return slices.Concat(found...), errors.Join(errs...)
}

// ServerRoles are the roles of the guests at some locations, and those that the target's cluster declares.
func ServerRoles(t module.Target, site *guest.Site, locations []infra.Location) infra.Roles {
	byName := slices.ContainsFunc(t.Cluster().Nodes, func(node string) bool {
		h, _ := t.Site().Host(node)
		_, err := netip.ParseAddr(h.Address)
		return err != nil
	})
	roles := infra.Find(site, locations, byName)
	for id, declared := range t.Cluster().Infrastructure {
		for _, role := range declared {
			roles.Add(id, infra.Role(role))
		}
	}
	return roles
}

// HarmVerdict is the closed gate of a harm.
func HarmVerdict(h infra.Harm) Verdict {
	v := lasting(closed(infra.Check, h.Saw, h.Want, h.Look, h.Fix).about(h.Problem))
	v.firm = true
	return v
}
