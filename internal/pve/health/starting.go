package health

import (
	"fmt"
	"strings"
	"time"
)

// firstReport is how long after the start of pmxcfs a node may be missing from /etc/pve/.rrd. That file lives in memory, a
// create or join restarts pmxcfs, and pvestatd reports every ten seconds once the node is quorate.
const firstReport = 45 * time.Second

// justStarted are the nodes whose statistics cannot be expected yet, by their names in the cluster.
func (s Snapshot) justStarted() map[string]bool {
	young := map[string]bool{}
	for _, n := range s.Nodes {
		var started int64
		_, value, _ := strings.Cut(string(n.answers.Text("h_started")), `"starttime":`)
		if _, err := fmt.Sscanf(value, "%d", &started); err == nil {
			young[n.Hostname] = n.Time.Sub(time.Unix(started, 0)).Abs() < firstReport
		}
	}
	return young
}

// awaited reports whether the first report of a node's storages is still to come.
func (r rrd) awaited(node string) bool {
	return len(r.storages[node]) == 0 && r.young[node]
}
