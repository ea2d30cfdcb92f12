package runbooks

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Guard adds the safeguards of an HCL task to a task that a Lua script has created: the site's gate blocks, and the
// refusal to work on another cluster than the run's. t.Hosts and t.Path must be set.
func (d *Document) Guard(t *engine.Task, cluster string) diag.List {
	return d.buildLater(t.Path, cluster, func(bu *builder) {
		bu.restrictToCluster(t, nil)
		bu.gated(t, position{}) // sets t.Gates if the task's module needs the site's gates
	})
}

// BuildGates implements engine.Config.BuildGates.
func (d *Document) BuildGates(path, cluster string) (gates []*engine.Task, _ error) {
	if problems := d.buildLater(path, cluster, func(bu *builder) { gates = bu.gateTasks(path, bu.cluster) }); problems.HasErrors() {
		return nil, problems
	}
	return gates, nil
}

// buildLater builds parts of the task of a path. It runs after the load, so it collects its diagnostics in a copy of the loader.
func (l *loader) buildLater(path, cluster string, build func(*builder)) diag.List {
	l.afterLoad.Lock()
	defer l.afterLoad.Unlock()
	later := *l
	later.diags = nil
	bu := &builder{
		l:         &later,
		name:      path,
		cluster:   l.skeleton.clusterBy[cluster],
		content:   &hcl.BodyContent{},
		info:      &RunbookInfo{},
		namesakes: namesakes{},
	}
	build(bu)
	for _, check := range bu.checks { // a builder defers some checks until all its tasks are built
		check()
	}
	return later.diags
}
