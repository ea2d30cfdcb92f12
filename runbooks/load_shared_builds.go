package runbooks

import (
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty/function"
)

// When a site is loaded once for each of many clusters (see Shared), most runbooks come out the same every time. This file
// builds such a runbook once, on its own copy of the site's loader, and merges the result into each load that needs it.
//
// A load must end up exactly as if it had built the runbook itself. So it also takes over the build's diagnostics, its count
// of tasks, and the list of what it has read, from which the document's digest is computed.

// buildKey identifies a build. cluster is "" if one build serves all clusters.
type buildKey struct{ runbook, cluster string }

// cachedBuild is a loader that has built one runbook.
type cachedBuild struct {
	*loader
	// files are the files that the build has read, and inputs the arguments and environment variables. They are copies of
	// the loader's lists around.seen and around.inputs, which keep growing when the runbook is planned.
	files, inputs filesSeen
}

// build returns the cached build of a runbook other than Options.Runbook, and creates it on first use.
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

// copyForBuild copies a loader that has built no runbooks yet. The lock afterLoad guards the caches that the copies share.
func (l *loader) copyForBuild(o Options) *loader {
	b := *l
	b.opts = o

	// A build may parse built-in runbooks, and adds them to src.files and stock.
	b.src = new(*l.src)
	b.src.files, b.stock = maps.Clone(l.src.files), maps.Clone(l.stock)

	// Everything else that a build fills in starts empty.
	b.diags, b.errors = nil, 0
	b.around.seen, b.around.inputs = &filesSeen{}, &filesSeen{}
	b.functionsIn = map[string]map[string]function.Function{}
	b.further = map[string][]*engine.Runbook{}
	b.usedOnce = map[*hcl.Block]int{}
	b.argumentsOf = map[*engine.Task]*arguments{}
	return &b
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

// mergeTaskCount adds to l.taskCount, which limits how far runbooks multiply their tasks by calling each other. One call of
// each runbook is free, and usedOnce has the number of its tasks. If both l and b have had that free call, one now counts.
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
