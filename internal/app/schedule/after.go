package schedule

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Versions are the installed packages of a cluster: by node, then by name.
type Versions map[string]map[string]string

// Fingerprint changes when any package of any node does.
func (v Versions) Fingerprint() string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, v))) // fmt sorts maps
}

// Untested lists the updates, given as name and version, to a version that no node of v has. A package that no node of v has at
// all cannot be tested there, and is not listed.
func (v Versions) Untested(updates map[string]string) []string {
	var untested []string
	for _, name := range slices.Sorted(maps.Keys(updates)) {
		var tested []string
		for _, node := range v {
			if version, ok := node[name]; ok {
				tested = append(tested, version)
			}
		}
		if len(tested) > 0 && !slices.Contains(tested, updates[name]) {
			untested = append(untested, fmt.Sprintf("%s %s (tested: %s)", name, updates[name], slices.Max(tested)))
		}
	}
	return untested
}

// Ready returns the start of the day on which the waiting period of the after block ends. g is the other schedule's
// series of successes. Days are calendar days: with three days, a run that ends on Monday at 03:00 allows a run on
// Thursday at 02:00.
func (s Schedule) Ready(g Green) time.Time {
	return wallclock.FirstInstant(wallclock.Midnight(wallclock.Of(g.Since.In(s.Location))).AddDate(0, 0, s.After.Days), s.Location)
}
