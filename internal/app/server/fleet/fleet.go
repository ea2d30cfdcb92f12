// Package fleet reads and acts on sites, clusters, runs and schedules for a server. It knows nothing of HTTP or of roles. No reading
// method waits for a cluster: it gives what was last read. Values are redacted, and shared, so callers must not modify them.
package fleet

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// Config is what a Fleet works with.
type Config struct {
	// Sites names a site or a folder of sites, with their variables.
	Sites controller.Request
	// Controller is copied for each operation, which gets its own View and Owner.
	Controller *controller.Controller
	// Start starts a detached run, as background.Launcher does. If it is nil, none can be started.
	Start func(context.Context, background.Order) (background.Outcome, error)
	// Spawn starts the process for a schedule that is due, as in scheduler.Ticker. If it is nil, the fleet does not tick.
	Spawn func(site controller.Request, schedule, log string) (wait func() error, err error)
	// Refresh is the pause between two readings of a cluster; 0 means a minute.
	Refresh time.Duration
	// PublicURL is the address that messages link to. It may be "".
	PublicURL string
	// Log may be nil.
	Log *slog.Logger
}

// Fleet is the sites of a server with their runs. It is safe for concurrent use.
type Fleet struct {
	cfg     Config
	store   *journal.Store
	changes broadcast

	ctx     context.Context // ends at Close
	stop    context.CancelFunc
	closing sync.Mutex // keeps goroutines from starting while Close waits
	work    sync.WaitGroup

	sites      siteList
	index      index
	followers  followers
	plans      planList
	changelogs changelogList
	starts     startList
	answering  sync.Mutex
	questions  sync.Map // *ResumeQuestion by run
}

// Open reads the files and the state folder, and starts to read the clusters. ctx bounds only that; the caller must call Close.
func Open(ctx context.Context, cfg Config) (*Fleet, error) {
	store, err := cfg.Controller.Store()
	if err != nil {
		return nil, err
	}
	cfg.Refresh, cfg.Log = cmp.Or(cfg.Refresh, time.Minute), cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	f := &Fleet{cfg: cfg, store: store}
	f.followers.byRun = map[string]*follower{}
	f.plans.slots, f.starts.busy = make(chan struct{}, maxPlanning), map[string]bool{}
	f.ctx, f.stop = context.WithCancel(context.WithoutCancel(ctx))
	f.Reload(ctx)
	if err := cmp.Or(context.Cause(ctx), f.Ready()); err != nil {
		f.Close()
		return nil, err
	}
	f.continueHandedOver()
	f.every(scanEvery, f.scan)
	f.every(filesEvery, func() { f.loadSites(f.ctx, false) })
	f.every(keepUnwatched, func() {
		f.followers.trim()
		f.expirePlans()
	})
	return f, nil
}

// Close ends all background work and subscriptions. Runs that have begun go on.
func (f *Fleet) Close() {
	f.closing.Lock()
	f.stop()
	f.closing.Unlock()
	f.work.Wait()
}

// Ready returns an error if the state folder cannot be read. A broken site or cluster is something to show, not such an error.
func (f *Fleet) Ready() error {
	if f.ctx.Err() != nil {
		return errClosed
	}
	f.index.mu.RLock()
	defer f.index.mu.RUnlock()
	return f.index.err
}

// Reload reads the files and the list of runs now.
func (f *Fleet) Reload(ctx context.Context) {
	f.loadSites(ctx, true)
	f.scan()
}

// Changed is closed at the next change of a site, cluster, schedule, plan or the list of runs. Take it before reading them.
func (f *Fleet) Changed() <-chan struct{} { return f.changes.next() }

// spawn runs work that Close waits for. It reports false after Close.
func (f *Fleet) spawn(work func()) bool {
	f.closing.Lock()
	defer f.closing.Unlock()
	if f.ctx.Err() != nil {
		return false
	}
	f.work.Go(work)
	return true
}

func (f *Fleet) every(d time.Duration, work func()) {
	f.spawn(func() {
		for pause(f.ctx, d, nil) {
			work()
		}
	})
}

// controller makes the controller of one operation, which asks nobody.
func (f *Fleet) controller() *controller.Controller {
	c := *f.cfg.Controller
	c.Prompter, c.AskSecret = nil, nil
	c.View = controller.WarningView(func(text string) { f.cfg.Log.Warn(f.redact(text)) })
	return &c
}

// controllerFor acts in a person's name. The owner still ends in @machine, by which a dead run's lease is known to be free.
func (f *Fleet) controllerFor(person string) (*controller.Controller, error) {
	if strings.TrimSpace(person) == "" || strings.ContainsFunc(person, unicode.IsControl) {
		return nil, fail(ErrInvalid, "invalid user name: %q", person)
	}
	c, joint := f.controller(), "@"
	if strings.Contains(c.Owner, "@") {
		joint = " via "
	}
	c.Owner = person + joint + c.Owner
	return c, nil
}

func (f *Fleet) now() time.Time { return f.cfg.Controller.Now() }
