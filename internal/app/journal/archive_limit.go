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

// ArchiveLimit returns the number of runs that the archive keeps, or 0 if it keeps all runs.
func (s *Store) ArchiveLimit() (int, error) {
	path := filepath.Join(s.Dir, limitFile)
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("cannot read the archive limit: %w", err)
	}
	text := strings.TrimSpace(string(content))
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 {
		return 0, fmt.Errorf("invalid limit %q in %s: must be a positive number of runs", text, path)
	}
	return limit, nil
}

// trimArchive deletes the oldest runs beyond the limit. No resume, undo or rollback reads an archived run.
func (s *Store) trimArchive() error {
	limit, err := s.ArchiveLimit()
	if err != nil || limit == 0 {
		return err
	}
	archive := s.archive()
	ids, err := archive.ids()
	surplus := max(len(ids)-limit, 0)
	for _, id := range ids[:min(surplus, 2*pruneBatch)] { // more than one Prune adds, so a backlog shrinks
		err = errors.Join(err, os.RemoveAll(archive.folder(id)), os.RemoveAll(s.rollbacksOf(id)))
	}
	return err
}
