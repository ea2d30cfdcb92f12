package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/pool"
)

// checkAfterBlock returns the reason why the schedule's after block prevents a run, or "", and the notification event
// for it. An unfinished waiting period is an ordinary skip. Any other reason needs attention, because the cluster
// would silently miss its updates.
func (w *worker) checkAfterBlock(ctx context.Context) (reason, moment string) {
	w.tested, w.afterHold = nil, schedule.Hold{}
	w.inWaitingPeriod = false
	if w.sch.After == nil {
		return "", ""
	}
	sch, err := w.findSchedule(w.sch.After.Schedule)
	if err != nil {
		return err.Error(), event.MomentAttention
	}
	first := w.newWorker(sch, nil)
	defer first.board.close()
	m := first.readMember(ctx)
	switch {
	case m.Unread != "":
		return "schedule " + m.Name + ": " + m.Unread, event.MomentAttention
	case m.Claim != nil:
		return "the last run of schedule " + m.Name + " has not finished", event.MomentAttention
	case m.Green == nil:
		return "schedule " + m.Name + " has not run yet, or its last run did not succeed", event.MomentAttention
	}
	record, err := w.holdOnIncidents(ctx, first, m)
	switch {
	case err != nil:
		return "schedule " + m.Name + ": " + err.Error(), event.MomentAttention
	case w.afterHold.Cause != schedule.NoHold:
		return w.afterHold.Reason, event.MomentAttention
	case m.Now.Before(w.sch.Ready(*m.Green)):
		w.inWaitingPeriod = true
		return fmt.Sprintf("the waiting period after schedule %s has not ended; it started %s",
			m.Name, w.sch.Stamp(m.Green.Since)), event.MomentSkipped
	case !w.sch.After.SameVersions:
	case m.Green.Versions == "":
		return "the last run of schedule " + m.Name + " recorded no package versions; its next run will record them",
			event.MomentAttention
	default:
		if w.tested, err = w.testedVersions(ctx, first, *m.Green, record); err != nil {
			return err.Error(), event.MomentAttention
		}
	}
	return "", ""
}

// holdOnIncidents sets w.hold if the cluster of first, the schedule in the after block, has had incidents with an
// update that the worker's cluster still lacks.
func (w *worker) holdOnIncidents(ctx context.Context, first *worker, m schedule.Member) (soak.Record, error) {
	if !waitsForSoakOf(w.sch, first.sch) {
		return soak.Record{}, nil
	}
	record, err := first.readSoakRecord(ctx, m, true)
	if err != nil {
		return record, err
	}
	current := record
	if w.hasFollowed(ctx, w.sch, record) {
		current = soak.Record{Accepted: record.Accepted}
	}
	policy := w.incidentPolicy(m.Cluster, w.sch)
	ofSoak, stopped, err := first.soakStore().Holding(ctx, current, first.incidentsSinceUpgrade(ctx, m, current, true), policy, true)
	if open := slices.Concat(ofSoak, stopped); len(open) > 0 {
		w.afterHold = schedule.IncidentsOf(m.Cluster, open)
		w.afterHold.By, w.afterHold.Of = first.sch, w.sch
	}
	return record, err
}

// refreshLists fetches the package lists and dates them, so that the run installs from the lists that were compared.
var refreshLists = transport.Command{
	Script:  `if apt-get -q -o APT::Update::Error-Mode=any update; then touch -c /var/lib/apt/lists; else touch -c -d @0 /var/lib/apt/lists; exit 1; fi`,
	Mutates: true, Timeout: 10 * time.Minute,
}

// testedVersions reads what the first schedule's cluster has been running since its last good run.
func (w *worker) testedVersions(
	ctx context.Context, first *worker, green schedule.Green, record soak.Record,
) (*module.TestedPackages, error) {
	states, stale, err := first.readSoakedPackages(ctx, green, record)
	switch {
	case err != nil:
		return nil, err
	case stale != "":
		return nil, fmt.Errorf("%s; the waiting period restarts with the next run of schedule %s", stale, first.sch.Name)
	case !w.installsExactly(ctx):
		return nil, w.requireTestedVersions(ctx, first.sch, versionsOf(states))
	}
	return testedBy([]firstWaveCluster{{first.sch.Cluster, states}}), nil
}

// testedFor returns the package versions that the first wave's clusters have tested for a cluster; nil without
// leaders.
func (s *Scheduler) testedFor(ctx context.Context, cluster string, leaders []firstWaveCluster) *module.TestedPackages {
	if len(leaders) == 0 {
		return nil
	}
	if len(mostSimilarClusters(leaders, leaders[0].nodes)) < len(leaders) {
		own, _ := s.readPackages(ctx, cluster) // its run reports the nodes that do not answer
		leaders = mostSimilarClusters(leaders, own)
	}
	return testedBy(leaders)
}

// mostSimilarClusters narrows leaders to those with the same Debian release as nodes, and then to those with the same
// repositories. A filter that would leave no leader is skipped.
func mostSimilarClusters(leaders []firstWaveCluster, nodes map[string]packages.State) []firstWaveCluster {
	for _, trait := range []func(packages.State) string{
		func(s packages.State) string { return s.OS.Codename },
		func(s packages.State) string { return s.RepositoriesOf("pve") },
	} {
		own := lists.Map(slices.Collect(maps.Values(nodes)), trait)
		shares := func(s packages.State) bool { return slices.Contains(own, trait(s)) }
		same := lists.Filter(leaders, func(l firstWaveCluster) bool {
			return slices.ContainsFunc(slices.Collect(maps.Values(l.nodes)), shares)
		})
		if len(same) > 0 {
			leaders = same
		}
	}
	return leaders
}

// testedBy has the newest version of each package on the nodes of some clusters, and the kernels that these run.
func testedBy(leaders []firstWaveCluster) *module.TestedPackages {
	tested := &module.TestedPackages{
		By:       "cluster " + strings.Join(lists.Map(leaders, func(l firstWaveCluster) string { return l.cluster }), ", "),
		Versions: map[string]string{}, Sources: map[string]string{},
	}
	keepNewest := func(versions map[string]string, name, version string) {
		if name != "" && !packages.AtLeast(versions[name], version) {
			versions[name] = version
		}
	}
	for _, l := range leaders {
		for _, s := range l.nodes {
			tested.Kernels = lists.AppendNew(tested.Kernels, s.Boot.Running)
			tested.Repositories = lists.AppendNew(tested.Repositories, s.Repositories()...)
			for name, version := range s.Versions {
				keepNewest(tested.Versions, name, version)
				keepNewest(tested.Sources, s.Sources[name].Name, s.Sources[name].Version)
			}
		}
	}
	slices.Sort(tested.Kernels)
	slices.Sort(tested.Repositories)
	return tested
}

// installsExactly reports whether the schedule's runbook upgrades with a module that keeps to the tested versions.
func (w *worker) installsExactly(ctx context.Context) bool {
	doc, problems, err := w.controller.Read(ctx, w.Request(w.sch), false)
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
func (w *worker) requireTestedVersions(ctx context.Context, first schedule.Schedule, tested schedule.Versions) error {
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

// readPackageFingerprint identifies the packages after a run; "" if no other schedule depends on them.
func (w *worker) readPackageFingerprint(ctx context.Context, checks ...transport.Command) string {
	leads := len(w.members) > 0 && w.members[0].Wave == w.sch.Wave
	if !leads && !slices.ContainsFunc(w.doc.Schedules, func(other runbooks.Schedule) bool {
		return other.After != nil && other.After.Schedule == w.sch.Name && other.After.SameVersions
	}) {
		return ""
	}
	states, err := w.readPackages(ctx, w.sch.Cluster, checks...)
	if err != nil {
		w.controller.View.Warn("the schedules that depend on " + w.sch.Name + " will wait for its next run: " + err.Error())
		return ""
	}
	return versionsOf(states).Fingerprint()
}

// versionsOf returns the package versions by node. A running kernel that is not the newest is listed like a package,
// because a kernel's waiting period starts when it boots.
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
			if s.isAcceptedOffline(h, err) {
				return nil
			}
			if err != nil {
				return fmt.Errorf("read the packages of %s: %w", h.Name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			states[h.Name] = state
			return nil
		})
	}
	err := p.Wait()
	if err == nil && len(states) == 0 {
		err = fmt.Errorf("no node of cluster %s is reachable", cluster)
	}
	return states, err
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
