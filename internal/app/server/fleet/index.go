package fleet

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

const (
	scanEvery = time.Second
	// Any run may be resumed. A scan checks those that run, the scanNewest newest, and scanOthers of the rest in turn.
	scanNewest, scanOthers = 50, 200
)

// index has a line for each run of the state folder.
type index struct {
	// writing is held while files are read, and mu only while the results are stored: lists never wait for the disk.
	writing sync.Mutex
	listed  [2]journal.Revision
	// settled says that the list was read twice at this revision. File times are too coarse to trust the first.
	settled bool
	turn    int

	mu      sync.RWMutex
	entries []*entry // the oldest first
	err     error
}

// entry is never modified. Its State is "" for a folder that cannot be read, or not yet.
type entry struct {
	Run
	files    []string
	revision journal.Revision
	// text is what RunQuery.Text searches, but for the site.
	text string
	// clean says that it has ended, and has neither left a temporary change nor reverted one of another run.
	clean bool
}

func (x *index) position(id string) (int, bool) {
	return slices.BinarySearchFunc(x.entries, id, func(e *entry, id string) int { return cmp.Compare(e.ID, id) })
}

// pending lists the temporary changes that are in place. It reads only the runs that may bear on them.
func (f *Fleet) pending() ([]event.Pending, error) {
	var ids []string
	f.index.mu.RLock()
	for _, e := range f.index.entries {
		if !e.clean {
			ids = append(ids, e.ID)
		}
	}
	f.index.mu.RUnlock()
	return f.store.PendingAmong(ids)
}

// scan brings the index up to date.
func (f *Fleet) scan() {
	x := &f.index
	x.writing.Lock()
	defer x.writing.Unlock()
	if revision := f.store.ListRevision(); revision != x.listed || !x.settled {
		f.relist()
		x.listed, x.settled = revision, revision == x.listed && x.err == nil
	}
	if x.turn += scanOthers; x.turn >= len(x.entries) {
		x.turn = 0
	}
	for i, e := range x.entries {
		due := e.State == journal.Running || e.State == "" || i >= len(x.entries)-scanNewest || i >= x.turn && i < x.turn+scanOthers
		if due && (e.State != journal.Over || e.revision != f.store.Revision(e.ID)) {
			f.reread(i)
		}
	}
}

// relist adds empty entries for new runs, and drops those that were removed.
func (f *Fleet) relist() {
	x := &f.index
	ids, err := f.store.IDs()
	entries, kept := make([]*entry, len(ids)), 0
	for i, id := range ids {
		if at, known := x.position(id); known {
			entries[i] = x.entries[at]
			kept++
		} else {
			entries[i] = &entry{Run: Run{ID: id}}
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err = err; err != nil {
		return
	}
	if kept < len(x.entries) {
		f.changes.notify()
	}
	x.entries = entries
}

func (f *Fleet) reread(i int) {
	x := &f.index
	old := x.entries[i]
	e := &entry{Run: Run{ID: old.ID}, revision: f.store.Revision(old.ID)}
	if info, err := f.store.Info(e.ID); err == nil {
		e.Run, e.files = f.runOf(info), info.Files
		e.clean = info.Ended != nil && len(info.Ended.Pending)+len(info.Ended.Undone) == 0
		e.text = strings.ToLower(strings.Join([]string{e.ID, e.Cluster, e.Runbook, e.By}, "\n"))
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries[i] = e
	if !reflect.DeepEqual(old.Run, e.Run) {
		f.changes.notify()
	}
	s, err := f.sites.find(e.Site)
	if err != nil {
		return
	}
	if e.Status == string(journal.Running) || e.Status == StatusStopping || old.Status != e.Status && old.Status != "" {
		s.worked.Store(time.Now().UnixNano())
	}
	if old.Status != e.Status {
		s.activity.notify()
	}
}

// Rescan updates a run in the list now, for a caller who knows that it has changed.
func (f *Fleet) Rescan(id string) {
	f.index.writing.Lock()
	defer f.index.writing.Unlock()
	if _, known := f.index.position(id); !known {
		f.relist()
	}
	if i, known := f.index.position(id); known {
		f.reread(i)
	}
}

// assignRuns follows a change of the sites.
func (f *Fleet) assignRuns() {
	f.index.writing.Lock()
	defer f.index.writing.Unlock()
	for i, e := range f.index.entries {
		if e.Site != f.sites.of(e.files, e.Lab) {
			f.reread(i)
		}
	}
}
