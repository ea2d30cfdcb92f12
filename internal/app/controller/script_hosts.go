package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua runbook chooses its hosts while it runs, so the loader cannot check its tasks. This file does that at run time:
// it adds the site's gates to each task, and warns if the task uses a node of another cluster.

// targetsHost reports whether the runbook lists a host. Without a list, all hosts count except nodes of other
// clusters.
func (s *scriptRun) targetsHost(host string) bool {
	if s.current.Hosts != nil {
		return slices.Contains(s.current.Hosts, host)
	}
	return s.otherClusterOf(host) == ""
}

// otherClusterOf is the cluster of a host, unless that is the run's or the run has none.
func (s *session) otherClusterOf(host string) string {
	h, _ := s.doc.Site.Host(host)
	if s.book.Cluster == nil || h.Cluster == s.book.Cluster.Name {
		return ""
	}
	return h.Cluster
}

// addSafeguards gives a script's task the safeguards that the same task would have in HCL.
func (s *scriptRun) addSafeguards(t *engine.Task) error {
	if s.book.Cluster == nil {
		return nil
	}
	if problems := s.doc.Guard(t, s.book.Cluster.Name); problems.HasErrors() {
		return detailsOf(problems)
	}
	hosts, _, _ := t.Hosts(engine.Scope{}) // a script gives them as values
	for _, host := range hosts {
		if other := s.otherClusterOf(host); other != "" && !s.dryRun {
			text := fmt.Sprintf("the script uses this node of the cluster %q, but the run is for the cluster %q", other, s.book.Cluster.Name)
			s.warnOncePerHost(host, text)
		}
	}
	return nil
}

// warnOncePerHost emits a warning, unless the host has had one in this pass.
func (s *scriptRun) warnOncePerHost(host, text string) {
	var warned bool
	s.updateNotes(func(n *scriptNotes) {
		warned = slices.Contains(n.warnedHosts, host)
		n.warnedHosts = lists.AppendNew(n.warnedHosts, host)
	})
	if !warned {
		_ = s.bus.Emit(context.Background(), "", host, event.Warning{Text: text})
	}
}
