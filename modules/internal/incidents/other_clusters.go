package incidents

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// closeResolvedElsewhere closes the incidents that an earlier run has copied from other clusters, if they are over.
func (w *Watch) closeResolvedElsewhere(ctx context.Context, t module.Target) {
	for _, other := range t.Site().Clusters {
		if other.Name == t.Cluster().Name {
			continue
		}
		resolved := incident.Resolved(ctx, other.Nodes, t.Conn, pve.WantedCluster(other, t.Site()), w.record.Open)
		for _, i := range resolved {
			t.Warn("", "the incident "+i.Problem().Name()+" is closed, because the failed feature works again on cluster "+other.Name)
			w.outdated = true
		}
		w.record.Open = incident.Without(w.record.Open, resolved)
	}
}
