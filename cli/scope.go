package cli

import (
	"cmp"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
)

// commandScope is the site on which a command works. The commands that it suggests get the same site.
type commandScope struct {
	mu sync.Mutex
	// flags is empty until the site is known.
	flags string
	// cluster is empty unless all work is on one cluster.
	cluster        string
	clustersInSite int
}

func (s *commandScope) recordSite(flags, cluster string, clustersInSite int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flags != "" && s.cluster != cluster {
		cluster = ""
	}
	s.flags = flags
	s.cluster = cluster
	s.clustersInSite = clustersInSite
}

// commandFlags complete a suggested command. cluster may be empty.
func (a *app) commandFlags(cluster string) string {
	s := &a.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flags == "" {
		return a.stateFlag()
	}
	return s.flags + controller.ClusterFlag(cmp.Or(cluster, s.cluster), s.clustersInSite)
}

// lookFor is look for a report on one cluster.
func (a *app) lookFor(cluster string) report.Look {
	l := a.look()
	l.CommandFlags = func() string { return a.commandFlags(cluster) }
	return l
}
