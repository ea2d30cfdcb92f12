package journal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// Remote is what the nodes last said of a run that another controller worked on.
type Remote struct {
	// Holder is that controller's Meta.Holder.
	Holder string `json:"holder,omitempty"`
	// Sizes are those of the copies that were read, by host.
	Sizes map[string]int64 `json:"sizes,omitempty"`
	// Closed says that the process has ended, and that all it wrote was read.
	Closed bool `json:"closed,omitempty"`
	// LiveUntil is when its last heartbeat expires, by this machine's clock.
	LiveUntil time.Time `json:"live_until,omitzero"`
	Question  *Question `json:"question,omitempty"`
	// Diverged says that a local attempt to resume has added to the journal without getting the lease.
	Diverged bool `json:"diverged,omitempty"`
}

func (r *Remote) live(now time.Time) bool { return r != nil && now.Before(r.LiveUntil) }

// Info describes one run without reading its journal.
func (s *Store) Info(id string) (Info, error) {
	if !ValidID(id) {
		return Info{}, &NotFoundError{Prefix: id}
	}
	return s.holding(id).info(id)
}

// ValidID reports whether id has the form of a run's id, which is safe as a file name.
func ValidID(id string) bool {
	parsed, err := ulid.ParseStrict(id)
	return err == nil && parsed.String() == id
}

// Import stores another controller's journal of a run, whose events fold to h. A journal that was written here is kept beside it.
// A run that a local process holds is a *BusyError.
func (s *Store) Import(m Meta, lines []byte, h event.History) (err error) {
	if !ValidID(m.ID) {
		return fmt.Errorf("journal: invalid run id %q", m.ID)
	}
	dir := s.folder(m.ID)
	if err := errors.Join(s.createRunsFolder(), os.MkdirAll(dir, 0o700)); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	lock, err := s.claim(m.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	file := filepath.Join(dir, "journal.jsonl")
	m.Holder, m.Ended = rand.Text()[:10], nil
	if old, err := s.readMeta(m.ID); err == nil {
		if old.Generation > m.Generation {
			return nil // it was resumed here since the nodes were read
		}
		same := old.Generation == m.Generation && old.Remote != nil && !old.Remote.Diverged && old.Remote.Holder == m.Remote.Holder
		if have, err := os.Stat(file); err == nil && same && have.Size() > int64(len(lines)) {
			return nil // the nodes with the longest copies are down
		}
		if m.Holder = old.Holder; old.Remote == nil {
			err := os.Rename(file, filepath.Join(dir, fmt.Sprintf("journal.%d.jsonl", old.Generation)))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("journal: %w", err)
			}
		}
	}
	if err := safefile.WriteFile(file, lines, 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	if err := s.indexRollbacks(m.ID, h); err != nil {
		return err
	}
	if h.Ended {
		m.Ended = endOf(h)
	}
	return s.writeMeta(m)
}

// BeganHere reports whether the run was started with this state folder. The record of any other run came from the nodes.
func (m Meta) BeganHere() bool { return m.Holder == "" }
