package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/runbooks"
)

// Each run copies its journal to nodes of its cluster; that copy is the run record. This file pulls the records into
// the local journal.Store, so that commands also see the runs of other controllers. A pull is inconclusive if the nodes
// could not be read. A parameter named word is a run as the user typed it: an ID, a part of one, or "last".

// Record is the newest state of a run, from the state folder and the nodes of r's site, or of r.Cluster. It is Running only while its process
// lives. The error is a *journal.NotFoundError if nobody has the run, and another one if the nodes cannot say.
func (c *Controller) Record(ctx context.Context, r Request, id string) (*journal.Record, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	if !journal.ValidID(id) {
		return nil, &journal.NotFoundError{Prefix: id}
	}
	local, err := store.Info(id)
	if err == nil && local.State == journal.Running && local.Remote == nil {
		return store.Load(id)
	}
	r.Lab = r.Lab || local.Lab
	if err := c.withSession(ctx, r, func(s *session) error { return s.pullRecords(ctx, s.nodes(), matchRunIDs(id)) }); err != nil {
		return nil, err
	}
	return store.Load(id)
}

// RecordOver is Record for a caller that has loaded the site and connected to it.
func (c *Controller) RecordOver(ctx context.Context, net Network, doc *runbooks.Document, r Request, id string) (*journal.Record, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	if !journal.ValidID(id) {
		return nil, &journal.NotFoundError{Prefix: id}
	}
	s := &session{c: c, doc: doc, req: r, net: net}
	if err := s.pullRecords(ctx, s.nodes(), matchRunIDs(id)); err != nil {
		return nil, err
	}
	return store.Load(id)
}

// Runs returns the journal store, updated from the nodes if r names a site. word is the wanted run ID, possibly
// partial; "" means any. Unreadable nodes cause only a warning if the store has a matching run.
func (c *Controller) Runs(ctx context.Context, r Request, word string) (*journal.Store, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil || len(r.Files) == 0 {
		return store, err
	}
	r.Lab = r.Lab || isLabRun(store, word)
	err = c.withSession(ctx, r, func(s *session) error { return s.pullRecords(ctx, s.nodes(), matchPartialID(word)) })
	if _, unknown := store.WithScope(nil).Find(word); unknown != nil {
		return store, err
	}
	return store, c.warnIfInconclusive(err)
}

// WatchRecords connects to the nodes of r's site, or of r.Cluster, for the time of loop. Each pull copies the new records of the runs that
// word may mean into the store. For a lab that is not running, loop is not called.
func (c *Controller) WatchRecords(ctx context.Context, r Request, word string, loop func(pull func(context.Context) error) error) error {
	return c.withSession(ctx, r, func(s *session) error {
		return loop(func(ctx context.Context) error { return s.pullRecords(ctx, s.nodes(), matchPartialID(word)) })
	})
}

// warnIfInconclusive turns nodes that could not be read into a warning.
func (c *Controller) warnIfInconclusive(err error) error {
	if !isInconclusive(err) {
		return err
	}
	c.View.Warn(err.Error())
	return nil
}

func isInconclusive(err error) bool {
	_, is := errors.AsType[*records.InconclusiveError](err)
	return is
}

// namedRun is the local run that a word names by its id.
func namedRun(store *journal.Store, word string) (journal.Info, bool) {
	id, err := store.Find(word)
	if err != nil || word == "" || word == "last" {
		return journal.Info{}, false
	}
	info, err := store.Info(id)
	return info, err == nil
}

func isLabRun(store *journal.Store, word string) bool {
	info, _ := namedRun(store, word)
	return info.Lab
}

// matchRunIDs returns a filter for pullRecords. Even without IDs, a pull copies the runs that concern temporary changes.
func matchRunIDs(ids ...string) func(string) bool {
	return func(id string) bool { return slices.Contains(ids, id) }
}

// matchPartialID returns a filter for the run IDs that the user's input may refer to.
func matchPartialID(word string) func(string) bool {
	return func(id string) bool { return word == "last" || strings.Contains(id, strings.ToUpper(word)) }
}

// withSession loads a site and connects to it for work outside a run. A lab that is not running has no records, so f is not called then.
func (c *Controller) withSession(ctx context.Context, r Request, f func(*session) error) (err error) {
	site := Request{Files: r.Files, VarFiles: r.VarFiles, Vars: r.Vars, SecretsOf: []string{}, Lab: r.Lab}
	doc, problems, err := c.Read(ctx, site, true)
	if err != nil {
		return err
	}
	if problems.HasErrors() { // warnings are for the commands that run something
		return c.showProblems(problems)
	}
	site.Cluster = r.Cluster
	if r.Cluster != "" {
		if _, err := ChooseCluster(doc, r.Cluster); err != nil {
			return err
		}
	}
	if r.Lab && !c.Sandboxed && !c.LabRuns(ctx, doc) {
		return nil
	}
	s := &session{c: c, doc: doc, req: site}
	defer func() { err = closeSession(s, err) }()
	if err := s.connect(ctx); err != nil {
		return err
	}
	return f(s)
}

// nodes are the hosts that may have records for the session's request.
func (s *session) nodes() records.Nodes {
	return records.Nodes{Site: s.doc.Site, Hosts: records.Hosts(s.doc.Site, s.req.Cluster), Connect: s.net.Conn}
}

// pullRecords copies records from the nodes into the store.
func (s *session) pullRecords(ctx context.Context, from records.Nodes, wanted func(id string) bool) error {
	store, err := s.c.Store()
	if err != nil {
		return err
	}
	files, err := Absolute(s.req.Paths())
	if err != nil {
		return err
	}
	return from.Pull(ctx, records.Import{
		Store: store, Wanted: wanted, Lab: s.req.Lab, Now: s.c.Now,
		Localize: func(m journal.Meta, local *journal.Meta) journal.Meta { return localizeMeta(m, local, files) },
	})
}

// inheritPendingUndos passes the pending undos of other runs to the engine. It reads the nodes only if planning has
// found such a run of another controller.
func (s *session) inheritPendingUndos(ctx context.Context, run *journal.Run) {
	store, err := s.c.Store()
	if err != nil || len(run.Meta().Resumed) > 0 { // resuming has read the nodes
		return
	}
	if hosts := s.mirror.Unsettled(store); len(hosts) > 0 { // empty if readObligations has pulled the records
		if err := s.pullRecords(ctx, records.Nodes{Site: s.doc.Site, Hosts: hosts, Connect: s.mirror.Conn}, matchRunIDs()); err != nil {
			s.warn(err.Error())
		}
	}
	s.engine.Inherit(s.pendingUndosOfOtherRuns(run))
}

// syncJournal fetches the newest journal of a run, and fails if another controller still works on it. If that
// controller's heartbeat is fresh, it waits until the heartbeat is renewed or expires. Unreadable nodes are ignored,
// because the lease still protects them. wanted selects the records to copy, and must include the run.
func (s *session) syncJournal(ctx context.Context, store *journal.Store, id string, wanted func(string) bool) (journal.Info, error) {
	record, err := store.Load(id)
	if err != nil {
		return journal.Info{}, RecordError(err)
	}
	nodes := s.nodes()
	nodes.Hosts = Selection{Words: slices.Concat(record.History.Hosts, record.History.Looked)}.affectedHosts(store, s.doc.Site, record.History.Pending)
	if onNodes := record.Generation > 0; !onNodes { // no other controller can have the run
		return record.Info, nil
	}
	var first *journal.Remote // the first heartbeat seen; LiveUntil is its expiry
	for {
		if err := s.pullRecords(ctx, nodes, wanted); err != nil && !isInconclusive(err) {
			return journal.Info{}, err
		}
		info, err := store.Info(id)
		if err != nil || info.Remote == nil || !s.c.Now().Before(info.Remote.LiveUntil) {
			return info, err
		}
		if first == nil {
			first = info.Remote
			s.c.View.Info(fmt.Sprintf("run %s of %s was active a moment ago: waiting up to %s to check whether it is still running", id, info.LastBy(),
				humanize.Duration(first.LiveUntil.Sub(s.c.Now()))))
		}
		renewed := info.Remote.LiveUntil.Sub(first.LiveUntil) > heartbeatJitter
		if renewed {
			return info, Fail(engine.ExitRefused, fmt.Errorf("run %s is still running: %s is working on it\nSee: pxrun runs show %s%s", id, info.LastBy(), id, s.c.Flags))
		}
		if err := engine.SystemClock().Sleep(ctx, restartEvery); err != nil {
			return info, err
		}
	}
}

// heartbeatJitter is by how much two readings of the same heartbeat may differ.
const heartbeatJitter = 10 * time.Second
