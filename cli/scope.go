package cli

import (
	"cmp"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// commandScope is the site on which a command works. The commands that it suggests get the same site.
type commandScope struct {
	mu sync.Mutex
	// flags is empty until the site is known.
	flags string
	// cluster is empty unless all work is on one cluster.
	cluster        string
	clustersInSite int
	// ownFiles and allFiles are the -i flags of the command and of the whole site. Both are empty unless the command omits files.
	ownFiles, allFiles string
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

func (s *commandScope) recordWholeSite(ownFiles, allFiles string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ownFiles = ownFiles
	s.allFiles = allFiles
}

// nameWholeSite changes only the commands of built-in runbooks. A resume, or the site's own runbook, keeps the files that the user chose.
func (s *commandScope) nameWholeSite(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return suggest.ReplaceSite(text, stock.Names(), s.ownFiles, s.allFiles)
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
