package scheduler

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// cursor is a local file that records how far this machine has processed a schedule. It only lets a tick avoid
// connections; the board is authoritative.
type cursor struct {
	// Timing is the schedule's cron expression, zone, cluster and enabled flag. A change resets the cursor, so that
	// earlier due times do not count as missed.
	Timing  string    `json:"timing"`
	Settled time.Time `json:"settled"`
	// NotBefore is the time of the next check of the pending run.
	NotBefore time.Time `json:"not_before,omitzero"`
	// Terms is Schedule.Terms at the last check. A change needs a new approval, and so causes a check at once.
	Terms string `json:"terms,omitempty"`
	// Settings is a hash of the settings at the last tick that awaited an approved run. It has the same effect as Terms.
	Settings string `json:"settings,omitempty"`
	// Failing is since when the board cannot be reached.
	Failing time.Time `json:"failing,omitzero"`
	// Claimed says that the cluster had a scheduled run when the board was last read. That run may reboot the only node.
	Claimed bool `json:"claimed,omitempty"`
	// Orphan is true if an earlier run may still need a takeover: the timing changed while a run was pending, or this
	// machine first saw the schedule shortly after a due time.
	Orphan bool `json:"orphan,omitempty"`
	// Soak is the state of a monitor.
	Soak soakMonitorState `json:"soak,omitzero"`
}

// firstLookBack lets the first tick of a schedule see a scheduled run of the same minute.
const firstLookBack = 90 * time.Second

// createStateFolder creates the site's controller.ScheduleFolder.
func (s *Scheduler) createStateFolder() (string, error) {
	dir, err := s.controller.ScheduleFolder(s.site)
	if err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// loadCursor reads a cursor, or starts one now.
func loadCursor(dir string, sch schedule.Schedule, now time.Time) (cursor, error) {
	timing := fmt.Sprintf("%s %s %s %t", sch.Cron, sch.Location, sch.Cluster, sch.Enabled)
	var c cursor
	text, err := os.ReadFile(filepath.Join(dir, sch.Name+".json"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	ahead := time.Hour // a cursor further in the future was written while the clock was wrong
	if sch.Approval != nil {
		ahead += sch.Approval.Before
	}
	if json.Unmarshal(text, &c) == nil && c.Timing == timing && max(c.Settled.Sub(now), c.NotBefore.Sub(now)) < ahead {
		if c.Terms != sch.Terms() {
			c.Terms, c.NotBefore = sch.Terms(), time.Time{}
		}
		return c, nil
	}
	c = cursor{Timing: timing, Terms: sch.Terms(), Settled: now.Add(-firstLookBack), Orphan: c.Orphan || !c.NotBefore.IsZero()}
	c.Orphan = c.Orphan || (len(text) == 0 && sch.MayBeRunning(now))
	return c, c.save(dir, sch.Name)
}

// pending returns the due time to check. The zero time stands for an orphaned run, which may be taken over but is
// never started.
func (c cursor) pending(sch schedule.Schedule, now time.Time) (time.Time, bool) {
	due, ok := sch.Pending(c.Settled, now)
	if !ok && c.Orphan && !isDigest(sch) {
		return time.Time{}, true
	}
	return due, ok
}

func (c cursor) save(dir, name string) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return safefile.WriteFile(filepath.Join(dir, name+".json"), text, 0o600)
}

// workLock is held by the process of this machine that works on a schedule.
func workLock(dir, name string) *flock.Flock {
	return flock.New(filepath.Join(dir, name+".lock"), flock.SetPermissions(0o600))
}
