package records

import (
	"github.com/pxrun/pxrun/inventory"
)

// copies is how many hosts of a cluster keep a record; minCopies, how many must be left before the hosts at work are spared.
const copies, minCopies = 3, 2

// place chooses the hosts that keep a record among candidates. Hosts at work may go down at any moment, so they only fill up.
func place(candidates []string, atWork, failed func(string) bool) []string {
	var busy []string
	idle := make([]string, 0, copies)
	for _, host := range candidates {
		switch {
		case len(idle) == copies:
			return idle
		case failed(host):
		case atWork(host):
			busy = append(busy, host)
		default:
			idle = append(idle, host)
		}
	}
	if len(idle) >= minCopies {
		return idle
	}
	return append(idle, busy[:min(len(busy), copies-len(idle))]...)
}

// conclusive reports whether enough hosts of a cluster have answered that one of them has the newest copy of any record.
func conclusive(answered, silent int) bool { return silent < copies && answered >= silent }

// Hosts lists where the records of a cluster's runs may be; for "", those of all runs of the site.
func Hosts(site *inventory.Site, cluster string) []string {
	var names []string
	for _, h := range site.Hosts {
		if cluster == "" && h.Guest == nil || h.Cluster == cluster {
			names = append(names, h.Name)
		}
	}
	return names
}

func clusterOf(site *inventory.Site, host string) string {
	h, _ := site.Host(host)
	return h.Cluster
}
