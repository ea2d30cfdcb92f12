package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that a schedule block upgrades the cluster "test" first, and "prod" in a second wave. The block is called a family,
// and has one member for each cluster. Each update passes through all waves in one numbered round.
//
// No central store says how far a round has come. This file reads each cluster's own board, and lists the members in a Rollout.
//
// The board of test only says that its upgrade has succeeded. Three more questions decide whether prod may start:
//
//  1. Has it had an incident, such as a crashed guest? That blocks its own wave and all later waves.
//  2. Is it healthy? If not, the later waves wait.
//  3. Does it still have the packages that its upgrade installed, the "tested packages"? This concerns only the first wave,
//     whose versions the other waves install.
//
// Health is judged by the exit code that `pxrun status` would give. The run of prod keeps checking the others for incidents.

// Families lists the schedule blocks that upgrade in waves.
func (s *Scheduler) Families() (names []string) {
	for _, d := range s.doc.Schedules {
		if d.Wave != nil {
			names = append(names, d.Family)
		}
	}
	return slices.Compact(names)
}

// ExamineRollout is readRollout for a status view. It also checks the upgraded clusters for incidents and health problems.
func (s *Scheduler) ExamineRollout(ctx context.Context, family string) (schedule.Rollout, error) {
	members, err := s.Schedules(family)
	if err != nil {
		return nil, err
	}
	reading := ctx
	if deadline, ok := ctx.Deadline(); ok { // a silent cluster must leave time to examine the others
		var cancel context.CancelFunc
		reading, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	r := s.readBoards(reading, members)
	s.readBegunRounds(ctx, r)
	s.examineClusters(ctx, r, readOnly)
	return r, nil
}

// readRollout reads the progress of all clusters, including what is known about the unreachable ones.
func (s *Scheduler) readRollout(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	r := s.readBoards(ctx, members)
	s.readBegunRounds(ctx, r)
	return r
}

func (s *Scheduler) readBoards(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	return wait.All(members, maxConnections, func(sch schedule.Schedule) schedule.Member {
		w := s.newWorker(sch, nil)
		defer w.board.Close()
		w.members = members
		return w.readMember(ctx)
	})
}

// readMember reads the progress of the worker's cluster. If that fails, Member.ReadError has the reason.
func (w *worker) readMember(ctx context.Context) schedule.Member {
	m := schedule.Member{Schedule: w.sch, Now: w.controller.Now()}
	b, now, err := w.board.Read(ctx)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		return m
	}
	// The board does not know of a manual `pxrun resume`, so correct this copy of its entry from the run's own record.
	entry := b.Entry(w.sch.Name)
	run := w.fetchRecord(ctx, w.sch, entry.OpenRun(now))
	if outcome, resumeHasEnded := w.resumedOutcomeWithVersions(ctx, run); resumeHasEnded {
		entry.Amend(outcome)
	} else if run != nil && run.State == journal.Running { // An entry shows a running upgrade as a claim.
		entry.Take(schedule.Claim{Firing: schedule.Firing{Run: run.ID}}, now, schedule.Holder{Controller: run.LastBy()})
	}
	m.Entry, m.Round, m.Now = *entry, b.Round(w.sch.Name), now
	m.Approved = b.Approved(w.sch.Name)
	return m
}

// readBegunRounds finds out whether an unreachable cluster has begun the update, which may be why it is down. Before "prod"
// starts, it writes the round's number to a record on "test". That record can still be read when "prod" is down.
func (s *Scheduler) readBegunRounds(ctx context.Context, r schedule.Rollout) {
	anyUnreachable := slices.ContainsFunc(r, func(m schedule.Member) bool { return m.ReadError != "" })
	first, found := lists.Find(r, func(m schedule.Member) bool { return r.InFirstWave(m) && m.ReadError == "" })
	if !anyUnreachable || !found {
		return
	}
	w := s.newWorker(first.Schedule, nil)
	defer w.board.Close()
	record, err := w.soakStore().Read(ctx)
	if err != nil || record.Began[first.Cluster] < first.Round.Number {
		return // A record that lacks even its own cluster's round is incomplete. Older releases of pxrun did not write the numbers.
	}
	for i, m := range r {
		r[i].BegunRound = new(record.Began[m.Cluster])
	}
}

// accessMode says whether a check of a cluster may store what it finds on that cluster.
type accessMode int

const (
	readOnly  accessMode = iota // for plans and status views
	readWrite                   // for runs, which store incidents and their acceptances
)

// examineClusters examines all clusters in parallel, and updates r. It returns the tested packages of the first wave, or nil
// if any cluster of that wave has none.
func (s *Scheduler) examineClusters(ctx context.Context, r schedule.Rollout, mode accessMode) (firstWave []firstWaveCluster) {
	type examinedCluster struct {
		member         schedule.Member
		testedPackages map[string]packages.State
	}
	results := wait.All(r, maxConnections, func(m schedule.Member) examinedCluster {
		w := s.newWorker(m.Schedule, nil)
		defer w.board.Close()
		tested := w.examineCluster(ctx, r, &m, mode)
		return examinedCluster{m, tested}
	})
	for i, examined := range results {
		r[i] = examined.member
		if r.InFirstWave(examined.member) {
			firstWave = append(firstWave, firstWaveCluster{cluster: examined.member.Cluster, nodes: examined.testedPackages})
		}
	}
	if slices.ContainsFunc(firstWave, func(c firstWaveCluster) bool { return c.nodes == nil }) {
		return nil
	}
	return firstWave
}

// examineCluster asks the three questions about m, the worker's cluster. It omits those whose answer could block no cluster.
// It returns the packages by node if the third answer is yes, and otherwise nil.
func (w *worker) examineCluster(ctx context.Context, r schedule.Rollout, m *schedule.Member, mode accessMode) map[string]packages.State {
	waiting := clustersStillToFollow(r, *m)
	if m.ReadError != "" || len(waiting) == 0 {
		return nil
	}
	lastUpgrade, err := w.fillIncidents(ctx, r, m, mode)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		m.BegunRound = nil // Its progress is unknown, so the cluster counts as one that may have the update.
		return nil
	}

	isUpgraded := r.Stage(*m).Done()
	laterWaveWaits := slices.ContainsFunc(waiting, func(other schedule.Member) bool { return other.Wave != m.Wave })
	if !isUpgraded || !laterWaveWaits {
		return nil
	}
	m.HealthProblem, m.Accept = w.checkHealth(ctx, m.Schedule)

	if !r.InFirstWave(*m) {
		return nil
	}
	lastSuccess := *m.Green
	tested, whyNotTested, err := w.readSoakedPackages(ctx, lastSuccess, lastUpgrade)
	if err != nil {
		m.HealthProblem = cmp.Or(m.HealthProblem, "the packages of cluster "+m.Cluster+" cannot be read")
		return nil
	}
	m.Stale = whyNotTested
	return tested
}

// clustersStillToFollow lists the other clusters, in the wave of m or a later wave, that still need the upgrade.
func clustersStillToFollow(r schedule.Rollout, m schedule.Member) []schedule.Member {
	startOfWave := len(r.EarlierWaves(m))
	return lists.Filter(r[startOfWave:], func(other schedule.Member) bool { return other.Cluster != m.Cluster && !r.Stage(other).Done() })
}

// fillIncidents stores in m the incidents that block other clusters. It returns the record of the cluster's last upgrade.
func (w *worker) fillIncidents(ctx context.Context, r schedule.Rollout, m *schedule.Member, mode accessMode) (soak.Record, error) {
	lastUpgrade, err := w.readSoakRecord(ctx, *m, mode)
	if err != nil {
		return lastUpgrade, err
	}
	var found []incident.Incident
	if r.OthersLackUpdate(*m, lastUpgrade.Round) {
		found = w.incidentsSinceUpgrade(ctx, *m, lastUpgrade, mode)
	}
	m.SoakRound = lastUpgrade.Round
	accepted := w.policy(m.Cluster)
	storeOnCluster := mode == readWrite
	// The first list has the incidents since the upgrade, and the second those that have stopped an upgrade halfway.
	m.Incidents, m.StoppingIncidents, err = w.soakStore().BlockingIncidents(ctx, lastUpgrade, found, accepted, storeOnCluster)
	return lastUpgrade, err
}

// checkHealth returns the reason why a cluster is unhealthy, or "". The reason omits measured values, so it stays the same
// while the problem lasts. accept lists the problems to accept, if that would end the hold.
func (s *Scheduler) checkHealth(ctx context.Context, sch schedule.Schedule) (reason string, accept []string) {
	status := s.controller.ReadStatusVia(ctx, s.net, s.doc, s.Request(sch))
	if status.Code() == engine.ExitDone {
		return "", nil
	}
	status.Report.Findings = slices.DeleteFunc(status.Report.Findings, func(f pve.Finding) bool { return f.UpgradeSafe })
	code := status.Code()
	if code == engine.ExitDone {
		return "", nil
	}

	names, acceptable := holdingProblems(status.Report.Findings)
	reason = fmt.Sprintf("cluster %s is not healthy (%s)", sch.Cluster, cmp.Or(strings.Join(names, ", "), "no connection"))
	hasTemporaryChanges := len(status.Left) > 0
	acceptingEndsHold := len(names) > 0 && acceptable && !hasTemporaryChanges && code != engine.ExitUnreachable
	if acceptingEndsHold {
		return reason, names
	}
	if hasOnlyUnfinishedWork := code == engine.ExitLeft; hasOnlyUnfinishedWork {
		return "cluster " + sch.Cluster + " has a node out of service, or temporary changes that were not reverted", nil
	}
	return reason, nil
}

// holdingProblems names the unaccepted problems that put later waves on hold. It omits a problem whose cause is also
// listed. acceptable is true if the user may accept all of them.
func holdingProblems(findings []pve.Finding) (names []string, acceptable bool) {
	blocking := lists.Filter(findings, func(f pve.Finding) bool {
		outOfService := f.Check == "service" || f.Check == "maintenance"
		return f.Accepted == "" && (f.Severity == pve.Critical || outOfService)
	})
	all := lists.Map(blocking, func(f pve.Finding) string { return f.Name })
	acceptable = true
	for _, f := range blocking {
		explains := func(cause checks.Problem) bool { return cause.Name() != f.Name && slices.Contains(all, cause.Name()) }
		if !slices.ContainsFunc(f.Problem().Causes, explains) {
			names = lists.AppendNew(names, f.Name)
			acceptable = acceptable && f.Problem().Acceptable()
		}
	}
	slices.Sort(names)
	return names, acceptable
}

// otherClustersTimeout limits incidentsElsewhere, because a node stays drained meanwhile.
const otherClustersTimeout = 2 * time.Minute

// incidentsElsewhere returns the incidents of other clusters that block the worker's running upgrade.
// It also blocks the package versions that other clusters have rolled back meanwhile, so that the remaining nodes skip them.
func (w *worker) incidentsElsewhere(ctx context.Context) (found []incident.Incident, err error) {
	ctx, cancel := context.WithTimeout(ctx, otherClustersTimeout)
	defer cancel()
	r := w.readBoards(ctx, w.members)
	own := r[w.memberIndex()]
	others := lists.Filter(r, func(m schedule.Member) bool { return m.Cluster != own.Cluster })
	results := wait.All(others, maxConnections, func(other schedule.Member) incidentsOrError {
		return w.readIncidentsOfOther(ctx, r, own, other)
	})
	blockErr := w.inheritBlockedVersions(ctx, clustersAhead(r, own)...)
	errs := []error{blockErr}
	for i, result := range results {
		found = append(found, result.incidents...)
		if result.err != nil {
			errs = append(errs, fmt.Errorf("cluster %s: %w", others[i].Cluster, result.err))
		}
	}
	return found, errors.Join(errs...)
}

type incidentsOrError struct {
	incidents []incident.Incident
	err       error
}

func (s *Scheduler) readIncidentsOfOther(ctx context.Context, r schedule.Rollout, own, other schedule.Member) incidentsOrError {
	if other.ReadError != "" {
		return incidentsOrError{err: errors.New(other.ReadError)}
	}
	if hasSameUpdate := other.Round.Number == own.Round.Number; !hasSameUpdate {
		return incidentsOrError{}
	}
	w := s.newWorker(other.Schedule, nil)
	defer w.board.Close()
	_, err := w.fillIncidents(ctx, r, &other, readWrite)
	return incidentsOrError{other.IncidentsBlocking(own), err}
}
