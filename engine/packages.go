package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A run installs exactly the package versions that its plan has shown, even if a repository gets newer ones meanwhile:
//
//  1. During planning, a module proposes versions with PinPackages.
//  2. After the approval, approvePackages pins them, and writes them to the journal for a resume.
//  3. The task that installs them asks for PinnedPackages.
//
// A set is the list of versions that one task installs on one host.
// The exported methods implement module.Upgrade. Their parameter installer is the name of the installing module.

// packagePins holds the sets that the run may install. inPlace lists the nodes that the run upgrades without a drain.
type packagePins struct {
	mu sync.Mutex
	event.Packages
	inPlace []module.InPlace
	stays   []module.Stays
}

// proposedPackages holds the versions that a plan shows, until the approval pins them. packagePins.mu guards it.
type proposedPackages struct {
	sets     map[event.TaskHost][]module.Version
	inPlace  []module.InPlace
	stays    []module.Stays
	approved bool
}

// initPackagePins takes over the versions of an earlier process of the run. It also records Config.Tested: the versions that
// another cluster has tested, to which this run is restricted.
func (e *Engine) initPackagePins(ctx context.Context) {
	e.packages.mu.Lock()
	defer e.packages.mu.Unlock()
	if e.cfg.Past != nil {
		e.packages.Packages = e.cfg.Past.Packages
		e.packages.inPlace = slices.Clone(e.cfg.Past.InPlace)
		e.packages.stays = e.cfg.Past.Stays
	}
	if e.cfg.Tested != nil && e.packages.Tested == nil {
		e.packages.Tested = e.cfg.Tested
		e.tell(ctx, noStep, noHost, *e.cfg.Tested)
	}
}

// approvePackages pins the sets that the plan of runbook b has shown.
func (e *Engine) approvePackages(ctx context.Context, b *book) {
	e.packages.mu.Lock()
	defer e.packages.mu.Unlock()
	e.pinVersions(ctx, b.proposed.sets)
	e.recordInPlace(ctx, b.proposed.inPlace...)
	e.recordStays(ctx, b.proposed.stays...)
	b.proposed = proposedPackages{approved: true}
}

// pinVersions pins package versions and writes them to the journal. The caller must hold e.packages.mu. If the journal
// cannot be written, the run stops at its next change.
func (e *Engine) pinVersions(ctx context.Context, sets map[event.TaskHost][]module.Version) {
	for _, set := range (event.Packages{Sets: sets}).Grouped() {
		e.packages.Packages = e.packages.With(set)
		e.tell(ctx, noStep, noHost, set)
	}
}

// packageSetKey returns the key of a host's pinned versions. A download pins versions for a later installation, so the key
// names the next installing task, or the current task if there is none.
func (t *target) packageSetKey(installer, host string) event.TaskHost {
	return event.TaskHost{Task: cmp.Or(t.nextTaskUsing(host, installer), t.n).task.Path, Host: host}
}

// nextTaskUsing finds the first task on a host, from this one on, that has one of the modules. It is nil if there is none.
func (t *target) nextTaskUsing(host string, modules ...string) *node {
	for _, n := range t.b.nodes[t.n.index:] {
		if n.includes(host) && slices.Contains(modules, n.spec.Name) && n.isSelectedForRun() {
			return n
		}
	}
	return nil
}

// NextModule returns which of the given modules runs next on a host, or "".
func (t *target) NextModule(host string, among ...string) string {
	if n := t.nextTaskUsing(host, among...); n != nil {
		return n.spec.Name
	}
	return ""
}

// PinnedPackages returns the pinned versions of a host, and whether it has any.
func (t *target) PinnedPackages(installer, host string) ([]module.Version, bool) {
	key := t.packageSetKey(installer, host)
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	set, ok := t.e.packages.Sets[key]
	return set, ok
}

// PinPackages proposes versions, or pins them at once if the plan is already approved.
func (t *target) PinPackages(installer string, byHost map[string][]module.Version) {
	sets := make(map[event.TaskHost][]module.Version, len(byHost))
	for host, set := range byHost {
		sets[t.packageSetKey(installer, host)] = set
	}
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	switch proposed := &t.b.proposed; {
	case proposed.approved:
		t.e.pinVersions(context.Background(), sets)
	case proposed.sets == nil:
		proposed.sets = sets
	default:
		maps.Copy(proposed.sets, sets)
	}
}

// TestedPackages returns the versions that another cluster has tested, or nil.
func (t *target) TestedPackages() *module.TestedPackages {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return t.e.packages.Tested
}
