package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// In an upgrade in waves, the boards only say which clusters are upgraded. Before another cluster follows, the
// upgraded clusters are also examined: for incidents since their upgrade (such as a crashed guest), for their health,
// and in the first wave for changed packages. The results go into each cluster's schedule.Member, from which package
// schedule decides who may start. Member.ReadError is the reason why a cluster could not be read.

// accessMode says whether a check of a cluster may store what it finds on that cluster.
type accessMode int

const (
	readOnly  accessMode = iota // for plans and status views
	readWrite                   // for runs
)

// examineClusters adds to r the incidents and health problems of the clusters that others wait for. With readWrite,
// it stores the incidents and their acceptances on the clusters. It returns the first wave's clusters, or nil unless
// all of them are upgraded and unchanged.
func (s *Scheduler) examineClusters(ctx context.Context, r schedule.Rollout, mode accessMode) (firstWave []firstWaveCluster) {
	type result struct {
		member schedule.Member
		nodes  map[string]packages.State
	}
	results := wait.All(r, maxConnections, func(m schedule.Member) result {
		w := s.newWorker(m.Schedule, nil)
		defer w.board.Close()
		nodes := w.examineCluster(ctx, r, &m, mode)
		return result{m, nodes}
	})
	for i, found := range results {
		r[i] = found.member
		if r.InFirstWave(found.member) {
			firstWave = append(firstWave, firstWaveCluster{found.member.Cluster, found.nodes})
		}
	}
	if slices.ContainsFunc(firstWave, func(l firstWaveCluster) bool { return l.nodes == nil }) {
		return nil
	}
	return firstWave
}

// examineCluster examines the worker's cluster and updates m. It returns the packages if the cluster is in the first
// wave, upgraded and unchanged.
func (w *worker) examineCluster(
	ctx context.Context, r schedule.Rollout, m *schedule.Member, mode accessMode,
) map[string]packages.State {
	sameOrLaterWaves := r[len(r.EarlierWaves(*m)):] // r is sorted by wave
	needsUpgrade := func(other schedule.Member) bool { return other.Cluster != m.Cluster && !r.Stage(other).Done() }
	// Incidents block the same and later waves, so they only matter while one of those clusters needs the upgrade.
	if m.ReadError != "" || !slices.ContainsFunc(sameOrLaterWaves, needsUpgrade) {
		return nil
	}
	record, err := w.findIncidents(ctx, r, m, mode)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		m.BegunRound = nil // unknown, so the cluster counts as one that may have the update
		return nil
	}

	// Health only blocks later waves, once this cluster is upgraded.
	waitsInLaterWave := func(other schedule.Member) bool { return other.Wave != m.Wave && needsUpgrade(other) }
	if !r.Stage(*m).Done() || !slices.ContainsFunc(sameOrLaterWaves, waitsInLaterWave) {
		return nil
	}
	m.HealthProblem, m.Accept = w.checkHealth(ctx, m.Schedule)

	// Only the first wave decides which versions the others install. Green describes its successful run.
	if !r.InFirstWave(*m) {
		return nil
	}
	nodes, stale, err := w.readSoakedPackages(ctx, *m.Green, record) // if the packages have changed, nodes is nil and stale says why
	if err != nil {
		m.HealthProblem = cmp.Or(m.HealthProblem, "the packages of cluster "+m.Cluster+" cannot be read")
		return nil
	}
	m.Stale = stale
	return nodes
}

// findIncidents sets the incidents in m that block other clusters, and returns the record of the cluster's last
// upgrade.
func (w *worker) findIncidents(
	ctx context.Context, r schedule.Rollout, m *schedule.Member, mode accessMode,
) (soak.Record, error) {
	record, err := w.readSoakRecord(ctx, *m, mode)
	if err != nil {
		return record, err
	}
	var found []incident.Incident
	if r.OthersLackUpdate(*m, record.Round) {
		found = w.incidentsSinceUpgrade(ctx, *m, record, mode)
	}
	m.SoakRound = record.Round
	accepted := w.incidentPolicy(m.Cluster, m.Schedule)
	storeOnCluster := mode == readWrite
	// The first list has the incidents since the upgrade, and the second those that have stopped an upgrade halfway.
	m.Incidents, m.StoppingIncidents, err = w.soakStore().BlockingIncidents(ctx, record, found, accepted, storeOnCluster)
	return record, err
}

// otherClustersTimeout limits the check of other clusters, because a node stays drained meanwhile.
const otherClustersTimeout = 2 * time.Minute

// incidentsElsewhere returns the incidents of the other clusters in the same round. A running upgrade calls it.
// It also blocks the package versions that other clusters have rolled back meanwhile, so that the remaining nodes skip them.
func (w *worker) incidentsElsewhere(ctx context.Context) ([]incident.Incident, error) {
	ctx, cancel := context.WithTimeout(ctx, otherClustersTimeout)
	defer cancel()
	r := w.readBoards(ctx, w.members)
	own := r[w.memberIndex()]
	type result struct {
		found []incident.Incident
		err   error
	}
	others := lists.Filter(r, func(m schedule.Member) bool { return m.Cluster != own.Cluster })
	results := wait.All(others, maxConnections, func(m schedule.Member) result {
		if m.ReadError != "" {
			return result{err: errors.New(m.ReadError)}
		}
		if m.Round.Number != own.Round.Number {
			return result{}
		}
		other := w.newWorker(m.Schedule, nil)
		defer other.board.Close()
		_, err := other.findIncidents(ctx, r, &m, readWrite)
		return result{m.IncidentsBlocking(own), err}
	})
	var found []incident.Incident
	blockErr := w.inheritBlockedVersions(ctx, clustersAhead(r, own)...)
	errs := []error{blockErr}
	for i, checked := range results {
		found = append(found, checked.found...)
		if checked.err != nil {
			errs = append(errs, fmt.Errorf("cluster %s: %w", others[i].Cluster, checked.err))
		}
	}
	return found, errors.Join(errs...)
}
