package fleet

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
)

const (
	filesEvery = 2 * time.Second
	// A site also depends on what is not watched, such as secrets and files in other folders.
	reloadEvery, reloadBrokenEvery = time.Hour, time.Minute
)

type siteList struct {
	loading sync.Mutex

	mu  sync.Mutex
	all []*site // replaced, never modified
}

// site is one reading of a site's files, with the goroutines that watch its clusters.
type site struct {
	info     Site
	request  controller.Request
	stamp    string
	notifies bool // it has notify blocks
	stop     context.CancelFunc
	// activity says that a run has begun or ended, so the clusters are worth reading early.
	activity broadcast
	// worked is when a run was last seen working, in Unix nanoseconds.
	worked atomic.Int64

	mu           sync.Mutex
	clusters     []Cluster
	schedules    []scheduleState
	rollouts     []rolloutState
	compared     comparison
	recordsError string
	tickError    string
}

func (l *siteList) list() []*site {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all
}

func (l *siteList) find(name string) (*site, error) {
	for _, s := range l.list() {
		if s.info.Name == name {
			return s, nil
		}
	}
	return nil, fail(ErrNotFound, "there is no site %q", name)
}

// of names the site of a run's files; "" if there is none. Only a site's first path is its own.
func (l *siteList) of(files []string, lab bool) string {
	for _, s := range l.list() {
		own := s.request.Files[0]
		if lab == s.request.Lab && slices.ContainsFunc(files, func(file string) bool { return file == own || holds(own, file) || holds(file, own) }) {
			return s.info.Name
		}
	}
	return ""
}

func holds(folder, file string) bool {
	return filepath.Ext(file) == ".hcl" && filepath.Dir(file) == folder
}

// Sites lists the sites, also the broken ones.
func (f *Fleet) Sites() []Site {
	all := []Site{}
	for _, s := range f.sites.list() {
		all = append(all, s.value())
	}
	return all
}

// Site finds a site.
func (f *Fleet) Site(name string) (Site, error) {
	s, err := f.sites.find(name)
	if err != nil {
		return Site{}, err
	}
	return s.value(), nil
}

// CommandFlags make a suggested command find a site, and one of its clusters.
func (f *Fleet) CommandFlags(site, cluster string) string {
	s, err := f.sites.find(site)
	switch {
	case err == nil:
		return f.cfg.Controller.CommandFlags(s.request) + controller.ClusterFlag(cluster, len(s.value().Clusters))
	case f.Lab():
		return f.cfg.Controller.Flags + " --lab"
	}
	return f.cfg.Controller.Flags
}

func (s *site) value() Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	info := s.info
	info.RecordsError, info.TickError = s.recordsError, s.tickError
	return info
}

// loadSites reads the sites that are new or have changed, or with force all of them.
func (f *Fleet) loadSites(ctx context.Context, force bool) {
	f.sites.loading.Lock()
	defer f.sites.loading.Unlock()
	before := f.sites.list()
	var after []*site
	for _, found := range namedSites(f.cfg.Sites) {
		s, missing := f.sites.find(found.Name)
		if stamp := stampOf(found.Request); missing != nil || force || s.stamp != stamp || s.expired(f.now()) {
			s = f.loadSite(ctx, found, stamp).inherit(s)
		}
		after = append(after, s)
	}
	if ctx.Err() != nil || slices.Equal(before, after) {
		return
	}
	f.sites.mu.Lock()
	f.sites.all = after
	f.sites.mu.Unlock()
	for _, s := range before {
		if !slices.Contains(after, s) {
			s.stop()
		}
	}
	for _, s := range after {
		if !slices.Contains(before, s) {
			f.watch(s)
		}
	}
	f.assignRuns()
	f.changes.notify()
}

func (s *site) expired(now time.Time) bool {
	age := now.Sub(s.info.Loaded)
	return age >= reloadEvery || s.info.Error != "" && age >= reloadBrokenEvery
}

// inherit keeps the last readings until there are new ones. old may be nil.
func (s *site) inherit(old *site) *site {
	if old == nil {
		return s
	}
	old.mu.Lock()
	defer old.mu.Unlock()
	for _, was := range old.clusters {
		if i := slices.Index(s.info.Clusters, was.Name); i >= 0 {
			s.clusters[i] = was
		}
	}
	if s.stamp == old.stamp { // else it has compared other files
		s.compared = comparison{states: old.compared.states}
		s.rollouts = old.rollouts
	}
	for _, was := range old.schedules {
		s.setSchedule(was)
	}
	return s
}

// watch starts the site's goroutines. Each has its own connections, so that none waits for another.
func (f *Fleet) watch(s *site) {
	var ctx context.Context
	ctx, s.stop = context.WithCancel(f.ctx)
	broken, scheduled := s.info.Error != "", len(s.schedules) > 0
	if !broken {
		f.spawn(func() { f.watchRecords(ctx, s) })
	}
	if len(s.clusters) > 0 {
		f.spawn(func() { f.watchClusters(ctx, s) })
	}
	if scheduled {
		f.spawn(func() { f.watchSchedules(ctx, s) })
	}
	if f.cfg.Spawn != nil && (scheduled || broken) { // a tick reports files that stay broken
		f.spawn(func() { f.tick(ctx, s) })
	} else if s.notifies {
		f.spawn(func() { f.flush(ctx, s) })
	}
}

// Lab reports whether the sites are served from their labs.
func (f *Fleet) Lab() bool { return f.cfg.Sites.Lab }
