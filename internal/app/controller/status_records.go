package controller

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/inventory"
)

// Besides the health of the nodes, `pxrun status` shows pxrun's own unfinished business: temporary changes, runs that
// wait for approval, and undelivered notifications. The records.Lookout has already fetched the list of open runs and
// the board, together with the health reads.

// recordsWithin is the timeout for reading run records or a board, after the health of the nodes has been read.
const recordsWithin = 15 * time.Second

func (m *Monitor) addUnfinishedWork(
	ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, lookout *records.Lookout, status *ClusterStatus,
) {
	ctx, cancel := context.WithTimeout(ctx, recordsWithin)
	defer cancel()
	m.addTemporaryChanges(ctx, s, cluster, lookout, status)
	m.addFailedRun(s, cluster, status)
	openRuns := lookout.Unsettled()
	for _, id := range openRuns {
		if question := m.c.OpenQuestion(id); question != "" {
			status.addWarning(pve.Finding{
				Check: "question", Subject: id, Run: id, Saw: "run " + id + " is waiting: " + question, Look: "pxrun runs show " + id,
				Remedy: "approve or reject the run: pxrun approve " + id + m.c.Hint(s.Request),
			})
		}
	}
	if waiting := m.undelivered(s, cluster, lookout); len(waiting) > 0 {
		status.addWarning(pve.Finding{
			Check: "outbox", Look: "pxrun notify test " + waiting[0].To,
			Saw:    fmt.Sprintf("messages that have not been delivered: %d; the oldest is %s", len(waiting), waiting[0].Describe()),
			Remedy: "fix the notification service or its URL; delivery is retried by the timer, by pxrun serve or by the next run",
		})
	}
}

// addFailedRun names the newest unfinished run that has failed after a change, as at a gate. Other runs are named by their
// temporary changes.
func (m *Monitor) addFailedRun(s *monitoredSite, cluster *inventory.Cluster, status *ClusterStatus) {
	store, err := m.c.Store()
	if err != nil {
		return // addTemporaryChanges reports it
	}
	runs, _ := store.List()
	for _, run := range unfinishedRuns(runs) {
		onCluster := run.Cluster == cluster.Name && run.Lab == s.Request.Lab && !isDifferentLab(run.LabID, labOf(s.net))
		failed := run.Ended != nil && run.Ended.Changes > 0 && (run.Ended.Status == event.Failed || run.Ended.Status == event.Refused)
		if onCluster && failed && !slices.Contains(runsOf(status.Left), run.ID) && ReplacedBy(store, run.Meta) == "" {
			status.Report.Unfinished = run.ID
			return
		}
	}
}

func (s *ClusterStatus) addWarning(f pve.Finding) {
	f.Severity = pve.Warning
	s.Report.Findings = append(s.Report.Findings, f)
}

// addTemporaryChanges sets status.Left to the temporary changes that the local journals show as not reverted. If there are
// any, another controller may have reverted them. In that case, or if the nodes list newer records, it fetches the
// records from the nodes and sets status.Left again.
func (m *Monitor) addTemporaryChanges(
	ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, lookout *records.Lookout, status *ClusterStatus,
) {
	status.Left, status.Err = m.leftInCluster(s, cluster)
	var reachable []string
	for _, n := range status.Report.Nodes {
		if _, known := s.doc.Site.Host(n.Name); known && n.Error == "" {
			reachable = append(reachable, n.Name)
		}
	}
	callerUpdatesStore := m.Pending != nil
	store, err := m.c.Store()
	if err != nil || len(reachable) == 0 || callerUpdatesStore {
		return
	}
	newerOnNodes := lookout.RunsToFetch(store)
	if len(newerOnNodes) == 0 && len(status.Left) == 0 {
		return
	}
	reader := &session{c: m.c, doc: s.doc, req: s.Request}
	nodes := records.Nodes{Site: s.doc.Site, Hosts: reachable, Connect: s.net.Conn}
	if err := reader.pullRecords(ctx, nodes, matchRunIDs(newerOnNodes...)); err != nil {
		status.addWarning(pve.Finding{
			Check: "records", Saw: "runs that were started on other machines may be missing here: " + err.Error(), Look: "pxrun runs",
		})
	}
	status.Left, status.Err = m.leftInCluster(s, cluster)
}

// leftInCluster returns the temporary changes that runs have left on a cluster.
func (m *Monitor) leftInCluster(site *monitoredSite, cluster *inventory.Cluster) ([]event.Pending, error) {
	store, err := m.c.Store()
	if err != nil {
		return nil, err
	}
	sitePaths, err := Absolute(site.Request.Paths())
	if err != nil {
		return nil, err
	}
	read := store.Pending
	if m.Pending != nil {
		read = m.Pending
	}
	pending, err := read()
	isUnrelated := func(p event.Pending) bool {
		if !undoConcernsCluster(p, site.doc.Site, cluster) {
			return true
		}
		run, err := store.Info(p.Run)
		onOtherHosts := run.Lab != site.Request.Lab || isDifferentLab(run.LabID, labOf(site.net))
		return err == nil && (onOtherHosts || ranElsewhere(run.Meta, sitePaths[0], cluster.Name))
	}
	return slices.DeleteFunc(slices.Clone(pending), isUnrelated), err
}

// undoConcernsCluster reports whether a cluster's status shows a pending undo: one that runs on or is about one of its nodes.
// Hosts outside all clusters have no status, so every cluster also shows the undos of hooks and scripts about those hosts.
func undoConcernsCluster(p event.Pending, site *inventory.Site, cluster *inventory.Cluster) bool {
	if slices.Contains(cluster.Nodes, p.Undo.Host) || slices.Contains(cluster.Nodes, p.Subject()) {
		return true
	}
	host, known := site.Host(p.Subject())
	ofHookOrScript := !isModuleUndo(p)
	return ofHookOrScript && known && host.Cluster == outsideClusters
}

// ranElsewhere reports whether a run used other files and another cluster. Host names cannot decide this, because many
// sites have a pve1. In doubt it returns false.
func ranElsewhere(run journal.Meta, path, cluster string) bool {
	sameSite := slices.ContainsFunc(run.Files, func(f string) bool { return f == path || filepath.Dir(f) == path || f == filepath.Dir(path) })
	return !sameSite && run.Cluster != "" && run.Cluster != cluster
}

// undelivered returns the messages that could not be sent. Without the board, it knows only this machine's messages.
func (m *Monitor) undelivered(s *monitoredSite, cluster *inventory.Cluster, lookout *records.Lookout) []outbox.Item {
	if len(s.doc.Notifies) == 0 {
		return nil
	}
	var shared outbox.Box
	if b := peekedBoard(s, cluster, lookout); b != nil {
		shared = b.Outbox
	}
	return m.c.Outbox(s.doc, s.Request, cluster.Name, nil).Waiting(shared)
}

// peekedBoard returns the schedule board that was fetched with the status reads. It is nil if it was not requested or
// no node has it.
func peekedBoard(s *monitoredSite, cluster *inventory.Cluster, lookout *records.Lookout) (found *schedule.Board) {
	for _, node := range cluster.Nodes {
		for _, answer := range lookout.Answers[node] {
			if b, ok := board.Peeked(answer, SchedulesOn(s.doc, cluster.Name)); ok {
				found = b
			}
		}
	}
	return found
}
