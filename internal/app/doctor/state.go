package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/journal"
	"golang.org/x/sys/unix"
)

// minFreeMiB leaves space for the journal and the host logs of a large upgrade.
const minFreeMiB = 100

func (i Installation) checkState() []Finding {
	const subject = "state folder"
	dir := nearestExisting(i.StateDir)
	var disk unix.Statfs_t
	if err := cmp.Or(writable(dir), runsWritable(i.StateDir), unix.Statfs(dir, &disk)); err != nil {
		return []Finding{failure(subject, err.Error(), "make sure that this user owns the folder and its contents (chown -R), or specify another folder with --state-dir")}
	}
	free := uint64(disk.Bavail) * uint64(disk.Bsize) >> 20
	f := ok(subject, i.StateDir)
	switch {
	case free == 0:
		f = failure(subject, "the disk of "+i.StateDir+" is full", "free some space")
	case free < minFreeMiB:
		f = warning(subject, fmt.Sprintf("only %d MiB are free in %s", free, i.StateDir), "free some space")
	case dir != i.StateDir:
		f.Detail += " (the first run creates it)"
	}
	return append([]Finding{f}, i.checkRuns()...)
}

func nearestExisting(path string) string {
	for {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

func writable(dir string) error {
	if err := unix.Access(dir+"/", unix.R_OK|unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("cannot write to %s: %w", dir, err)
	}
	return nil
}

// runsWritable finds what a run under sudo leaves in a user's folder: runs that the user's own commands skip.
func runsWritable(state string) error {
	dir := filepath.Join(state, "runs")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err = cmp.Or(writable(dir), err)
	for _, e := range entries {
		if err == nil && e.IsDir() {
			err = writable(filepath.Join(dir, e.Name()))
		}
	}
	return err
}

func (i Installation) checkRuns() (all []Finding) {
	store := journal.Store{Dir: i.StateDir, Labs: i.Labs}
	runs, err := store.List()
	pending, failed := store.Pending()
	if err = cmp.Or(err, failed); err != nil {
		return []Finding{failure("runs", err.Error(), "restore the run's folder, or move it out of the state folder")}
	}
	left := map[string]bool{}
	for _, p := range pending {
		left[p.Run] = true
	}
	for _, r := range runs {
		subject, see := "run "+r.ID, "see pxrun runs show "+r.ID+i.Flags
		switch {
		case r.State == journal.Running:
			all = append(all, ok(subject, "running, started by version "+r.Version))
		case r.Lab:
		case left[r.ID]:
			all = append(all, warning(subject, "the run has left temporary changes in place", see))
		case r.State == journal.Interrupted:
			all = append(all, warning(subject, "it was interrupted", see))
		}
	}
	return all
}
