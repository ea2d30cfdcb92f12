package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine/event"
)

// Policy says what becomes of old runs. Runs that are going on or that left a temporary change in place are not touched.
type Policy struct {
	// Count is how many of the newest runs stay out of the archive, however old they are.
	Count int
	// Age is how long a run keeps its output.
	Age time.Duration
}

// DefaultPolicy removes output after 90 days, and then archives all but the newest 200 runs.
var DefaultPolicy = Policy{Count: 200, Age: 90 * 24 * time.Hour}

// pruneBatch bounds the runs that one Prune changes, so that a backlog does not delay the run that is starting.
const pruneBatch = 32

// Prune removes the output of old runs, trims the archive, and returns the ids of those that it moved to the archive.
func (s *Store) Prune(p Policy) ([]string, error) {
	ids, err := s.ids()
	if err != nil {
		return nil, err
	}
	var archived []string
	var failed []error
	pending := sync.OnceValues(s.Pending)
	now := s.now()
	cutoff, changed := now.Add(-p.Age), 0
	for i, id := range ids { // the oldest first, so that a run that reverted something follows the one that left it
		if changed == pruneBatch || ulid.Time(ulid.MustParse(id).Time()).After(cutoff) {
			break
		}
		info, err := s.info(id)
		surplus := i < len(ids)-p.Count
		if err != nil || info.State == Running || info.OutputRemoved && !surplus {
			continue
		}
		left, err := s.leftBy(id)
		if err != nil || left.Last.After(cutoff) && !left.Last.After(now) { // it was resumed lately
			continue
		}
		if len(left.Pending) > 0 {
			still, err := pending()
			if err != nil || slices.ContainsFunc(still, func(u event.Pending) bool { return u.Run == id }) {
				continue
			}
		}
		// Without this run, what it reverted would count as pending again.
		needed := slices.ContainsFunc(left.Undone, func(u event.Undone) bool { return s.has(u.Run) })
		archive := surplus && !needed && !s.keeps(id)
		if info.OutputRemoved && !archive {
			continue
		}
		if err := s.retire(id, archive); err != nil {
			failed = append(failed, fmt.Errorf("journal: prune run %s: %w", id, err))
			continue
		}
		changed++
		if archive {
			archived = append(archived, id)
		}
	}
	if len(archived) > 0 {
		failed = append(failed, s.trimArchive())
	}
	return archived, errors.Join(failed...)
}

func (s *Store) keeps(id string) bool {
	kept, err := os.ReadDir(filepath.Join(s.folder(id), "kept"))
	return err == nil && len(kept) > 0
}

// retire removes a run's output. It takes the lock first: a run that somebody resumes just now stays as it is.
func (s *Store) retire(id string, archive bool) (err error) {
	lock, err := s.claim(id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	m, err := s.readMeta(id)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.folder(id), "hosts")); err != nil {
		return err
	}
	m.OutputRemoved = true
	if err := s.writeMeta(m); err != nil || !archive {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.folder(id), "plan.json")); err != nil {
		return err
	}
	return s.moveTo(s.archive(), id)
}
