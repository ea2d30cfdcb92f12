package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/pool"
)

// unmet says why the schedule's after block holds a firing back, and at which moment that is reported; "" if it does not. Waiting
// out the days is normal. Everything else would keep the cluster from its updates unnoticed.
func (w *worker) unmet(ctx context.Context) (reason, moment string) {
	if w.tested = nil; w.sch.After == nil {
		return "", ""
	}
	first, err := w.find(w.sch.After.Schedule)
	if err != nil {
		return err.Error(), event.MomentAttention
	}
	st := w.store(first.Cluster)
	defer st.close()
	b, now, err := st.read(ctx)
	if err != nil {
		return "schedule " + first.Name + ": " + err.Error(), event.MomentAttention
	}
	switch e := b.Entry(first.Name); {
	case e.Claim != nil:
		return "the last run of schedule " + first.Name + " has not ended", event.MomentAttention
	case e.Green == nil:
		return "schedule " + first.Name + " has not run yet, or its last run did not succeed", event.MomentAttention
	case now.Before(w.sch.Ready(*e.Green)):
		return fmt.Sprintf("schedule %s has succeeded only since %s", first.Name, w.sch.Stamp(e.Green.Since)), event.MomentSkipped
	case !w.sch.After.SameVersions:
	case e.Green.Versions == "":
		return "the last run of schedule " + first.Name + " recorded no package versions; its next run will", event.MomentAttention
	default:
		if w.tested, err = w.testedVersions(ctx, first, *e.Green); err != nil {
			return err.Error(), event.MomentAttention
		}
	}
	return "", ""
}

// refreshLists fetches the package lists and dates them, so that the run installs from the lists that were compared.
var refreshLists = transport.Command{
	Script:  `if apt-get -q -o APT::Update::Error-Mode=any update; then touch -c /var/lib/apt/lists; else touch -c -d @0 /var/lib/apt/lists; exit 1; fi`,
	Mutates: true, Timeout: 10 * time.Minute,
}

// testedVersions reads what the first schedule's cluster has been running since its last good run. The board has only the
// fingerprint of that.
func (w *worker) testedVersions(ctx context.Context, first schedule.Schedule, green schedule.Green) (*module.TestedPackages, error) {
	states, err := w.readPackages(ctx, first.Cluster)
	if err != nil {
		return nil, err
	}
	if versionsOf(states).Fingerprint() != green.Versions {
		return nil, fmt.Errorf("the packages or running kernels of cluster %s are not those that schedule %s last recorded", first.Cluster, first.Name)
	}
	if !w.installsExactly(ctx) {
		return nil, w.sameVersions(ctx, first, versionsOf(states))
	}
	return testedBy("cluster "+first.Cluster, states), nil
}

// testedBy has the newest version of each package on the nodes of some clusters, and the kernels that these run.
func testedBy(who string, clusters ...map[string]packages.State) *module.TestedPackages {
	tested := &module.TestedPackages{By: who, Versions: map[string]string{}}
	for _, nodes := range clusters {
		for _, s := range nodes {
			tested.Kernels = append(tested.Kernels, s.Boot.Running)
			for name, version := range s.Versions {
				if !packages.AtLeast(tested.Versions[name], version) {
					tested.Versions[name] = version
				}
			}
		}
	}
	slices.Sort(tested.Kernels)
	tested.Kernels = slices.Compact(tested.Kernels)
	return tested
}

// installsExactly reports whether the schedule's runbook upgrades with a module that keeps to the tested versions.
func (w *worker) installsExactly(ctx context.Context) bool {
	doc, problems, err := w.c.Read(ctx, w.Request(w.sch), false)
	if err != nil || problems.HasErrors() {
		return false
	}
	if script := doc.ScriptOf(w.sch.Runbook); script != nil {
		return script.Installs
	}
	rb, problems := doc.Runbook(w.sch.Runbook)
	return !problems.HasErrors() && slices.ContainsFunc(rb.Steps, installs)
}

func installs(step engine.Step) bool {
	switch s := step.(type) {
	case *engine.Task:
		return s.Module.Spec().PinsPackages
	case *engine.Parallel:
		return slices.ContainsFunc(s.Steps, installs)
	case *engine.Rolling:
		return slices.ContainsFunc(s.Steps, installs)
	}
	return false
}

// sameVersions is for a runbook that upgrades in its own way, as with a command. It fails unless apt offers the tested versions.
func (w *worker) sameVersions(ctx context.Context, first schedule.Schedule, tested schedule.Versions) error {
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
			return fmt.Errorf("%s would install %s that schedule %s has not tested, such as %s", host, packages.Count(len(untested)), first.Name, untested[0])
		}
	}
	return nil
}

// fingerprint identifies the packages after a run; "" if no other schedule depends on them.
func (w *worker) fingerprint(ctx context.Context, checks ...transport.Command) string {
	leads := len(w.members) > 0 && w.members[0].Wave == w.sch.Wave
	if !leads && !slices.ContainsFunc(w.doc.Schedules, func(other runbooks.Schedule) bool {
		return other.After != nil && other.After.Schedule == w.sch.Name && other.After.SameVersions
	}) {
		return ""
	}
	states, err := w.readPackages(ctx, w.sch.Cluster, checks...)
	if err != nil {
		w.c.View.Warn("the schedules after " + w.sch.Name + " will wait for its next run: " + err.Error())
		return ""
	}
	return versionsOf(states).Fingerprint()
}

// versionsOf counts a running kernel that is not the newest like a package: the days of a kernel begin with its boot.
func versionsOf(states map[string]packages.State) schedule.Versions {
	versions := schedule.Versions{}
	for host, s := range states {
		versions[host] = maps.Clone(s.Versions)
		if all := s.Boot.Kernels; len(all) > 0 && s.Boot.Running != all[len(all)-1] {
			versions[host]["running kernel"] = s.Boot.Running
		}
	}
	return versions
}

// readPackages reads all nodes of a cluster at once, after running some commands on each.
func (s *Scheduler) readPackages(ctx context.Context, cluster string, before ...transport.Command) (map[string]packages.State, error) {
	var mu sync.Mutex
	states := map[string]packages.State{}
	p := pool.New().WithErrors().WithFirstError().WithMaxGoroutines(maxConnections)
	for _, h := range s.hosts(cluster) {
		p.Go(func() error {
			state, err := s.packagesOf(ctx, h, before)
			if err != nil {
				return fmt.Errorf("read the packages of %s: %w", h.Name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			states[h.Name] = state
			return nil
		})
	}
	return states, p.Wait()
}

func (s *Scheduler) packagesOf(ctx context.Context, h inventory.Host, before []transport.Command) (packages.State, error) {
	conn, err := s.net.Open(ctx, h)
	if err != nil {
		return packages.State{}, err
	}
	defer func() { _ = conn.Close() }() // every command has answered
	for _, c := range before {
		r, err := conn.Run(ctx, c)
		if err = cmp.Or(err, r.Err(c)); err != nil {
			return packages.State{}, err
		}
	}
	r, err := conn.Run(ctx, packages.Probe())
	if err != nil {
		return packages.State{}, err
	}
	return packages.Read(r)
}
