package moves

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Stops lists the running guests that a change affects, for its Impact. It needs no quorum, which the change may restore.
func Stops(ctx context.Context, t module.Target, host string, affects func(*guest.Site, guest.Guest) bool) (stops []module.Stop, err error) {
	site, err := members.Read(ctx, t, host, guest.Read)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "storages"); why != "" {
		return nil, errors.New(why)
	}
	AskNodes(ctx, t, site, site.Names())
	for _, g := range site.Guests {
		if runs, _ := site.Runs(g); runs && affects(site, g) {
			stops = append(stops, module.Stop{Guest: g.String()})
		}
	}
	return stops, nil
}

// OnCeph reports whether a guest uses a volume in the cluster's own Ceph.
func OnCeph(site *guest.Site, g guest.Guest) bool {
	for _, v := range g.Volumes {
		s, _ := config.FindSection(site.Storages, v.Storage)
		if s.Type == "rbd" && s.Values["monhost"] == "" && !v.Unused {
			return true
		}
	}
	return false
}
