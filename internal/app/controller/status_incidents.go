package controller

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/inventory"
)

// findResolvedIncidents names the incidents (failures after an upgrade) that are still recorded as open, but have
// passed since. The next upgrade will close them, so status need not report them as obstacles. record is the JSON in
// which the cluster stores its last update. Nodes are contacted only for incidents that a later success can close.
func (m *Monitor) findResolvedIncidents(ctx context.Context, site *inventory.Site, record []byte, connect engine.Connect) (names []string) {
	var update struct {
		Open []incident.Incident `json:"open"`
	}
	if json.Unmarshal(record, &update) != nil || len(update.Open) == 0 { // the upgrade reports a damaged record
		return nil
	}
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	open := update.Open
	for _, cluster := range site.Clusters { // the record may have copies of other clusters' incidents
		resolved := incident.Resolved(ctx, cluster.Nodes, connect, pve.WantedCluster(cluster, site), open)
		open = incident.Without(open, resolved)
	}
	for _, i := range update.Open {
		if !slices.ContainsFunc(open, func(o incident.Incident) bool { return o.Name == i.Name }) {
			names = append(names, i.Name)
		}
	}
	return names
}
