package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
)

// packagePins holds the exact package versions that the run may install, and the nodes that it upgrades without a
// drain.
type packagePins struct {
	mu sync.Mutex
	event.Packages
	inPlace []expect.InPlace
}

// proposedPackages holds the versions that a plan shows, until the approval pins them. packagePins.mu guards it.
type proposedPackages struct {
	sets     map[event.TaskHost][]module.Version
	inPlace  []expect.InPlace
	approved bool
}

// initPackagePins takes over the versions of an earlier process of the run, or records those that a new run is bound to.
func (e *Engine) initPackagePins(ctx context.Context) {
	e.packages.mu.Lock()
	defer e.packages.mu.Unlock()
	if e.cfg.Past != nil {
		e.packages.Packages = e.cfg.Past.Packages
		e.packages.inPlace = slices.Clone(e.cfg.Past.InPlace)
	}
	if e.cfg.Tested != nil && e.packages.Tested == nil {
		e.packages.Tested = e.cfg.Tested
		e.tell(ctx, "", "", *e.cfg.Tested)
	}
}

// approvePackages pins the sets that the plan of a book has shown.
func (e *Engine) approvePackages(ctx context.Context, b *book) {
	e.packages.mu.Lock()
	defer e.packages.mu.Unlock()
	e.pinVersions(ctx, b.proposed.sets)
	e.recordInPlace(ctx, b.proposed.inPlace...)
	b.proposed = proposedPackages{approved: true}
}

// pinVersions pins package versions and writes them to the journal. The caller must hold e.packages.mu. If the journal
// cannot be written, the run stops at its next change.
func (e *Engine) pinVersions(ctx context.Context, sets map[event.TaskHost][]module.Version) {
	for _, set := range (event.Packages{Sets: sets}).Grouped() {
		e.packages.Packages = e.packages.With(set)
		e.tell(ctx, "", "", set)
	}
}

// packageSetKey returns the key of a host's pinned versions. It names the next task that uses the module installer, or
// the current task if there is none.
func (t *target) packageSetKey(installer, host string) event.TaskHost {
	return event.TaskHost{Task: cmp.Or(t.nextTaskUsing(host, installer), t.n).task.Path, Host: host}
}

// nextTaskUsing finds the first task on a host, from this one on, that has one of the modules. It is nil if there is none.
func (t *target) nextTaskUsing(host string, modules ...string) *node {
	for _, n := range t.b.nodes[t.n.index:] {
		n.mu.Lock()
		on := n.hosts == nil || slices.Contains(n.hosts, host)
		n.mu.Unlock()
		if on && slices.Contains(modules, n.spec.Name) && n.left == "" {
			return n
		}
	}
	return nil
}

// NextModule implements module.PackageKeeper.
func (t *target) NextModule(host string, among ...string) string {
	if n := t.nextTaskUsing(host, among...); n != nil {
		return n.spec.Name
	}
	return ""
}

// PinnedPackages implements module.PackageKeeper.
func (t *target) PinnedPackages(installer, host string) ([]module.Version, bool) {
	key := t.packageSetKey(installer, host)
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	set, ok := t.e.packages.Sets[key]
	return set, ok
}

// PinPackages implements module.PackageKeeper.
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

// TestedPackages implements module.PackageKeeper.
func (t *target) TestedPackages() *module.TestedPackages {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return t.e.packages.Tested
}
