package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/runbooks"
)

// Each run copies its journal to nodes of its cluster; that copy is the run record. pullRecords brings the records into the local
// journal.Store, so that commands also see the runs of other controllers. A pull is inconclusive if the nodes could not be read.
// A parameter named word is what the user typed: an ID, a part of one, or "last".
//
// Before a run is resumed or reverted, no other controller may be working on it. A working controller renews a heartbeat in the
// record, which expires at Remote.LiveUntil; Remote is nil for this controller's own journals. A fresh heartbeat proves nothing,
// since the controller may have died a moment ago, so pxrun watches whether it expires or is renewed.

// Record returns the newest state of a run, from the local store and the nodes of r's site (only those of r.Cluster, if
// it is set). The error is a *journal.NotFoundError only if it is certain that the run does not exist.
func (c *Controller) Record(ctx context.Context, r Request, id string) (*journal.Record, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	if !journal.ValidID(id) {
		return nil, &journal.NotFoundError{Prefix: id}
	}
	local, err := store.Info(id)
	if err == nil && isRunningHere(local) { // no node can have a newer journal
		return store.Load(id)
	}
	r.Lab = r.Lab || local.Lab
	if err := c.withConnectedSite(ctx, r, func(s *session) error { return s.pullRecords(ctx, s.hostsWithRecords(), matchRunIDs(id)) }); err != nil {
		return nil, err
	}
	return store.Load(id)
}

// FetchRecordVia is Record for a caller that has loaded the site and connected to it.
func (c *Controller) FetchRecordVia(
	ctx context.Context, net Network, doc *runbooks.Document, r Request, id string,
) (*journal.Record, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	if !journal.ValidID(id) {
		return nil, &journal.NotFoundError{Prefix: id}
	}
	s := &session{c: c, doc: doc, req: r, net: net}
	if err := s.pullRecords(ctx, s.hostsWithRecords(), matchRunIDs(id)); err != nil {
		return nil, err
	}
	return store.Load(id)
}

// FetchRuns returns the journal store, updated from the nodes if r names a site. word is the wanted run ID, possibly
// partial; "" means any. Unreadable nodes cause only a warning if the store has a matching run.
func (c *Controller) FetchRuns(ctx context.Context, r Request, word string) (*journal.Store, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil || len(r.Files) == 0 {
		return store, err
	}
	r.Lab = r.Lab || isLabRun(store, word)
	err = c.withConnectedSite(ctx, r, func(s *session) error { return s.pullRecords(ctx, s.hostsWithRecords(), matchPartialID(word)) })
	ofAllSites := store.WithScope(nil)
	if _, notFound := ofAllSites.Find(word); notFound != nil {
		return store, err
	}
	return store, c.warnIfInconclusive(err)
}

// WatchRecords connects to the nodes, calls loop once, and disconnects. loop calls pull whenever it wants the store to
// be updated with the runs that match word. For a lab that is not running, loop is not called.
func (c *Controller) WatchRecords(ctx context.Context, r Request, word string, loop func(pull func(context.Context) error) error) error {
	return c.withConnectedSite(ctx, r, func(s *session) error {
		return loop(func(ctx context.Context) error { return s.pullRecords(ctx, s.hostsWithRecords(), matchPartialID(word)) })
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

// isRunningHere is false for a journal that was copied from the nodes.
func isRunningHere(run journal.Info) bool { return run.State == journal.Running && run.Remote == nil }

func isLabRun(store *journal.Store, word string) bool {
	info, _ := namedRun(store, word)
	return info.Lab
}

// matchRunIDs returns a filter for pullRecords that selects exactly these runs.
func matchRunIDs(ids ...string) func(string) bool {
	return func(id string) bool { return slices.Contains(ids, id) }
}

// matchPartialID returns a filter for the run IDs that the user's input may refer to.
func matchPartialID(word string) func(string) bool {
	return func(id string) bool { return word == "last" || strings.Contains(id, strings.ToUpper(word)) }
}

// withConnectedSite loads a site, connects to it, and calls f. A lab that is not running has no records, so f is not called then.
func (c *Controller) withConnectedSite(ctx context.Context, r Request, f func(*session) error) (err error) {
	site := Request{Files: r.Files, VarFiles: r.VarFiles, Vars: r.Vars, SecretsOf: NoRunbooks(), Lab: r.Lab}
	doc, err := c.loadWithoutWarnings(ctx, site, WithSecrets)
	if err != nil {
		return err
	}
	site.Cluster = r.Cluster
	if r.Cluster != "" {
		if _, err := ChooseCluster(doc, r.Cluster); err != nil {
			return err
		}
	}
	if r.Lab && !c.InTest && !c.IsLabRunning(ctx, doc) {
		return nil
	}
	s := &session{c: c, doc: doc, req: site}
	defer func() { err = closeSession(s, err) }()
	if err := s.connect(ctx); err != nil {
		return err
	}
	return f(s)
}

// hostsWithRecords are the hosts that may have records for the session's request.
func (s *session) hostsWithRecords() records.Nodes {
	return records.Nodes{Site: s.doc.Site, Hosts: records.Hosts(s.doc.Site, s.req.Cluster), Connect: s.net.Conn}
}

// pullRecords copies the wanted records from the nodes into the store. The records of runs that concern temporary
// changes are always copied, even if wanted selects nothing.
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

// inheritPendingUndos tells the engine of a new run which temporary changes other runs have left.
//
// Each node's first response to this run lists the runs that may concern temporary changes. If the store lacks the newest journal
// of any of them, s.mirror.Unsettled returns the nodes to pull from. pullRecords always copies such runs, so the filter is empty.
func (s *session) inheritPendingUndos(ctx context.Context, run *journal.Run) {
	store, err := s.c.Store()
	if err != nil || len(run.Meta().Resumed) > 0 { // resuming has read the nodes
		return
	}
	if withNewerRecords := s.mirror.Unsettled(store); len(withNewerRecords) > 0 {
		nodes := records.Nodes{Site: s.doc.Site, Hosts: withNewerRecords, Connect: s.mirror.Conn}
		if err := s.pullRecords(ctx, nodes, matchRunIDs()); err != nil {
			s.warn(err.Error())
		}
	}
	s.engine.Inherit(s.pendingUndosOfOtherRuns(run))
}

// syncJournal fetches the newest journal of a run, and fails if another controller still works on it. wanted selects the
// records to copy, and must include the run.
func (s *session) syncJournal(ctx context.Context, store *journal.Store, id string, wanted func(string) bool) (journal.Info, error) {
	record, err := store.Load(id)
	if err != nil {
		return journal.Info{}, WithJournalExitCode(err)
	}
	// Ask the hosts that the run has used, and the other nodes of their clusters.
	usedHosts := Selection{RunsAndHosts: slices.Concat(record.History.Hosts, record.History.Looked)}
	nodes := s.hostsWithRecords()
	nodes.Hosts = usedHosts.affectedHosts(store, s.doc.Site, record.History.Pending)
	if onNodes := record.Generation > 0; !onNodes { // no other controller can have the run
		return record.Info, nil
	}
	return s.pullUntilHeartbeatExpires(ctx, store, id, nodes, wanted)
}

// pullUntilHeartbeatExpires pulls the run's record repeatedly, and fails if its heartbeat is renewed. Unreadable nodes
// are ignored, because the lease still protects them.
func (s *session) pullUntilHeartbeatExpires(
	ctx context.Context, store *journal.Store, id string, nodes records.Nodes, wanted func(string) bool,
) (journal.Info, error) {
	var first *journal.Remote // the first heartbeat seen
	for {
		if err := s.pullRecords(ctx, nodes, wanted); err != nil && !isInconclusive(err) {
			return journal.Info{}, err
		}
		info, err := store.Info(id)
		mayBeAlive := err == nil && info.Remote != nil && s.c.Now().Before(info.Remote.LiveUntil)
		if !mayBeAlive {
			return info, err
		}
		if first == nil {
			first = info.Remote
			s.c.View.Info(fmt.Sprintf("run %s of %s was active a moment ago: waiting up to %s to check whether it is still running",
				id, info.LastBy(), humanize.Duration(first.LiveUntil.Sub(s.c.Now()))))
		}
		renewed := info.Remote.LiveUntil.Sub(first.LiveUntil) > heartbeatJitter
		if renewed {
			return info, Fail(engine.ExitRefused,
				fmt.Errorf("run %s is still running: %s is working on it\nSee: pxrun runs show %s%s", id, info.LastBy(), id, s.c.Flags))
		}
		if err := engine.SystemClock().Sleep(ctx, restartEvery); err != nil {
			return info, err
		}
	}
}

// heartbeatJitter is by how much two readings of the same heartbeat may differ.
const heartbeatJitter = 10 * time.Second
