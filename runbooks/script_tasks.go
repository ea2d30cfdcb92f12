package runbooks

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Guard adds the safeguards of an HCL task to a task that a Lua script has created: the site's gate blocks, and the
// refusal to work on another cluster than the run's. t.Hosts and t.Path must be set.
func (d *Document) Guard(t *engine.Task, cluster string) diag.List { return d.guard(t, cluster) }

// guard implements Document.Guard. It runs after the load, so it collects its diagnostics in a copy of the loader.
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
	bu.gated(t, position{})           // sets t.Gates if the task's module needs the site's gates
	for _, check := range bu.checks { // a builder defers some checks until all its tasks are built
		check()
	}
	return later.diags
}
