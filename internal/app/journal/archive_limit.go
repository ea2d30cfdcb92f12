package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

const (
	// limitFile holds the number of runs that the archive keeps. Without it the archive keeps all, as earlier versions promised.
	limitFile    = "archive-limit"
	defaultLimit = "1000\n"
)

// createRunsFolder also limits the archive of a state folder that has never had a run.
func (s *Store) createRunsFolder() error {
	limit := filepath.Join(s.Dir, limitFile)
	isNew := missing(s.runs()) && missing(s.archive().Dir) && missing(limit)
	if err := os.MkdirAll(s.runs(), 0o700); err != nil || !isNew {
		return err
	}
	return safefile.WriteFile(limit, []byte(defaultLimit), 0o600)
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// trimArchive deletes the oldest runs beyond the limit. No resume, undo or rollback reads an archived run.
func (s *Store) trimArchive() error {
	text, err := os.ReadFile(filepath.Join(s.Dir, limitFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || limit < 1 {
		return fmt.Errorf("journal: %s: %q is not a positive number", limitFile, text)
	}
	archive := s.archive()
	ids, err := archive.ids()
	surplus := max(len(ids)-limit, 0)
	for _, id := range ids[:min(surplus, 2*pruneBatch)] { // more than one Prune adds, so a backlog shrinks
		err = errors.Join(err, os.RemoveAll(archive.folder(id)), os.RemoveAll(s.rollbacksOf(id)))
	}
	return err
}
