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
	"github.com/zclconf/go-cty/cty/function"
)

// A command that works on many clusters loads the same site once for each cluster. This file avoids repeating the work,
// with two levels of caching. siteCache keeps a sharedSite, the evaluated files and inventory, for each set of options.
// Each sharedSite keeps a cachedBuild for each runbook and cluster, and assembles documents from them.
//
// A document's digest covers what its loader has read: files (around.seen), and arguments and environment variables
// (around.inputs). So each build tracks its own reads, and a document merges them.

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
	sites map[string][]*sharedSite // by the options that shape them
}

// load returns nil if a limit is exceeded, because only a separate Load can tell whether this cluster alone exceeds it.
func (s *siteCache) load(ctx context.Context, paths []string, o Options) (*Document, diag.List) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := fmt.Sprintf("%q %q %q %q", o.BaseDir, paths, o.Vars, o.VarFiles) +
		fmt.Sprint(o.ResolveSecrets, o.notifyIsOptional(), o.WithoutGates, o.CommandLine, o.TaggedGuests)
	for _, site := range s.sites[key] {
		// A load reads only the secrets that its runbook needs, so the cached site may lack some that o needs. Those that its own
		// load needed and did not get are no obstacle: a new load would lack them too.
		if slices.Equal(site.missingSecrets(o), site.missingSecrets(site.base.opts)) {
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
	// unread are the secrets that were not read, by the runbooks that use them.
	unread map[string][]string
	builds map[buildKey]*cachedBuild
}

type buildKey struct{ runbook, cluster string }

// cachedBuild is a cached runbook. Its loader has only the results of building that runbook.
type cachedBuild struct {
	*loader
	// files and inputs are copies of the files and inputs that the build used. Later plans add to the loader's own lists.
	files, inputs filesSeen
}

func newSharedSite(l *loader) *sharedSite {
	s := &sharedSite{base: l, unread: map[string][]string{}, builds: map[buildKey]*cachedBuild{}}
	l.load(func() { // runs in place of the stage that builds the runbooks
		for _, name := range l.decls.runbooks.order {
			l.clustersToBuildFor(l.decls.runbooks.byName[name]) // fills a cache that all builds share
		}
	})
	for name, b := range l.decls.runbooks.byName {
		for used := range l.secretsIn(b.Body) {
			if _, read := l.secretText[used]; !read {
				s.unread[name] = append(s.unread[name], used)
			}
		}
	}
	l.callable(l.opts.Runbook) // so that a built-in one is parsed once
	return s
}

// missingSecrets are the secrets that a load needs and that were not read.
func (s *sharedSite) missingSecrets(o Options) (names []string) {
	for runbook, unread := range s.unread {
		if o.needsSecretsOf(runbook) {
			names = append(names, unread...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// document joins the site and the builds that the options ask for.
func (s *sharedSite) document(o Options) (*Document, diag.List) {
	s.base.afterLoad.Lock()
	defer s.base.afterLoad.Unlock()
	l := s.base.copyForBuild(o)
	l.mergeDiagnosticsAndInputs(s.base.diags, s.base.around.seen, s.base.around.inputs)
	l.secretText = maps.Clone(l.secretText)
	wanted := l.wanted()
	l.infos = slices.Grow(l.infos, len(wanted))
	for _, name := range wanted {
		if name == o.Runbook { // not cached, because it depends on the given arguments
			l.buildRunbook(name)
		} else {
			l.mergeBuild(s.build(name, o))
		}
	}
	if l.taskCount > maxExpandedTasks || l.stopped() {
		return nil, nil
	}
	return l.document(), l.shown() // the diagnostics to display
}

// build returns the cached build of a runbook other than Options.Runbook, and creates it on first use.
func (s *sharedSite) build(name string, o Options) *cachedBuild {
	key := buildKey{runbook: name} // a runbook without a list of clusters has one build for all
	if clusters := s.base.clustersToBuildFor(s.base.decls.runbooks.byName[name]); clusters != nil {
		key.cluster = o.Cluster
		clusterExists := s.base.skeleton.clusterBy[o.Cluster] != nil
		if clusterExists && !slices.Contains(clusters, o.Cluster) {
			key.cluster = clusters[0] // the runbook cannot run here, and is only validated, for its first cluster
		}
	}
	if s.builds[key] == nil {
		b := &cachedBuild{loader: s.base.copyForBuild(o)}
		b.buildRunbook(name)
		b.files.addAll(b.around.seen)
		b.inputs.addAll(b.around.inputs)
		s.builds[key] = b
	}
	return s.builds[key]
}

// copyForBuild copies a loader that has built no runbooks yet. The lock afterLoad guards the caches that the copies share.
func (l *loader) copyForBuild(o Options) *loader {
	b := *l
	b.opts, b.diags, b.errors = o, nil, 0
	b.src = new(*l.src)
	b.src.files, b.stock = maps.Clone(l.src.files), maps.Clone(l.stock)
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
	for _, block := range b.stock { // the built-in runbooks that the build has parsed
		l.src.files[block.DefRange.Filename] = b.src.files[block.DefRange.Filename]
	}
	// The limit maxExpandedTasks exempts the first call of each runbook, whose tasks are in usedOnce instead of taskCount. If
	// both l and b have exempted a call of the same runbook, one of the two must now count.
	l.taskCount += b.taskCount
	for used, tasks := range b.usedOnce {
		l.taskCount += l.usedOnce[used]
		l.usedOnce[used] = tasks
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
