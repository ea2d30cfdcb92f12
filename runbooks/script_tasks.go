package runbooks

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Guard gives a task that a script has made the safeguards of one in the files: the gate blocks, and the refusal to work
// on another cluster than the run's. The task has its hosts and its path.
func (d *Document) Guard(t *engine.Task, cluster string) diag.List { return d.guard(t, cluster) }

// guard is Document.Guard.
func (l *loader) guard(t *engine.Task, cluster string) diag.List {
	l.afterLoad.Lock()
	defer l.afterLoad.Unlock()
	later := *l
	later.diags = nil
	bu := &builder{
		l:         &later,
		name:      t.Path,
		cluster:   l.skeleton.clusterBy[cluster],
		content:   &hcl.BodyContent{},
		info:      &RunbookInfo{},
		namesakes: namesakes{},
	}
	bu.restrictToCluster(t, nil)
	bu.gated(t, position{})
	for _, check := range bu.checks {
		check()
	}
	return later.diags
}
