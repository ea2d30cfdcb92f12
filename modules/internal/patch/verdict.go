package patch

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// ErrBroken marks a failure that apt or a check has reported. A guest that does not answer has reported none.
var ErrBroken = errors.New("the guest is not healthy")

// Judge returns ErrBroken if dpkg has not finished, or if a service that ran before is broken now. Both texts are outputs of
// the step "services".
func (s State) Judge(before, now string) error {
	if s.Unfinished != "" {
		return fmt.Errorf("%w: dpkg has not finished %s", ErrBroken, s.Unfinished)
	}
	units := pve.ParseUnitProperties(now)
	for _, old := range pve.ParseUnitProperties(before) {
		unit := lists.First(units, func(u map[string]string) bool { return u["Id"] == old["Id"] })
		// A service in a restart loop may never show as failed.
		restarts := unit["SubState"] == "auto-restart" || unit != nil && unit["NRestarts"] != "0"
		switch {
		case old["SubState"] != "running":
		case strings.HasPrefix(unit["SubState"], "start") && !restarts: // A database may need long for its recovery.
			return fmt.Errorf("%s is still starting", old["Id"])
		case unit["SubState"] == "failed", restarts && old["NRestarts"] == "0":
			return fmt.Errorf("%w: %s has failed", ErrBroken, old["Id"])
		case unit["SubState"] != "running" && !restarts && !runsOnDemand(old):
			return fmt.Errorf("%w: %s no longer runs", ErrBroken, old["Id"])
		}
	}
	return nil
}

// runsOnDemand reports whether a service may exit when it is idle, as PackageKit and the job of a timer do.
func runsOnDemand(unit map[string]string) bool {
	fileState := unit["UnitFileState"]
	return unit["TriggeredBy"] != "" || unit["Type"] == "dbus" || fileState == "static" || fileState == "transient"
}

// Attempt is what this process knows about a guest's upgrade.
type Attempt struct {
	// OwnSnapshot says that this process took the snapshot before the upgrade began, and is no resume.
	OwnSnapshot bool
	// SnapshotAt is in seconds since 1970, because the monotonic clock stops while the controller sleeps.
	SnapshotAt int64
	// Changed is Installation.Changed.
	Changed bool
}

// RollbackObstacle says why the guest must not be rolled back after a failure, or returns "".
func (a Attempt) RollbackObstacle(failure error, now time.Time, within time.Duration) string {
	switch {
	case within == 0:
		return "a rollback discards the guest's writes, and rollback_within is 0s"
	case !a.OwnSnapshot:
		return "that needs a new snapshot, and a run that is not resumed"
	case !a.Changed:
		return "dpkg is not known to have changed anything"
	case !errors.Is(failure, ErrBroken):
		return "neither apt nor a check of the guest has reported a failure"
	case now.Sub(time.Unix(a.SnapshotAt, 0)) >= within:
		return "the snapshot is older than rollback_within allows"
	}
	return ""
}
