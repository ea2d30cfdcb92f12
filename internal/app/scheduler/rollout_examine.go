package scheduler

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that the cluster "test" was upgraded on Monday, and "prod" is to follow on Thursday. The board of test only says that
// its upgrade has succeeded. Before prod starts, this file asks three more questions about test:
//
//  1. Has it had an incident, such as a crashed guest? That blocks its own wave and all later waves.
//  2. Is it healthy? If not, the later waves wait.
//  3. Does it still have the packages that its upgrade installed, the "tested packages"? This concerns only the first wave,
//     whose versions the other waves install.
//
// A schedule.Rollout lists the clusters (members) in the order of their waves. The answers are stored in those members, from
// which package schedule decides who may start.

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
	accepted := w.incidentPolicy(m.Cluster, m.Schedule)
	storeOnCluster := mode == readWrite
	// The first list has the incidents since the upgrade, and the second those that have stopped an upgrade halfway.
	m.Incidents, m.StoppingIncidents, err = w.soakStore().BlockingIncidents(ctx, lastUpgrade, found, accepted, storeOnCluster)
	return lastUpgrade, err
}
