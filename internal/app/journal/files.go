package journal

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// Revision changes when a file does, and costs no more than a stat. It is zero for a file that cannot be found.
type Revision struct{ modified, size, rolledBack int64 }

func revisionOf(path string) Revision {
	info, err := os.Stat(path)
	if err != nil {
		return Revision{}
	}
	return Revision{modified: info.ModTime().UnixNano(), size: info.Size()}
}

// IDs lists all runs, with those of the archive, the oldest first.
func (s *Store) IDs() ([]string, error) { return s.allIDs() }

// ListRevision is the revision of IDs.
func (s *Store) ListRevision() [2]Revision {
	return [2]Revision{revisionOf(s.runs()), revisionOf(s.archive().runs())}
}

// Revision is that of a run's Meta. It also changes when Import replaces the journal, and with each rollback of the run.
func (s *Store) Revision(id string) Revision {
	if !ValidID(id) {
		return Revision{}
	}
	if r := revisionOf(filepath.Join(s.folder(id), "meta.json")); r != (Revision{}) {
		r.rolledBack = revisionOf(s.rollbacksOf(id)).modified
		return r
	}
	return revisionOf(filepath.Join(s.archive().folder(id), "meta.json"))
}

// Archived reports whether a run is in the archive.
func (s *Store) Archived(id string) bool { return s.holding(id) != s }

// PlanFile is where the approved plan of a run is, if it has one.
func (s *Store) PlanFile(id string) string { return filepath.Join(s.Folder(id), "plan.json") }

// LogFile is where the log of a host is, if it has one. No name leads out of the run's folder.
func (s *Store) LogFile(id, host string) string {
	return filepath.Join(s.Folder(id), "hosts", fileName(host)+".log")
}

// LogSizes are the sizes of a run's logs, by host.
func (s *Store) LogSizes(id string) (map[string]int64, error) {
	entries, err := os.ReadDir(filepath.Join(s.Folder(id), "hosts"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		name, isLog := strings.CutSuffix(e.Name(), ".log")
		host, invalid := url.PathUnescape(name)
		if info, err := e.Info(); err == nil && invalid == nil && isLog {
			sizes[host] = info.Size()
		}
	}
	return sizes, nil
}
