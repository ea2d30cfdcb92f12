package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// lookWithin bounds one reading of all nodes.
const lookWithin = 2 * time.Minute

// Cluster reads a cluster, and keeps one of its records.
type Cluster struct {
	board.File[Record]
	site    *inventory.Site
	cluster *inventory.Cluster
	open    Opener
}

// Opener makes a new connection.
type Opener func(context.Context, inventory.Host) (transport.Conn, error)

// Of connects to nothing yet. store is the cluster's board, and key names the record: a schedule has its own.
func Of(site *inventory.Site, cluster, key string, store *board.Store, open Opener) Cluster {
	return Cluster{
		File: board.File[Record]{Store: store, Name: "pxrun-soak-" + key + ".json"}, site: site, open: open,
		cluster: lists.First(site.Clusters, func(c *inventory.Cluster) bool { return c.Name == cluster }),
	}
}

// connected reads over new connections: a node may have booted since the last look.
func (c Cluster) connected(ctx context.Context, read func(context.Context, health.Connector)) {
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	var mu sync.Mutex
	var opened []transport.Conn
	read(ctx, func(ctx context.Context, name string) (transport.Conn, error) {
		host, _ := c.site.Host(name) // it is a node of the site
		conn, err := c.open(ctx, host)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			opened = append(opened, conn)
		}
		return conn, err
	})
	mu.Lock()
	defer mu.Unlock()
	for _, conn := range opened {
		_ = conn.Close() // it has only read
	}
}

func (c Cluster) look(ctx context.Context, since incident.Baseline) (r incident.Reading) {
	c.connected(ctx, func(ctx context.Context, connect health.Connector) {
		trial := incident.FunctionTests{Scope: incident.DuringSoak}
		r = incident.ReadAndTest(ctx, c.cluster.Nodes, connect, pve.WantedCluster(c.cluster, c.site), since, trial)
	})
	return r
}

// Baseline is the present moment.
func (c Cluster) Baseline(ctx context.Context) incident.Baseline {
	return c.look(ctx, incident.Baseline{}).Baseline()
}

// BaselineAt is a past moment.
func (c Cluster) BaselineAt(ctx context.Context, at time.Time) (m incident.Baseline) {
	c.connected(ctx, func(ctx context.Context, connect health.Connector) {
		m = incident.BaselineAt(ctx, c.cluster.Nodes, connect, pve.WantedCluster(c.cluster, c.site), at)
	})
	return m
}

// FindIncidents finds the incidents since the mark of a record. With keep, the stored record logs the dismissed events.
func (c Cluster) FindIncidents(ctx context.Context, r Record, policy checks.Policy, keep bool) []incident.Incident {
	if r.Baseline.IsZero() {
		return nil
	}
	found, dismissed := incident.Examine(r.Baseline, c.look(ctx, r.Baseline), incident.Run{Policy: policy})
	incident.ReportDismissed(ctx, dismissed)
	if _, lines := r.Logged.Add(dismissed); keep && len(lines) > 0 {
		_ = c.Update(ctx, func(stored *Record) { stored.logDismissed(dismissed) }) // the next reading tries again
	}
	return found
}

// Resolved returns the stored incidents that are over. Those that were just found again need no further reading.
func (c Cluster) Resolved(ctx context.Context, stored, found []incident.Incident) (resolved []incident.Incident) {
	stored = lists.Filter(stored, func(i incident.Incident) bool { return !slices.ContainsFunc(found, i.Repeats) })
	c.connected(ctx, func(ctx context.Context, connect health.Connector) {
		resolved = incident.Resolved(ctx, c.cluster.Nodes, connect, pve.WantedCluster(c.cluster, c.site), stored)
	})
	return resolved
}

// Stopped are the incidents at which an update of the cluster has stopped halfway.
func (c Cluster) Stopped(ctx context.Context) ([]incident.Incident, error) {
	r, err := c.Store.Run(ctx, transport.Command{Script: frame.ReadIfPresent, Argv: []string{health.UpdateFile}})
	if err != nil || len(r.Stdout) == 0 {
		return nil, err
	}
	var update struct {
		Open []incident.Incident `json:"open"`
	}
	if err := json.Unmarshal(r.Stdout, &update); err != nil {
		return nil, fmt.Errorf("%s is damaged (%w): remove it", health.UpdateFile, err)
	}
	return update.Open, nil
}

var installedCommand = transport.Command{
	Script: `uname -r && dpkg-query -W -f '${Package} ${Version} ${db:Status-Status}\n'`, Timeout: time.Minute,
}

// Installed reads the nodes that answer. It fails if none does.
func (c Cluster) Installed(ctx context.Context) (Installed, error) {
	type answer struct {
		text []byte
		err  error
	}
	var answers []answer
	c.connected(ctx, func(ctx context.Context, connect health.Connector) {
		answers = wait.All(c.cluster.Nodes, len(c.cluster.Nodes), func(node string) answer {
			conn, err := connect(ctx, node)
			if err != nil {
				return answer{err: err}
			}
			r, err := conn.Run(ctx, installedCommand)
			return answer{r.Stdout, cmp.Or(err, r.Err(installedCommand))}
		})
	})
	var in Installed
	var failed error
	for i, a := range answers {
		if a.err != nil {
			failed = errors.Join(failed, a.err)
			continue
		}
		kernel, _, _ := strings.Cut(string(a.text), "\n")
		in.Add(c.cluster.Nodes[i], kernel, pve.ParsePresentPackages(a.text))
	}
	if len(in.Kernels) == 0 {
		return in, failed
	}
	return in, nil
}

// Begin stores the mark and the packages of an upgrade that has just ended.
func (c Cluster) Begin(ctx context.Context, u Upgrade) (stored Record, err error) {
	u.Baseline = c.Baseline(ctx)
	if u.Baseline.IsZero() {
		return stored, errors.New("no node is reachable")
	}
	if u.Installed, err = c.Installed(ctx); err != nil {
		return stored, err
	}
	err = c.Update(ctx, func(r *Record) {
		r.AdvanceTo(u)
		stored = *r
	})
	return stored, err
}

// BlockingIncidents lists the incidents of a record that hold other clusters, with those that were found since its mark and
// those that have stopped a later update. With keep, the cluster remembers them and what the command accepts.
func (c Cluster) BlockingIncidents(
	ctx context.Context, r Record, found []incident.Incident, policy checks.Policy, keep bool,
) (ofSoak, stopped []incident.Incident, err error) {
	if stopped, err = c.Stopped(ctx); err != nil {
		return nil, nil, err
	}
	resolved := c.Resolved(ctx, slices.Concat(r.Open, stopped), found)
	stopped = incident.Without(stopped, resolved)
	ofSoak = incident.Without(r.OpenIncidentsWith(found), resolved)
	if all := slices.Concat(ofSoak, stopped); keep && len(all)+len(resolved) > 0 {
		err = c.Update(ctx, func(stored *Record) {
			stored.Open = incident.Without(stored.Open, resolved)
			stored.Remember(found, false)
			stored.Accept(all, policy)
		})
	}
	return Unaccepted(ofSoak, policy), Unaccepted(stopped, policy.WithIncidents(r.Accepted)), err
}
