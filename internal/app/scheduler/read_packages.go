package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/pool"
)

// A cluster can be set to wait until another cluster has run an update for some time. This applies to the later waves of
// an upgrade, and to a schedule whose after block sets same_versions (a follower). This file reads a cluster's package
// versions, so that the waiting clusters can tell which versions were tested, and whether they have changed since.

// readPackages returns the installed packages of a cluster by node. It first runs the commands in before on each node.
// It omits unreachable nodes that the user has accepted as offline.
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

// readPackageFingerprint returns a hash of the cluster's package versions after a run. Later waves and schedules with
// same_versions use it to detect changes since. checks are commands that must first succeed on each node, such as
// unchangedSince. The result is "" if no schedule needs the hash, or after an error.
func (w *worker) readPackageFingerprint(ctx context.Context, checks ...transport.Command) string {
	// w.sch is this worker's schedule. w.members has the schedules of all waves in order, and is nil without waves.
	inFirstWave := len(w.members) > 0 && w.members[0].Wave == w.sch.Wave
	hasFollower := slices.ContainsFunc(w.doc.Schedules, func(other runbooks.Schedule) bool {
		return other.After != nil && other.After.Schedule == w.sch.Name && other.After.SameVersions
	})
	if !inFirstWave && !hasFollower {
		return ""
	}
	states, err := w.readPackages(ctx, w.sch.Cluster, checks...)
	if err != nil {
		w.controller.View.Warn("the schedules that depend on " + w.sch.Name + " will wait for its next run: " + err.Error())
		return ""
	}
	return versionsOf(states).Fingerprint()
}

// versionsOf returns the package versions by node. If a node does not run its newest kernel, the running kernel gets an
// extra entry. A reboot into the newest kernel then counts as a change of versions: that kernel was not being tested before.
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

// unchangedSince returns a command that fails if the node's packages have changed after t.
func unchangedSince(t time.Time) transport.Command {
	return transport.Command{
		Script: `[ "$(stat -c %Y /var/lib/dpkg/status)" -le "$1" ] || { echo 'they have changed since the run ended' >&2; exit 1; }`,
		Argv:   []string{strconv.FormatInt(t.Add(time.Minute).Unix(), 10)}, // the node's clock may be ahead
	}
}
