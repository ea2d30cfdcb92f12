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

// Families lists the schedule blocks that upgrade in waves.
func (s *Scheduler) Families() (names []string) {
	for _, d := range s.doc.Schedules {
		if d.Wave != nil {
			names = append(names, d.Family)
		}
	}
	return slices.Compact(names)
}

// Rollout reads how far the waves of a schedule block are, and examines the clusters that others wait for.
func (s *Scheduler) Rollout(ctx context.Context, family string) (schedule.Rollout, error) {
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
	s.examineClusters(ctx, r, false)
	return r, nil
}

// readRollout reads the boards of all clusters in parallel. A manually resumed run counts with its final outcome.
func (s *Scheduler) readRollout(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	r := s.readBoards(ctx, members)
	s.readBegunRounds(ctx, r)
	return r
}

func (s *Scheduler) readBoards(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	return wait.All(members, maxConnections, func(sch schedule.Schedule) schedule.Member {
		w := s.newWorker(sch, nil)
		defer w.board.close()
		w.members = members
		return w.readMember(ctx)
	})
}

func (w *worker) readMember(ctx context.Context) schedule.Member {
	m := schedule.Member{Schedule: w.sch, Now: w.controller.Now()}
	b, now, err := w.board.read(ctx)
	if err != nil {
		m.Unread = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		return m
	}
	e := b.Entry(w.sch.Name)
	record := w.readUnfinishedRun(ctx, w.sch, e, now)
	if o, ok := w.resumedOutcomeWithVersions(ctx, record); ok {
		e.Amend(o)
	} else if record != nil && record.State == journal.Running { // its claim may have ended long ago
		e.Take(schedule.Claim{Firing: schedule.Firing{Run: record.ID}}, now, schedule.Holder{Controller: record.LastBy()})
	}
	m.Entry, m.Round, m.Now = *e, b.Round(w.sch.Name), now
	m.Approved = b.Approved(w.sch.Name)
	return m
}

// readBegunRounds sets Member.Began from the first wave's record, if some cluster is unreachable.
func (s *Scheduler) readBegunRounds(ctx context.Context, r schedule.Rollout) {
	silent := slices.ContainsFunc(r, func(m schedule.Member) bool { return m.Unread != "" })
	first, found := lists.Find(r, func(m schedule.Member) bool { return r.First(m) && m.Unread == "" })
	if !silent || !found {
		return
	}
	w := s.newWorker(first.Schedule, nil)
	defer w.board.close()
	record, err := w.soakStore().Read(ctx)
	if err != nil || record.Began[first.Cluster] < first.Round.Number { // older releases do not record this
		return
	}
	for i, m := range r {
		r[i].Began = new(record.Began[m.Cluster])
	}
}

// firstWaveCluster is a cluster that upgrades first, with the packages that have soaked on its nodes.
type firstWaveCluster struct {
	cluster string
	nodes   map[string]packages.State
}

// examineClusters adds to r the incidents and health problems of the clusters that others wait for. If keep is true,
// it stores the incidents and their acceptances on the clusters. It returns the first wave's clusters, or nil unless
// all of them are upgraded and unchanged.
func (s *Scheduler) examineClusters(ctx context.Context, r schedule.Rollout, keep bool) (leaders []firstWaveCluster) {
	type result struct {
		member schedule.Member
		nodes  map[string]packages.State
	}
	results := wait.All(r, maxConnections, func(m schedule.Member) result {
		w := s.newWorker(m.Schedule, nil)
		defer w.board.close()
		nodes := w.examineCluster(ctx, r, &m, keep)
		return result{m, nodes}
	})
	for i, found := range results {
		r[i] = found.member
		if r.First(found.member) {
			leaders = append(leaders, firstWaveCluster{found.member.Cluster, found.nodes})
		}
	}
	if slices.ContainsFunc(leaders, func(l firstWaveCluster) bool { return l.nodes == nil }) {
		return nil
	}
	return leaders
}

// examineCluster examines the worker's cluster and updates m. It returns the packages if the cluster is in the first
// wave, upgraded and unchanged.
func (w *worker) examineCluster(
	ctx context.Context, r schedule.Rollout, m *schedule.Member, keep bool,
) map[string]packages.State {
	open := func(o schedule.Member) bool { return o.Cluster != m.Cluster && !r.Stage(o).Done() }
	if m.Unread != "" || !slices.ContainsFunc(r[len(r.Before(*m)):], open) {
		return nil
	}
	record, err := w.findIncidents(ctx, r, m, keep)
	if err != nil {
		m.Unread, m.Began = oneLine(w.controller.Secrets.Redact(transport.Explain(err))), nil
		return nil
	}
	waitsBehind := func(o schedule.Member) bool { return o.Wave != m.Wave && open(o) }
	if !r.Stage(*m).Done() || !slices.ContainsFunc(r[len(r.Before(*m)):], waitsBehind) {
		return nil
	}
	m.Unwell, m.Accept = w.checkHealth(ctx, m.Schedule)
	if !r.First(*m) {
		return nil
	}
	nodes, stale, err := w.readSoakedPackages(ctx, *m.Green, record)
	if err != nil {
		m.Unwell = cmp.Or(m.Unwell, "the packages of cluster "+m.Cluster+" cannot be read")
		return nil
	}
	m.Stale = stale
	return nodes
}

func (w *worker) findIncidents(
	ctx context.Context, r schedule.Rollout, m *schedule.Member, keep bool,
) (soak.Record, error) {
	record, err := w.readSoakRecord(ctx, *m, keep)
	if err != nil {
		return record, err
	}
	var found []incident.Incident
	if r.Awaited(*m, record.Round) {
		found = w.incidentsSinceUpgrade(ctx, *m, record, keep)
	}
	m.Soak = record.Round
	m.Incidents, m.Stopped, err = w.soakStore().Holding(ctx, record, found, w.incidentPolicy(m.Cluster, m.Schedule), keep)
	return record, err
}

// otherClustersTimeout limits the check of other clusters, because a node stays drained meanwhile.
const otherClustersTimeout = 2 * time.Minute

// incidentsElsewhere returns the incidents of the other clusters in the same round. A running upgrade calls it.
func (w *worker) incidentsElsewhere(ctx context.Context) ([]incident.Incident, error) {
	ctx, cancel := context.WithTimeout(ctx, otherClustersTimeout)
	defer cancel()
	r := w.readBoards(ctx, w.members)
	me := r[w.memberIndex()]
	type look struct {
		found []incident.Incident
		err   error
	}
	others := lists.Filter(r, func(m schedule.Member) bool { return m.Cluster != me.Cluster })
	looks := wait.All(others, maxConnections, func(m schedule.Member) look {
		if m.Unread != "" {
			return look{err: errors.New(m.Unread)}
		}
		if m.Round.Number != me.Round.Number {
			return look{}
		}
		other := w.newWorker(m.Schedule, nil)
		defer other.board.close()
		_, err := other.findIncidents(ctx, r, &m, true)
		return look{m.Against(me), err}
	})
	var found []incident.Incident
	unread := []error{w.inheritBlockedVersions(ctx, clustersAhead(r, me)...)} // the remaining nodes skip versions that were rolled back meanwhile
	for i, l := range looks {
		found = append(found, l.found...)
		if l.err != nil {
			unread = append(unread, fmt.Errorf("cluster %s: %w", others[i].Cluster, l.err))
		}
	}
	return found, errors.Join(unread...)
}

// checkHealth returns the reason why pxrun status finds a cluster unhealthy, or "". The reason omits measured values,
// so it stays the same while the problem lasts. accept lists the problems to accept, if that would end the hold.
func (s *Scheduler) checkHealth(ctx context.Context, sch schedule.Schedule) (reason string, accept []string) {
	status := s.controller.StatusOver(ctx, s.net, s.doc, s.Request(sch))
	if status.Code() == engine.ExitDone {
		return "", nil
	}
	status.Report = status.Report.Under(s.healthPolicy(ctx, sch))
	names, acceptable := holdingProblems(status.Report.Findings)
	code := status.Code()
	if acceptable && len(status.Left) == 0 && code != engine.ExitUnreachable {
		accept = names
	}
	switch {
	case code == engine.ExitDone:
		return "", nil
	case code == engine.ExitLeft && len(accept) == 0:
		return "cluster " + sch.Cluster + " has a node out of service, or temporary changes that were not reverted", nil
	}
	return fmt.Sprintf("cluster %s is not healthy (%s)", sch.Cluster, cmp.Or(strings.Join(names, ", "), "no connection")), accept
}

// holdingProblems names the findings that hold a wave, without those that another of them explains.
func holdingProblems(findings []pve.Finding) (names []string, acceptable bool) {
	open := lists.Filter(findings, func(f pve.Finding) bool {
		left := f.Check == "service" || f.Check == "maintenance"
		return f.Accepted == "" && (f.Severity == pve.Critical || left)
	})
	all := lists.Map(open, func(f pve.Finding) string { return f.Name })
	acceptable = true
	for _, f := range open {
		explains := func(cause checks.Problem) bool { return cause.Name() != f.Name && slices.Contains(all, cause.Name()) }
		if !slices.ContainsFunc(f.Problem().Causes, explains) {
			names = lists.AppendNew(names, f.Name)
			acceptable = acceptable && f.Problem().Acceptable()
		}
	}
	slices.Sort(names)
	return names, acceptable
}
