package journal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Run is a run that this process is at. It is an event.Sink and an event.Syncer.
type Run struct {
	store *Store
	id    string
	meta  Meta // guarded by mu
	lock  *flock.Flock
	file  *os.File
	hosts *hostLogs
	story event.Folding // guarded by mu

	mu      sync.Mutex
	flushed *sync.Cond
	pending []byte // lines that are not in the file yet
	size    int64  // of the journal with them, in bytes
	written uint64 // events written
	safe    uint64 // of which these are on disk
	syncing bool
	failed  error // a journal that could not be written once is not trusted again
	closed  bool
	waits   openWaits
	repeats repeats
	exit    int

	before    *restorePoint // nil unless this is a resume that has announced no change
	discarded bool
}

var (
	_ event.Sink   = (*Run)(nil)
	_ event.Syncer = (*Run)(nil)
)

// lookTime is how long a run's lock is tried for: a process that lists runs holds it for a moment to see whether it is
// free.
const lookTime = 500 * time.Millisecond

// claim takes the lock of a run.
func (s *Store) claim(id string) (*flock.Flock, error) {
	lock := flock.New(filepath.Join(s.folder(id), "lock"), flock.SetPermissions(0o600))
	within, done := context.WithTimeout(context.Background(), lookTime)
	defer done()
	ok, err := lock.TryLockContext(within, 5*time.Millisecond)
	if err != nil && within.Err() == nil {
		return nil, fmt.Errorf("journal: lock run %s: %w", id, err)
	}
	if !ok {
		return nil, &BusyError{id}
	}
	return lock, nil
}

// open locks a run and opens its journal for appending.
func (s *Store) open(m Meta) (*Run, error) {
	dir := s.folder(m.ID)
	lock, err := s.claim(m.ID)
	if err != nil {
		return nil, err
	}
	// The question, wait or cancellation of an earlier process must not pass for one of this process.
	for _, name := range []string{questionFile, resumeWaitFile, cancelFile} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return nil, errors.Join(fmt.Errorf("journal: %w", err), lock.Close())
		}
	}
	file, err := os.OpenFile(filepath.Join(dir, "journal.jsonl"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("journal: %w", err), lock.Close())
	}
	if err := cutTornLine(file); err != nil {
		return nil, errors.Join(fmt.Errorf("journal: run %s: %w", m.ID, err), file.Close(), lock.Close())
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("journal: run %s: %w", m.ID, err), file.Close(), lock.Close())
	}
	r := &Run{store: s, id: m.ID, size: size, meta: m, lock: lock, file: file, waits: openWaits{}, repeats: repeats{}, hosts: newHostLogs(filepath.Join(dir, "hosts"))}
	r.flushed = sync.NewCond(&r.mu)
	return r, nil
}

// cutTornLine ends a journal after its last whole line, so that what is appended stands on lines of its own.
func cutTornLine(f *os.File) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	buf := make([]byte, 64<<10)
	for end := size; end > 0; {
		n := min(end, int64(len(buf)))
		if _, err := f.ReadAt(buf[:n], end-n); err != nil {
			return err
		}
		if i := bytes.LastIndexByte(buf[:n], '\n'); i >= 0 {
			end = end - n + int64(i) + 1
			if end == size {
				return nil
			}
			return f.Truncate(end)
		}
		end -= n
	}
	return f.Truncate(0)
}

// ID is the run's id.
func (r *Run) ID() string { return r.id }

// Meta is the invocation of the run.
func (r *Run) Meta() Meta {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.meta
}

// Update changes what is recorded of the invocation. change must replace slices and maps, not modify them.
func (r *Run) Update(change func(*Meta)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.meta
	if change(&r.meta); reflect.DeepEqual(before, r.meta) {
		return nil
	}
	return r.saveMeta()
}

// Size is the length of the journal in bytes. It ends with a whole line.
func (r *Run) Size() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.size
}

// ReadAt reads from the journal.
func (r *Run) ReadAt(p []byte, offset int64) (int, error) {
	r.mu.Lock()
	_ = r.writePending() // a failure shows as a short read
	r.mu.Unlock()
	return r.file.ReadAt(p, offset)
}

// History is what the events so far say.
func (r *Run) History() event.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.story.History()
}

// Dir is the run's folder.
func (r *Run) Dir() string { return r.store.folder(r.id) }

// Handle writes an event: commands and output to the log of their host, everything else to the journal.
func (r *Run) Handle(_ context.Context, e event.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errors.New("journal: the run is closed")
	}
	r.hosts.write(e)
	r.story.Add(e)
	switch e.Body.(type) {
	case event.ChangeStarted, event.UndoRegistered, undo.Started, event.UndoDone:
		r.before = nil
	}
	if _, restoring := e.Body.(rollbacks.Restoring); restoring {
		_ = r.store.indexRollbacks(r.id, r.story.History()) // Close tries again, and reports a failure
	}
	if !r.waits.admit(e) {
		_ = r.writePending() // the next event of the journal reports a failure
		return nil
	}
	if registered, ok := e.Body.(event.UndoRegistered); ok && r.failed == nil {
		r.failed = r.ensureUndoMarker(registered.Undo)
	}
	err := r.appendEvent(r.repeats.shorten(e))
	if started, ok := e.Body.(undo.Started); ok && err != nil {
		return errors.Join(err, r.store.markUnrecordedUndo(cmp.Or(started.Of, r.id)))
	}
	return err
}

// appendEvent adds a line to the journal. Call it with mu held, or before the run is shared.
func (r *Run) appendEvent(e event.Event) error {
	if r.failed != nil {
		return r.failed
	}
	lines, err := e.AppendJSON(r.pending)
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	r.written++
	r.size += int64(len(lines)-len(r.pending)) + 1
	r.pending = append(lines, '\n')
	if inBurst(e.Body) && len(r.pending) < maxPending {
		return nil
	}
	return r.writePending()
}

// Sync returns when every event handled so far is on disk. Calls that come together share one flush.
func (r *Run) Sync(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	mine := r.written
	for r.safe < mine && r.failed == nil {
		if r.syncing {
			r.flushed.Wait()
			continue
		}
		r.syncing = true
		r.gather()
		if covers := r.written; r.writePending() == nil {
			r.mu.Unlock()
			err := r.file.Sync()
			r.mu.Lock()
			if err != nil {
				r.failed = fmt.Errorf("journal: %w", err)
			} else {
				r.safe = max(r.safe, covers)
			}
		}
		r.syncing = false
		r.flushed.Broadcast()
	}
	return r.failed
}

// gather lets the others that are about to announce something do so before the flush: the hosts of a task begin at the
// same moment, and one flush for all is as quick as one for the first. It is called, and returns, with mu held.
func (r *Run) gather() {
	for before, more := r.written, true; more; before = r.written {
		r.mu.Unlock()
		for range runtime.GOMAXPROCS(0) {
			runtime.Gosched()
		}
		r.mu.Lock()
		more = r.written != before && r.failed == nil
	}
}

// Keep stores a value that is shown only once, readable by its owner alone.
func (r *Run) Keep(name string, v secret.String) error {
	dir := filepath.Join(r.Dir(), "kept")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	if err := safefile.WriteFile(filepath.Join(dir, fileName(name)), []byte(v.Reveal()), 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

// SavePlan stores the approved plan; save writes it.
func (r *Run) SavePlan(save func(io.Writer) error) error {
	var text bytes.Buffer
	if err := save(&text); err != nil {
		return err
	}
	if err := safefile.WriteFile(filepath.Join(r.Dir(), "plan.json"), text.Bytes(), 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

// SetExit gives the exit code for Close to record.
func (r *Run) SetExit(code int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.exit = code
}

// Close ends this process's part. A run that told that it is done is over from now on; any other one is interrupted
// and can be resumed.
func (r *Run) Close() error {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	r.closed = true
	if r.isDiscarded() {
		defer r.mu.Unlock()
		return r.restoreAndClose()
	}
	unwritten := r.writePending()
	r.mu.Unlock()
	err := errors.Join(unwritten, r.file.Sync(), r.file.Close())
	h := r.story.History()
	err = errors.Join(err, r.store.indexRollbacks(r.id, h))
	if h.Ended {
		r.meta.Ended = endOf(h)
		r.meta.Ended.Exit = r.exit
		err = errors.Join(err, r.saveMeta())
		if h.Status == event.OK || h.Status == event.Changed {
			err = errors.Join(err, r.removeOutputs())
		}
	}
	if err != nil {
		err = fmt.Errorf("journal: close run %s: %w", r.id, err)
	}
	return errors.Join(err, r.hosts.close(), r.lock.Close())
}

func endOf(h event.History) *Ended {
	end := &Ended{
		At: h.Last, Status: h.Status, Changes: h.Changes, Began: h.Began, Hosts: len(h.Hosts), Duration: h.Duration,
		RolledBack: h.Rollback.Last.State.Over(), Upgraded: h.Rollback.Ahead(),
		Elapsed: h.Elapsed, Pending: h.Pending, Undone: h.Undone, Hooks: h.Hooks, RejectedBy: rejectedBy(h),
	}
	end.GuestsDown, end.TasksDone = hasGuestsDown(h.Summary), h.Summary.TasksDone
	for _, row := range h.Summary.Patched {
		if summary.Machine(row).IsBehind() {
			end.Unpatched = append(end.Unpatched, row.Guest)
		} else if row.Result != module.PatchSkipped {
			end.Patched = append(end.Patched, row.Guest)
		}
	}
	if end.RolledBack {
		end.RolledBackOn = h.Rollback.Last.Hosts
	}
	return end
}

func hasGuestsDown(s event.Summary) bool {
	return slices.ContainsFunc(s.Down, func(g module.GuestDown) bool { return g.Difference })
}

// rejectedBy names who has refused to let the next host start; "" unless that alone has ended the run.
func rejectedBy(h event.History) string {
	s := h.Summary
	hasFailure := slices.ContainsFunc(s.Steps, func(step event.StepSummary) bool {
		return slices.ContainsFunc(step.Hosts, func(host event.HostSummary) bool {
			return host.Status == event.Failed || host.Status == event.Unreachable
		})
	})
	stopped := h.Status == event.Refused || h.Status == event.Failed
	if !stopped || hasFailure || hasGuestsDown(s) || len(s.Refused)+len(s.Left) > 0 {
		return ""
	}
	host, _ := h.Terms.Find(func(t event.HostTerms) bool { return t.RejectedBy != "" })
	return host.RejectedBy
}

// fileName makes a name that stays inside its folder.
func fileName(name string) string {
	name = url.PathEscape(name)
	if name == "." || name == ".." || name == "" {
		return "_" + name
	}
	return name
}
