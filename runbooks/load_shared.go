package runbooks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty/function"
)

// A command that works on fifty clusters loads the same site fifty times, each time with another Options.Cluster. Most of that
// work is the same. This file therefore loads everything except the runbooks once, and keeps it as a sharedSite. Each load
// then copies the shared site's loader, and adds the runbooks for its cluster.
//
// Most runbooks come out the same for every cluster, so their builds are cached too. A load must end up exactly as if it had
// built the runbook itself. So it takes over the build's diagnostics, its count of tasks, and the reads that make up the
// digest.

// Shared returns a caching version of Load, for loading one site once per cluster. The function reads the files and the
// inventory once, and builds each runbook once per cluster, so it misses later edits. Its documents have the same
// digests as those of Load. They share data, and must not be modified. The function is safe for concurrent use.
//
// The options that describe the process, such as Modules, Environ and Now, must be the same in all calls.
func Shared(ctx context.Context) func(paths []string, o Options) (*Document, diag.List) {
	s := &siteCache{sites: map[string][]*sharedSite{}}
	return func(paths []string, o Options) (*Document, diag.List) {
		// Checks of the whole site, and an editor's unsaved files, need a load of their own.
		cacheable := o.Cluster != "" && !o.CheckUnused && len(o.Unsaved) == 0
		if cacheable {
			if doc, problems := s.load(ctx, paths, o); doc != nil {
				return doc, problems
			}
		}
		return Load(ctx, paths, o)
	}
}

type siteCache struct {
	mu    sync.Mutex
	sites map[string][]*sharedSite // by siteCacheKey; the sites with one key differ in the secrets that they have read
}

// siteCacheKey is equal for the loads that can share a site.
func siteCacheKey(paths []string, o Options) string {
	return fmt.Sprintf("%q %q %#v %q", o.BaseDir, paths, o.Vars, o.VarFiles) +
		fmt.Sprint(o.ResolveSecrets, o.notifyIsOptional(), o.WithoutGates, o.CommandLine, o.TaggedGuests)
}

// load returns nil if a limit is exceeded, because only a separate Load can tell whether this cluster alone exceeds it.
func (s *siteCache) load(ctx context.Context, paths []string, o Options) (*Document, diag.List) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := siteCacheKey(paths, o)
	for _, site := range s.sites[key] {
		if site.hasSecretsFor(o) {
			return site.document(o)
		}
	}
	l := newLoader(ctx, o, readSources(ctx, paths, o.BaseDir, nil))
	defer l.src.budget.Loaded() // ends the limits that apply to the load as a whole
	site := newSharedSite(l)
	s.sites[key] = append(s.sites[key], site)
	return site.document(o)
}

// sharedSite is a site that has been loaded except for its runbooks, which are built on demand.
type sharedSite struct {
	base *loader
	// unreadSecrets lists, for each runbook, the secrets that the runbook uses and that base has not read.
	unreadSecrets map[string][]string
	builds        map[buildKey]*cachedBuild
}

func newSharedSite(l *loader) *sharedSite {
	// In place of building the runbooks, only find out which clusters each one is for. The loader caches the results.
	findClusters := func() {
		for _, name := range l.decls.runbooks.order {
			l.clustersToBuildFor(l.decls.runbooks.byName[name])
		}
	}
	l.load(findClusters)
	site := &sharedSite{base: l, unreadSecrets: l.unreadSecretsByRunbook(), builds: map[buildKey]*cachedBuild{}}
	// A built-in runbook is parsed when it is first looked up. Look up the requested one now, so that the copies need not parse it.
	l.callable(l.opts.Runbook)
	return site
}

func (l *loader) unreadSecretsByRunbook() map[string][]string {
	unread := map[string][]string{}
	for runbook, block := range l.decls.runbooks.byName {
		for name := range l.secretsIn(block.Body) {
			if _, wasRead := l.secretText[name]; !wasRead {
				unread[runbook] = append(unread[runbook], name)
			}
		}
	}
	return unread
}

// hasSecretsFor reports whether the site has the secrets for a load with the options o. A site that was first loaded for the
// runbook "backup" may lack the secrets of "upgrade". s.base.opts are the options of that first load. If both loads miss
// the same secrets, reading those has already failed, and a new load would not help.
func (s *sharedSite) hasSecretsFor(o Options) bool {
	return slices.Equal(s.missingSecrets(o), s.missingSecrets(s.base.opts))
}

// missingSecrets are the secrets that a load needs and that were not read.
func (s *sharedSite) missingSecrets(o Options) (names []string) {
	for runbook, unread := range s.unreadSecrets {
		if o.needsSecretsOf(runbook) {
			names = append(names, unread...)
		}
	}
	return lists.SortedSet(names)
}

// document completes a copy of the site with the runbooks that o asks for. It returns nil if a limit is exceeded.
func (s *sharedSite) document(o Options) (*Document, diag.List) {
	// All copies of the loader share some caches, and the documents that were returned earlier may still be using them.
	s.base.afterLoad.Lock()
	defer s.base.afterLoad.Unlock()
	l := s.copyLoader(o)
	s.addRunbooks(l, o)
	if exceedsLimit := l.taskCount > maxExpandedTasks || l.stopped(); exceedsLimit {
		return nil, nil
	}
	return l.document(), l.shown()
}

// copyLoader returns a loader that continues where the shared one has stopped. It has its own lists of the problems found
// and of everything that was read.
func (s *sharedSite) copyLoader(o Options) *loader {
	l := s.base.copyForBuild(o)
	filesRead, argumentsAndEnvironment := s.base.around.seen, s.base.around.inputs
	l.mergeDiagnosticsAndInputs(s.base.diags, filesRead, argumentsAndEnvironment)
	l.secretText = maps.Clone(l.secretText)
	return l
}

// addRunbooks builds the runbook that is about to run, because it depends on the user's arguments. The others are cached.
func (s *sharedSite) addRunbooks(l *loader, o Options) {
	names := l.wanted()
	l.infos = slices.Grow(l.infos, len(names)) // Each runbook adds one description.
	for _, name := range names {
		if name == o.Runbook {
			l.buildRunbook(name)
		} else {
			l.mergeBuild(s.build(name, o))
		}
	}
}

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
