package moves

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// RecordFailedStart reports a guest that should run on a node and does not, so that it is notified before the run ends.
func RecordFailedStart(t module.Target, node string, g guest.Guest, cause error) {
	t.Record(node, module.Downtime{Guest: g.String(), How: "stopped", Least: true, Error: FirstLine(cause)})
}

// RecordRecovery ends the outage that RecordFailedStart has reported. Reports take its length from the two records.
func RecordRecovery(t module.Target, node string, g guest.Guest) {
	t.Record(node, module.Downtime{Guest: g.String(), How: "stopped"})
}
