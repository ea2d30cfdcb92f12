package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// rollbacksOf is the folder with one file for each run that has rolled an upgrade back. It is an index of those runs'
// journals. It lies outside the upgrade's folder, which may be imported later.
func (s *Store) rollbacksOf(upgrade string) string {
	if s.parent != nil {
		return s.parent.rollbacksOf(upgrade)
	}
	return filepath.Join(s.Dir, "rollbacks", upgrade)
}

// indexRollbacks notes what a run has rolled back of other runs.
func (s *Store) indexRollbacks(id string, h event.History) error {
	succeeded := h.Ended && (h.Status == event.OK || h.Status == event.Changed)
	for upgrade, r := range rollbacks.RollbacksIn(h.Rollback) {
		if upgrade == id || !ValidID(upgrade) {
			continue
		}
		r.Run = id
		r.Finished = succeeded || h.Rollback.Last.State.Over()
		if err := s.writeRollback(upgrade, r); err != nil {
			return fmt.Errorf("journal: record the rollback of run %s: %w", upgrade, err)
		}
	}
	return nil
}

func (s *Store) writeRollback(upgrade string, r rollbacks.Rollback) error {
	dir := s.rollbacksOf(upgrade)
	data, err := json.Marshal(r)
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return safefile.WriteFile(filepath.Join(dir, r.Run+".json"), data, 0o600)
}

// readFate lists the rollbacks of a run. A file that cannot be read counts as an unfinished rollback.
func (s *Store) readFate(m Meta) (fate rollbacks.Fate) {
	if m.Ended != nil && m.Ended.RolledBack {
		fate = rollbacks.Fate{{Run: m.ID, Hosts: m.Ended.RolledBackOn, Finished: true}}
	}
	dir := s.rollbacksOf(m.ID)
	files, _ := os.ReadDir(dir) // most runs have no such folder
	for _, file := range files {
		r := rollbacks.Rollback{Run: strings.TrimSuffix(file.Name(), ".json")}
		if !ValidID(r.Run) {
			continue
		}
		data, _ := os.ReadFile(filepath.Join(dir, file.Name()))
		_ = json.Unmarshal(data, &r)
		fate = append(fate, r)
	}
	return fate
}

// Upgraded lists the hosts that had the run's update at its end, and could roll it back.
func (i Info) Upgraded() []string {
	if i.Ended == nil {
		return nil
	}
	return i.Ended.Upgraded
}

// RollbackLabel says in a few words what became of the run's update; "" if it was not rolled back.
func (i Info) RollbackLabel() string { return i.Rollbacks.Label(i.Upgraded()) }
