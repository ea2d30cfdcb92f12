package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// While the cluster "prod" is being upgraded, a guest may crash on "test", which has the same update. The run of prod
// therefore keeps checking the other clusters of the waves (a schedule.Rollout, with one Member for each).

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
