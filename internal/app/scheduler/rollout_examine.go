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

// Suppose that the cluster "test" was upgraded on Monday, and "prod" is to follow on Thursday. The board of test only says that
// its upgrade has succeeded. Before prod starts, this file asks three more questions about test:
//
//  1. Has it had an incident, such as a crashed guest? That blocks its own wave and all later waves.
//  2. Is it healthy? If not, the later waves wait.
//  3. Are its packages unchanged? This concerns only the first wave, whose versions the other waves install.
//
// A schedule.Rollout lists the clusters (members) in the order of their waves. The answers are stored in those members, from
// which package schedule decides who may start. While prod is being upgraded, incidentsElsewhere repeats the first question.

// accessMode says whether a check of a cluster may store what it finds on that cluster.
type accessMode int

const (
	readOnly  accessMode = iota // for plans and status views
	readWrite                   // for runs, which store incidents and their acceptances
)

// examinedCluster is a member with its answers.
type examinedCluster struct {
	member schedule.Member
	// testedPackages has the packages by node. It is nil unless the third question was asked, and answered with yes.
	testedPackages map[string]packages.State
}

// examineClusters examines all clusters in parallel, and updates r. It returns the tested packages of the first wave, or nil
// if any cluster of that wave has none.
func (s *Scheduler) examineClusters(ctx context.Context, r schedule.Rollout, mode accessMode) (firstWave []firstWaveCluster) {
	results := wait.All(r, maxConnections, func(m schedule.Member) examinedCluster {
		w := s.newWorker(m.Schedule, nil)
		defer w.board.Close()
		return w.examineCluster(ctx, r, m, mode)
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

// examineCluster asks the three questions about m, the worker's cluster. It stops when no cluster waits for the next answer.
func (w *worker) examineCluster(ctx context.Context, r schedule.Rollout, m schedule.Member, mode accessMode) examinedCluster {
	waiting := clustersStillToFollow(r, m)
	if m.ReadError != "" || len(waiting) == 0 {
		return examinedCluster{member: m}
	}
	lastUpgrade, err := w.fillIncidents(ctx, r, &m, mode)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		m.BegunRound = nil // Its progress is unknown, so the cluster counts as one that may have the update.
		return examinedCluster{member: m}
	}

	isUpgraded := r.Stage(m).Done()
	laterWaveWaits := slices.ContainsFunc(waiting, func(other schedule.Member) bool { return other.Wave != m.Wave })
	if !isUpgraded || !laterWaveWaits {
		return examinedCluster{member: m}
	}
	m.HealthProblem, m.Accept = w.checkHealth(ctx, m.Schedule)

	if !r.InFirstWave(m) {
		return examinedCluster{member: m}
	}
	lastSuccess := *m.Green
	tested, whyNotTested, err := w.readSoakedPackages(ctx, lastSuccess, lastUpgrade)
	if err != nil {
		m.HealthProblem = cmp.Or(m.HealthProblem, "the packages of cluster "+m.Cluster+" cannot be read")
		return examinedCluster{member: m}
	}
	m.Stale = whyNotTested
	return examinedCluster{member: m, testedPackages: tested}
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
