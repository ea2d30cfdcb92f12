// Package scheduler runs schedules without a daemon. A timer calls Ticker.Tick, which starts a process for each
// schedule that is due. That process calls Scheduler.Work: it tries to claim the run on the cluster's board, which all
// controllers share, and runs the runbook if it gets the claim.
package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// Scheduler works on the schedules of one site.
type Scheduler struct {
	controller  *controller.Controller
	siteRequest controller.Request // the site's paths and the command's options
	doc         *runbooks.Document // the loaded site
	claimant    schedule.Holder    // identifies this process in claims
	net         controller.Network // nil unless opened
	// manualApplyClusters lists the clusters of a manual `pxrun apply`, which ignores the arguments of schedules. Otherwise it is
	// nil.
	manualApplyClusters []string
}

// Load reads a site, but no secrets. The scheduler cannot connect.
func Load(ctx context.Context, c *controller.Controller, site controller.Request) (*Scheduler, error) {
	doc, err := c.Load(ctx, site, controller.WithoutSecrets)
	if err != nil {
		return nil, err
	}
	return &Scheduler{controller: c, siteRequest: site, doc: doc}, nil
}

// Open reads a site and prepares its connections. Close must be called.
func Open(ctx context.Context, c *controller.Controller, site controller.Request) (*Scheduler, error) {
	site.SecretsOf = controller.NoRunbooks() // each run reads the secrets of its own runbook
	doc, err := c.Load(ctx, site, controller.WithSecrets)
	if err != nil {
		return nil, err
	}
	for i, d := range doc.Schedules { // a renamed schedule needs its former names, under which it may be paused
		doc.Schedules[i].Formerly = strings.Fields(c.ScheduleMemory(site, d.Name).Formerly)
	}
	if site.Lab && !c.IsLabRunning(ctx, doc) {
		return nil, controller.Invalid("schedules keep their state on the cluster, so --lab needs a running lab.\nStart one with: pxrun lab up --detach")
	}
	network, err := c.Connect(ctx, doc, site, c.View.Warn)
	if err != nil {
		return nil, err
	}
	claimant := schedule.Holder{Controller: c.Owner, Token: rand.Text()}
	return &Scheduler{controller: c, siteRequest: site, doc: doc, net: network, claimant: claimant}, nil
}

// Close closes the connections of an opened scheduler.
func (s *Scheduler) Close() error { return s.net.Close() }

// Schedules returns the named schedules, or all of them, in the order of the files. The name of a block with several
// clusters stands for all of its schedules.
func (s *Scheduler) Schedules(names ...string) ([]schedule.Schedule, error) {
	var chosen []schedule.Schedule
	var known []string
	for _, d := range s.doc.Schedules {
		family := cmp.Or(d.Family, d.Name)
		known = append(known, d.Name, family)
		if len(names) == 0 || slices.Contains(names, d.Name) || slices.Contains(names, family) {
			chosen = append(chosen, d.Schedule)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, controller.Invalid("the site has no schedule %q.%s", name, diag.DidYouMean(name, known))
		}
	}
	return chosen, nil
}

func (s *Scheduler) findSchedule(name string) (schedule.Schedule, error) {
	found, err := s.Schedules(name)
	if err != nil {
		return schedule.Schedule{}, err
	}
	if found[0].Name != name {
		return schedule.Schedule{}, controller.Invalid("schedule %s has several clusters. Specify one, for example: %s", name, found[0].Name)
	}
	return found[0], nil
}

// requestOn builds the controller request for work on a cluster that is not a run of a schedule.
func (s *Scheduler) requestOn(cluster string) controller.Request {
	r := s.siteRequest
	r.Cluster = cluster
	return r
}

// Request builds the controller request for a schedule. Command-line arguments override the schedule's arguments.
func (s *Scheduler) Request(sch schedule.Schedule) controller.Request {
	r := s.siteRequest
	r.Runbook, r.Cluster = sch.Runbook, sch.Cluster
	r.Limit, r.InWave = sch.Limit, sch.Wave != nil
	if s.manualApplyClusters == nil {
		// Errors and advice about these arguments must point to the schedule block, not to --arg.
		r.Arguments, r.ArgumentsInFile = slices.Concat(sch.Arguments, r.Arguments), true
		r.ArgumentsSchedule = sch.Name
	}
	return r
}

// openBoard gives access to the schedule board of a cluster. The caller must close it.
func (s *Scheduler) openBoard(cluster string) *board.Store {
	return s.controller.Board(s.doc, s.net, cluster)
}

// hosts are the nodes of a cluster; all hosts of the site for "".
func (s *Scheduler) hosts(cluster string) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(s.doc.Site.Hosts), func(h inventory.Host) bool { return cluster != "" && h.Cluster != cluster })
}

// maxConnections bounds how many hosts are asked at once.
const maxConnections = 32
