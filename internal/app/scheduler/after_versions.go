package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With same_versions in its after block, a schedule may install only the package versions that the cluster of another
// schedule, its predecessor, has tested. If the runbook can pin versions, it gets the list. Otherwise the run may
// start only if apt offers nothing untested.

// testedVersions returns the versions that the run must install, or nil if the runbook cannot pin versions. An error
// is the reason why the run may not start. lastSuccess and record describe the predecessor's last upgrade.
func (w *worker) testedVersions(
	ctx context.Context, predecessor *worker, lastSuccess schedule.Green, record soak.Record,
) (*module.TestedPackages, error) {
	states, stale, err := predecessor.readSoakedPackages(ctx, lastSuccess, record)
	switch {
	case err != nil:
		return nil, err
	case stale != "":
		return nil, fmt.Errorf("%s; the waiting period restarts with the next run of schedule %s", stale, predecessor.sch.Name)
	case !w.installsExactly(ctx):
		return nil, w.requireTestedVersions(ctx, predecessor.sch, versionsOf(states))
	}
	return testedBy([]firstWaveCluster{{predecessor.sch.Cluster, states}}), nil
}

// installsExactly reports whether the runbook can pin versions. It returns false if the runbook cannot be loaded.
func (w *worker) installsExactly(ctx context.Context) bool {
	doc, problems, err := w.controller.Read(ctx, w.Request(w.sch), controller.WithoutSecrets)
	if err != nil || problems.HasErrors() {
		return false
	}
	if script := doc.ScriptOf(w.sch.Runbook); script != nil {
		return script.Installs
	}
	rb, problems := doc.Runbook(w.sch.Runbook)
	return !problems.HasErrors() && slices.ContainsFunc(rb.Steps, pinsPackages)
}

func pinsPackages(step engine.Step) bool {
	switch s := step.(type) {
	case *engine.Task:
		return s.Module.Spec().PinsPackages
	case *engine.Parallel:
		return slices.ContainsFunc(s.Steps, pinsPackages)
	case *engine.Rolling:
		return slices.ContainsFunc(s.Steps, pinsPackages)
	}
	return false
}

// requireTestedVersions fails unless apt offers only tested versions. It is for runbooks that cannot pin versions,
// such as those that upgrade with a command.
func (w *worker) requireTestedVersions(ctx context.Context, predecessor schedule.Schedule, tested schedule.Versions) error {
	states, err := w.readPackages(ctx, w.sch.Cluster, refreshLists)
	if err != nil {
		return err
	}
	for _, host := range slices.Sorted(maps.Keys(states)) {
		if why := states[host].Unknown; why != "" {
			return fmt.Errorf("%s: %s", host, why)
		}
		updates := map[string]string{}
		for _, c := range states[host].Upgrade.Installs {
			updates[c.Name] = c.To
		}
		if untested := tested.Untested(updates); len(untested) > 0 {
			return fmt.Errorf("%s would install %s that schedule %s has not tested, such as %s", host, packages.Count(len(untested)), predecessor.Name, untested[0])
		}
	}
	return nil
}

// refreshLists fetches the package lists and marks them as fresh, so that the run installs from the lists that were
// compared. The mark is the modification time of their folder. A failed fetch sets it to 1970.
var refreshLists = transport.Command{
	Script:  `if apt-get -q -o APT::Update::Error-Mode=any update; then touch -c /var/lib/apt/lists; else touch -c -d @0 /var/lib/apt/lists; exit 1; fi`,
	Mutates: true, Timeout: 10 * time.Minute,
}
