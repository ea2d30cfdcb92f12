package health

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/power"
)

// stopped tells of a stop of the whole cluster that no start has followed.
func (r *Report) stopped(nodes []Node) {
	record := power.Record{}
	for _, n := range nodes {
		if text, err := n.text("h_stop"); err == nil {
			record.Add(text)
		}
	}
	if since := record.Since(); since != "" {
		r.add(pve.Finding{
			Severity: pve.Warning, Check: "service", Cause: "cluster_stop", Look: "cat " + power.File, Remedy: "pxrun apply cluster_start",
			Fault: checks.Problem{Check: "out_of_service"},
			Saw:   fmt.Sprintf("the cluster was stopped at %s and cluster_start has not finished; guests to start: %d", since, len(record.Pending(power.Ran))),
		})
	}
}
