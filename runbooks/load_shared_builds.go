package runbooks

import (
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty/function"
)

// A command for 30 clusters loads the site 30 times (see Shared), but most runbooks come out the same every time. This file
// caches their builds. sharedSite.base is a loader that has read the site and built no runbook. Each runbook is built on a
// copy of that loader, and the copy is then merged into each load that needs the runbook.
//
// A load must end up exactly as if it had built the runbook itself. So it also takes over the build's diagnostics, its count
// of tasks, and the list of what it has read, from which the document's digest is computed.

// buildKey identifies a build. cluster is "" if one build serves all clusters.
type buildKey struct{ runbook, cluster string }

// cachedBuild is a loader that has built one runbook.
type cachedBuild struct {
	*loader
	// files and inputs (arguments and environment variables) are what the loader had read at the end of the build. They are
	// snapshots, because its own lists, around.seen and around.inputs, keep growing when the runbook is planned.
	files, inputs filesSeen
}

// build returns the cached build of a runbook, and creates it on first use. It is not used for o.Runbook, which is about to
// run.
func (s *sharedSite) build(name string, o Options) *cachedBuild {
	key := s.keyOfBuild(name, o)
	if s.builds[key] == nil {
		b := &cachedBuild{loader: s.base.copyForBuild(o)}
		b.buildRunbook(name)
		b.files.addAll(b.around.seen)
		b.inputs.addAll(b.around.inputs)
		s.builds[key] = b
	}
	return s.builds[key]
}

// keyOfBuild chooses the build for a load. Only a runbook with a list of clusters is built for each cluster separately.
func (s *sharedSite) keyOfBuild(name string, o Options) buildKey {
	key := buildKey{runbook: name}
	clusters := s.base.clustersToBuildFor(s.base.decls.runbooks.byName[name])
	if clusters == nil {
		return key
	}
	key.cluster = o.Cluster
	clusterExists := s.base.skeleton.clusterBy[o.Cluster] != nil
	if clusterExists && !slices.Contains(clusters, o.Cluster) {
		key.cluster = clusters[0] // the runbook cannot run on o.Cluster, so it is only validated, for its first cluster
	}
	return key
}

// copyForBuild copies the base loader. The copies still share its caches, which the mutex loader.afterLoad guards.
func (l *loader) copyForBuild(o Options) *loader {
	copied := *l
	copied.opts = o

	// A build may parse built-in ("stock") runbooks and add them to these two maps, so it needs its own.
	copied.src = new(*l.src)
	copied.src.files, copied.stock = maps.Clone(l.src.files), maps.Clone(l.stock)

	// Everything else that a build fills in starts empty.
	copied.diags, copied.errors = nil, 0
	copied.around.seen, copied.around.inputs = &filesSeen{}, &filesSeen{}
	copied.functionsIn = map[string]map[string]function.Function{}
	copied.further = map[string][]*engine.Runbook{}
	copied.usedOnce = map[*hcl.Block]int{}
	copied.argumentsOf = map[*engine.Task]*arguments{}
	return &copied
}

// mergeBuild adds a cached build to l, as if l had built the runbook itself.
func (l *loader) mergeBuild(b *cachedBuild) {
	l.mergeDiagnosticsAndInputs(b.diags, &b.files, &b.inputs)
	l.runbooks, l.infos = append(l.runbooks, b.runbooks...), append(l.infos, b.infos...)
	maps.Copy(l.further, b.further) // the builds for the runbook's other clusters
	for _, builtIn := range b.stock {
		file := builtIn.DefRange.Filename
		l.src.files[file] = b.src.files[file]
	}
	l.mergeTaskCount(b)
}

// mergeTaskCount adds to l.taskCount, which limits how far runbooks multiply their tasks by calling each other. The first call
// of each runbook is not counted: its number of tasks goes to usedOnce instead. If l and b have each called the same runbook
// of 5 tasks once, the merged load has called it twice, so the count grows by 5.
func (l *loader) mergeTaskCount(b *cachedBuild) {
	l.taskCount += b.taskCount
	for called, tasks := range b.usedOnce {
		l.taskCount += l.usedOnce[called] // 0 unless l has called the runbook too
		l.usedOnce[called] = tasks
	}
}

func (l *loader) mergeDiagnosticsAndInputs(problems diag.List, files, inputs *filesSeen) {
	for _, d := range problems {
		l.diags = append(l.diags, new(*d))
	}
	l.errors += countErrors(problems)
	l.around.seen.addAll(files)
	l.around.inputs.addAll(inputs)
}
