package journal

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// Store is the state folder's collection of runs.
type Store struct {
	// Dir is the state folder. It is made when the first run is.
	Dir string
	// Now gives the time; nil means the system's.
	Now func() time.Time
	// Random is the source of ids; nil means the system's.
	Random io.Reader
	// Policy says which runs are kept when a new one begins; the zero value means DefaultPolicy.
	Policy Policy
	// Labs lists the IDs of the labs that run now; it may be nil.
	Labs func() []string

	parent *Store          // of an archive
	scope  func(Meta) bool // see WithScope
}

// Meta is the invocation of a run, from which it can be resumed, and how it ended.
type Meta struct {
	ID         string            `json:"id"`
	Created    time.Time         `json:"created"`
	Command    string            `json:"command"` // apply, run, repl, release
	Files      []string          `json:"files,omitempty"`
	Folder     string            `json:"folder,omitempty"` // where the files are relative to
	Runbook    string            `json:"runbook,omitempty"`
	Cluster    string            `json:"cluster,omitempty"`
	VarFiles   []string          `json:"var_files,omitempty"`
	Vars       map[string]string `json:"vars,omitempty"` // those that are not sensitive
	Limit      []string          `json:"limit,omitempty"`
	Tags       []string          `json:"tags,omitempty"`
	SkipTags   []string          `json:"skip_tags,omitempty"`
	Only       []string          `json:"only,omitempty"`
	Accept     []string          `json:"accept,omitempty"`
	Arguments  []string          `json:"arguments,omitempty"` // of the runbook: NAME=VALUE
	Version    string            `json:"version,omitempty"`
	Controller string            `json:"controller,omitempty"` // user@host
	Lab        bool              `json:"lab,omitempty"`
	// LabID tells the labs of one site apart; "" for real hosts, and in older records.
	LabID string `json:"lab_id,omitempty"`
	// Schedule names the schedule that started the run; "" if the person in Controller did.
	Schedule string `json:"schedule,omitempty"`
	// Urgent says that the run had to beat a power failure. It is resumed only by its ID.
	Urgent bool `json:"urgent,omitempty"`
	// Detached says that the latest process of the run went into the background.
	Detached bool `json:"detached,omitempty"`
	// Resumed says who continued the run, the oldest first.
	Resumed []Resumption `json:"resumed,omitempty"`
	// Withheld are the sensitive values of the command line, which are not recorded: "--var NAME" or "--arg NAME".
	Withheld []string `json:"withheld,omitempty"`
	// Unconfirmed are flags that only a node's record has, and that could name a file or a program. Resuming needs them from the user.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	// Generation counts the processes that have written the run's record to nodes. The highest has the valid journal.
	Generation int `json:"generation,omitempty"`
	// Holder identifies this state folder among those that have the run; "" if the run began here.
	Holder string `json:"holder,omitempty"`
	// Remote is set while the journal is a copy of another controller's.
	Remote *Remote `json:"remote,omitempty"`
	// Sources are fingerprints of the parts of the site that the run was approved with, by name.
	Sources map[string]string `json:"sources,omitempty"`
	// Blocks are the origins of the run's rolling blocks, by their names. A later run finds its predecessor by them.
	Blocks map[string]string `json:"blocks,omitempty"`
	// HandedOver is set while a run that a person started waits for a process to go on with it.
	HandedOver *Handover `json:"handed_over,omitempty"`
	// Extra is for whoever starts runs; the journal does not read it.
	Extra map[string]string `json:"extra,omitempty"`
	// Ended is set once the run is over.
	Ended *Ended `json:"ended,omitempty"`
	// OutputRemoved is set once the host logs were removed because of their age.
	OutputRemoved bool `json:"output_removed,omitempty"`
}

// Handover is the stop of a run for a shutdown of its controller.
type Handover struct {
	At time.Time `json:"at"`
	// BeginBy is the end of its window, if it has one.
	BeginBy time.Time `json:"begin_by,omitzero"`
	// Unit says that a unit of its own resumes the run at the next boot.
	Unit bool `json:"unit,omitempty"`
}

// Ended is how a run ended, so that a list of runs need not read journals.
type Ended struct {
	At      time.Time    `json:"at"`
	Status  event.Status `json:"status"`
	Changes int          `json:"changes"`
	// Began says that a task was begun: a run that was refused or given up before has done nothing.
	Began    bool              `json:"began,omitempty"`
	Hosts    int               `json:"hosts"`
	Duration time.Duration     `json:"duration_ns"`
	Elapsed  time.Duration     `json:"elapsed_ns,omitempty"`
	Pending  []event.Pending   `json:"pending,omitempty"`
	Undone   []event.Undone    `json:"undone,omitempty"`
	Hooks    []event.HookState `json:"hooks,omitempty"`
	// RolledBack says that the run has taken its failed nodes back, which leaves nothing to resume.
	RolledBack   bool     `json:"rolled_back,omitempty"`
	RolledBackOn []string `json:"rolled_back_on,omitempty"`
	// Upgraded are the hosts that have the run's update, and can roll it back.
	Upgraded []string `json:"upgraded,omitempty"`
	// RejectedBy names who has stopped the run by refusing an approval; "" if anything else has gone wrong too.
	RejectedBy string `json:"rejected_by,omitempty"`
	// GuestsDown says that a guest that should run was down.
	GuestsDown bool `json:"guests_down,omitempty"`
	// TasksDone says that the run has failed, but has left nothing to resume.
	TasksDone bool `json:"tasks_done,omitempty"`
	// Unpatched are the machines that patching has left behind, and Patched those that need nothing more. Skipped ones are in neither.
	Unpatched []string `json:"unpatched,omitempty"`
	Patched   []string `json:"patched,omitempty"`
	// Exit is the exit code of the process; 0 also if that is not known.
	Exit int `json:"exit,omitempty"`
}

// State is what a run is in now.
type State string

// The states of a run. A run whose process went away before it was over is interrupted.
const (
	Running     State = "running"
	Interrupted State = "interrupted"
	Over        State = "over"
)

// Info is one line of a list of runs.
type Info struct {
	Meta
	State State `json:"state"`
	// Rollbacks are those of the run's update, by itself or by later runs.
	Rollbacks rollbacks.Fate `json:"rollbacks,omitempty"`
	// OldLab marks a run of a lab that has ended, while another lab runs. Nothing of such a run is left to resume or revert.
	OldLab bool `json:"-"`
	// Waited marks a run that was approved and then cancelled before its first task: while it waited for its window or for a lease.
	Waited bool `json:"-"`
}

// Status is the word for a list: how the run ended, or its state.
func (i Info) Status() string {
	if i.State == Over && i.Ended != nil {
		return string(i.Ended.Status)
	}
	return string(i.State)
}

// Elapsed is the time from the start of a run to its end, with all attempts and what lay between them; 0 until it has ended.
func (i Info) Elapsed() time.Duration {
	if i.Ended == nil {
		return 0
	}
	// Older versions did not store it.
	return cmp.Or(i.Ended.Elapsed, event.RunDone{Duration: i.Ended.Duration}.Elapsed(i.Created, i.Ended.At))
}

// NotFoundError is a run that does not exist, or an abbreviation that several have.
type NotFoundError struct {
	Prefix  string
	Matches []string
	// OtherSites says that there are runs, but none in the store's scope.
	OtherSites bool
}

func (e *NotFoundError) Error() string {
	if e.OtherSites {
		return "this site has no runs yet; `pxrun runs` lists the runs of all sites"
	}
	if e.Prefix == "" {
		return "there are no runs yet"
	}
	if len(e.Matches) == 0 {
		return fmt.Sprintf("there is no run %q; `pxrun runs` lists all runs", e.Prefix)
	}
	return fmt.Sprintf("the run ID %q is ambiguous: it could be %s", e.Prefix, strings.Join(e.Matches, " or "))
}

// BusyError is a run that another process is at.
type BusyError struct{ ID string }

func (e *BusyError) Error() string {
	return fmt.Sprintf("run %s is still running in another process", e.ID)
}

func (s *Store) now() time.Time {
	if s.Now == nil {
		return time.Now()
	}
	return s.Now()
}

func (s *Store) runs() string            { return filepath.Join(s.Dir, "runs") }
func (s *Store) folder(id string) string { return filepath.Join(s.runs(), id) }

// Create begins a run: it gets an id, a folder and the lock.
func (s *Store) Create(m Meta) (*Run, error) {
	random := s.Random
	if random == nil {
		random = rand.Reader
	}
	m.Created = s.now()
	id, err := ulid.New(ulid.Timestamp(m.Created), random)
	if err != nil {
		return nil, fmt.Errorf("journal: create a run ID: %w", err)
	}
	m.ID = id.String()
	if err := s.createRunsFolder(); err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	if err := os.Mkdir(s.folder(m.ID), 0o700); err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	if err := s.writeMeta(m); err != nil {
		return nil, err
	}
	run, err := s.open(m)
	if err != nil {
		return nil, err
	}
	// That an old run could not be removed is no reason not to begin a new one; the next one tries again.
	_, _ = s.Prune(cmp.Or(s.Policy, DefaultPolicy))
	return run, nil
}

// Resume takes up a run that is not going on any more. The record tells what its earlier processes left.
func (s *Store) Resume(id string) (*Run, *Record, error) {
	if s.holding(id) != s {
		return nil, nil, fmt.Errorf("run %s is archived and cannot be resumed: apply its runbook again", id)
	}
	m, err := s.readMeta(id)
	if err != nil {
		return nil, nil, err
	}
	run, err := s.open(m)
	if err != nil {
		return nil, nil, err
	}
	record, err := s.Load(id)
	if err != nil {
		return nil, nil, errors.Join(err, run.Close())
	}
	if err := run.recordMissedUndos(record); err != nil {
		return nil, nil, errors.Join(err, run.Close())
	}
	if err := s.addUndosStartedElsewhere(record); err != nil {
		return nil, nil, errors.Join(err, run.Close())
	}
	m, run.meta = record.Meta, record.Meta // as read under the lock
	if len(record.History.Pending) > 0 {   // other runs may have reverted some since
		pending, err := s.Pending()
		if err != nil {
			return nil, nil, errors.Join(err, run.Close())
		}
		record.History.Pending = slices.DeleteFunc(record.History.Pending, func(p event.Pending) bool {
			reverted := !slices.ContainsFunc(pending, func(q event.Pending) bool { return q.Run == p.Run && q.ID == p.ID && q.Undo.Host == p.Undo.Host })
			if reverted {
				record.History.Reverted(p)
			}
			return reverted
		})
	}
	for _, e := range record.Events {
		run.story.Add(e)
	}
	run.before = &restorePoint{meta: m, size: run.size, outputs: map[string][]byte{}}
	// It is no longer over. What it left in place is in its journal.
	run.meta.Ended, run.meta.Detached = nil, false
	if m.Remote != nil {
		run.meta.Remote = &Remote{Holder: m.Remote.Holder, Sizes: m.Remote.Sizes, Diverged: true}
	}
	if err := s.writeMeta(run.meta); err != nil {
		return nil, nil, errors.Join(err, run.Close())
	}
	return run, record, nil
}

// List gives all runs, the newest first. A folder that is not a run is passed over.
func (s *Store) List() ([]Info, error) {
	ids, err := s.ids()
	if err != nil {
		return nil, err
	}
	slices.Reverse(ids)
	all := make([]Info, 0, len(ids))
	for _, id := range ids {
		info, err := s.info(id)
		if err != nil {
			continue // half made, or removed a moment ago
		}
		all = append(all, info)
	}
	return all, nil
}

// ids are the runs from the oldest to the newest: that is the order of their ids.
func (s *Store) ids() ([]string, error) {
	entries, err := os.ReadDir(s.runs())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	var ids []string
	for _, e := range entries {
		if _, err := ulid.ParseStrict(e.Name()); err == nil && e.IsDir() {
			ids = append(ids, e.Name())
		}
	}
	slices.Sort(ids)
	return ids, nil
}

func (s *Store) info(id string) (Info, error) {
	m, err := s.readMeta(id)
	if err != nil {
		return Info{}, err
	}
	info := Info{Meta: m, State: Over, Rollbacks: s.readFate(m), OldLab: s.inOldLab(m)}
	if m.Ended == nil {
		info.State = Interrupted
	}
	if m.Ended != nil && !m.Ended.Began && m.Ended.Status == event.Cancelled {
		_, err := os.Stat(filepath.Join(s.folder(id), "plan.json"))
		info.Waited = err == nil
	}
	if s.busy(id) || m.Remote.live(s.now()) {
		info.State = Running
	}
	return info, nil
}

func (s *Store) inOldLab(m Meta) bool {
	if m.LabID == "" || s.Labs == nil {
		return false
	}
	running := s.Labs()
	return len(running) > 0 && !slices.Contains(running, m.LabID) && !s.busy(m.ID) // a temporary lab is not listed
}

// busy reports whether a process holds the run.
func (s *Store) busy(id string) bool {
	lock := flock.New(filepath.Join(s.folder(id), "lock"), flock.SetPermissions(0o600))
	defer lock.Close()
	free, err := lock.TryRLock()
	return err == nil && !free
}

// Bar keeps a run that is over, or was cut off, from being taken up again until end is called. A run that is going on is a *BusyError.
func (s *Store) Bar(id string) (end func(), err error) {
	m, err := s.readMeta(id)
	if err != nil {
		return nil, err
	}
	lock, err := s.claim(m.ID)
	if err != nil {
		return nil, err
	}
	return func() { _ = lock.Close() }, nil
}

// Dead reports whether a run of this machine is known to be no longer at work. controller is this machine.
func (s *Store) Dead(id, controller string) bool {
	m, err := s.readMeta(id)
	return err == nil && m.workedOnBy(controller) && !s.busy(id) && !m.Remote.live(s.now())
}

// Find gives the id of the run that a word means: an id, the beginning of one, its last characters, or "last".
func (s *Store) Find(word string) (string, error) {
	ids, err := s.allIDs()
	if err != nil {
		return "", err
	}
	if word == "last" || word == "" {
		return s.lastInScope(ids)
	}
	upper := strings.ToUpper(word)
	matches := lists.Filter(ids, func(id string) bool {
		return strings.HasPrefix(id, upper) || len(upper) >= 4 && strings.HasSuffix(id, upper)
	})
	if len(matches) == 1 {
		return matches[0], nil
	}
	return "", &NotFoundError{Prefix: word, Matches: matches}
}

// Pending gives the temporary changes of all runs that are still in place, the oldest first.
func (s *Store) Pending() ([]event.Pending, error) {
	ids, err := s.ids()
	if err != nil {
		return nil, err
	}
	return s.PendingAmong(ids)
}

// PendingAmong is Pending for a caller that leaves out runs which have ended without a pending or an undone change.
func (s *Store) PendingAmong(ids []string) ([]event.Pending, error) {
	var pending []event.Pending
	undone := map[event.Undone]time.Time{} // by when at the latest
	var takings []event.Taking
	for _, id := range ids {
		left, err := s.leftBy(id)
		if err != nil {
			return nil, err
		}
		pending, takings = append(pending, left.Pending...), append(takings, left.Takings...)
		for _, u := range left.Undone {
			if !left.Last.Before(undone[u]) {
				undone[u] = left.Last
			}
		}
	}
	event.Mark(pending, takings)
	pending = slices.DeleteFunc(pending, func(p event.Pending) bool {
		at, reverted := undone[event.Undone{Run: p.Run, Host: p.Undo.Host, ID: p.ID}]
		return reverted && !p.Since.After(at) && !p.Updated.After(at) // a resumed run may have made it again
	})
	slices.SortStableFunc(pending, func(a, b event.Pending) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Run, b.Run)) })
	return pending, nil
}

// leftBy gives what a run left in place, what it took back of other runs, and what it was at when it was cut off.
func (s *Store) leftBy(id string) (event.History, error) {
	m, err := s.readMeta(id)
	if err != nil {
		return event.History{}, nil //nolint:nilerr // half made: it cannot have changed anything
	}
	if s.inOldLab(m) {
		return event.History{}, nil
	}
	if m.Ended != nil {
		return event.History{Pending: m.Ended.Pending, Undone: m.Ended.Undone, Hooks: m.Ended.Hooks, Last: m.Ended.At}, nil
	}
	record, err := s.Load(id)
	if err != nil {
		return event.History{}, err
	}
	return record.History, nil
}

func (s *Store) readMeta(id string) (Meta, error) {
	var m Meta
	data, err := os.ReadFile(filepath.Join(s.folder(id), "meta.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return m, &NotFoundError{Prefix: id}
	}
	if err != nil {
		return m, fmt.Errorf("journal: %w", err)
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("journal: run %s: meta.json: %w", id, err)
	}
	m.ID = id
	return m, nil
}

func (s *Store) writeMeta(m Meta) error {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	if err := safefile.WriteFile(filepath.Join(s.folder(m.ID), "meta.json"), append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}
