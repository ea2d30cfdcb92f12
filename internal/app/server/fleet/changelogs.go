package fleet

import (
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/changelog"
)

// At most maxReadingChangelogs are read at once, and maxChangelogs are kept.
const maxReadingChangelogs, maxChangelogs = 4, 16

// Changelogs are those of a plan or a run.
type Changelogs struct {
	// Of is the ID of the plan or run.
	Of      string `json:"of"`
	Reading bool   `json:"reading"`
	Error   string `json:"error,omitempty"`
	// Report is nil until somebody has asked for it and it is read.
	Report *changelog.Report `json:"report,omitempty"`
}

type changelogList struct {
	mu  sync.Mutex
	all []*Changelogs // the oldest first
}

// Changelogs are what has been read for a plan or a run. It asks no host.
func (f *Fleet) Changelogs(id string) (Changelogs, error) {
	if _, err := f.Origin(id); err != nil {
		return Changelogs{}, err
	}
	f.changelogs.mu.Lock()
	defer f.changelogs.mu.Unlock()
	if held, ok := lists.Find(f.changelogs.all, func(c *Changelogs) bool { return c.Of == id }); ok {
		return *held, nil
	}
	return Changelogs{Of: id}, nil
}

// ReadChangelogs starts to read those of a plan or a run. Neither it nor an approval waits for them.
func (f *Fleet) ReadChangelogs(id string) (Changelogs, error) {
	r, updates, err := f.updatesOf(id)
	if err != nil {
		return Changelogs{}, err
	}
	l, held := &f.changelogs, &Changelogs{Of: id, Reading: true}
	l.mu.Lock()
	defer l.mu.Unlock()
	same := func(c *Changelogs) bool { return c.Of == id }
	switch busy := lists.Filter(l.all, func(c *Changelogs) bool { return c.Reading }); {
	case slices.ContainsFunc(busy, same):
		return *held, nil
	case len(busy) >= maxReadingChangelogs:
		return Changelogs{}, fail(ErrBusy, "other changelogs are being read; try again in a minute")
	case !f.spawn(func() { f.readChangelogs(held, r, updates) }):
		return Changelogs{}, errClosed
	}
	l.all = append(slices.DeleteFunc(l.all, same), held)
	if len(l.all) > maxChangelogs {
		oldest := slices.IndexFunc(l.all, func(c *Changelogs) bool { return !c.Reading })
		l.all = slices.Delete(l.all, oldest, oldest+1)
	}
	f.changes.notify()
	return *held, nil
}

func (f *Fleet) readChangelogs(held *Changelogs, r controller.Request, updates changelog.Updates) {
	var report changelog.Report
	err := within(f.ctx, planWithin, func(ctx context.Context) (err error) {
		report, err = f.controller().Changelogs(ctx, r, updates)
		return err
	})
	f.changelogs.mu.Lock()
	defer f.changelogs.mu.Unlock()
	held.Reading = false
	switch {
	case err != nil:
		held.Error = f.explain(err)
	case len(report.Sources) == 0 && len(updates) > 0:
		held.Error = "the site's hosts are not running"
	default:
		held.Report = &report
	}
	f.changes.notify()
}

// updatesOf are the versions that a plan shows, or that a run is bound to.
func (f *Fleet) updatesOf(id string) (r controller.Request, updates changelog.Updates, err error) {
	origin, err := f.Origin(id)
	if err != nil {
		return r, nil, err
	}
	updates = origin.Updates
	if origin.ID == "" { // it is a run
		record, err := f.store.Load(id)
		if err != nil {
			return r, nil, f.public(err)
		}
		updates = changelog.Updates{}
		for on, set := range record.History.Packages.Sets {
			updates.Add(on.Host, set)
		}
	}
	if origin.ID != "" && origin.Plan == nil {
		return r, nil, fail(ErrConflict, "changelogs are available only after planning has finished; this plan is %s", origin.State)
	}
	s, err := f.sites.find(origin.Site)
	if err != nil {
		return r, nil, err
	}
	return s.request, updates, nil
}
