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

// cursor is how far this machine has followed a schedule. It only saves connections: the board decides.
type cursor struct {
	// Timing is the schedule as it was. After a change, its past firings are not missed ones.
	Timing  string    `json:"timing"`
	Settled time.Time `json:"settled"`
	// NotBefore is when the pending firing needs the next look.
	NotBefore time.Time `json:"not_before,omitzero"`
	// Terms are those of the schedule at that look. Others need a new approval, and so a look at once.
	Terms string `json:"terms,omitempty"`
	// Settings is a hash of the settings at the last tick that awaited an approved run. It has the same effect as Terms.
	Settings string `json:"settings,omitempty"`
	// Failing is since when the board cannot be reached.
	Failing time.Time `json:"failing,omitzero"`
	// Claimed says that the cluster had a scheduled run when the board was last read. That run may reboot the only node.
	Claimed bool `json:"claimed,omitempty"`
	// Orphan says that the timing changed while a firing was pending, or that this machine began to follow the schedule soon
	// after one. Its run may still need a takeover.
	Orphan bool `json:"orphan,omitempty"`
	// Soak is the state of a monitor.
	Soak soakMonitorState `json:"soak,omitzero"`
}

// firstLookBack lets the first tick of a schedule see a firing of the same minute.
const firstLookBack = 90 * time.Second

// folder creates the site's controller.ScheduleFolder.
func (s *Scheduler) folder() (string, error) {
	dir, err := s.c.ScheduleFolder(s.site)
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

// pending is the firing to look at. The zero time stands for that of an earlier timing: it is followed, but never started.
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
