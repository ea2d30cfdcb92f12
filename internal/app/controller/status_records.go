package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/inventory"
)

// recordsWithin bounds reading what pxrun keeps on the nodes, once they have answered.
const recordsWithin = 15 * time.Second

// readRecords adds what runs have left in place, and the messages that wait. It copies records from the nodes that answer
// only if a run of another machine may have left something, or may have reverted what is known here.
func (m *Monitor) readRecords(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, seen *records.Lookout, status *ClusterStatus) {
	ctx, cancel := context.WithTimeout(ctx, recordsWithin)
	defer cancel()
	warn := func(f pve.Finding) {
		f.Severity = pve.Warning
		status.Report.Findings = append(status.Report.Findings, f)
	}
	var up []string
	for _, n := range status.Report.Nodes {
		if _, known := s.doc.Site.Host(n.Name); known && n.Error == "" {
			up = append(up, n.Name)
		}
	}
	status.Left, status.Err = m.leftInCluster(s, cluster)
	if store, err := m.c.Store(); err == nil && len(up) > 0 && m.Pending == nil {
		if news := seen.News(store); len(news)+len(status.Left) > 0 {
			visit := &session{c: m.c, doc: s.doc, req: s.Request}
			if err := visit.pullRecords(ctx, records.Nodes{Site: s.doc.Site, Hosts: up, Connect: s.net.Conn}, matchRunIDs(news...)); err != nil {
				warn(pve.Finding{Check: "records", Saw: "runs that were started on other machines may be missing here: " + err.Error(), Look: "pxrun runs"})
			}
			status.Left, status.Err = m.leftInCluster(s, cluster)
		}
	}
	for _, id := range seen.Unsettled() {
		if asks := m.c.Asks(id); asks != "" {
			warn(pve.Finding{
				Check: "question", Subject: id, Run: id, Saw: "run " + id + " is waiting: " + asks, Look: "pxrun runs show " + id,
				Remedy: "approve or reject the run: pxrun approve " + id + m.c.Hint(s.Request),
			})
		}
	}
	if waiting := m.undelivered(s, cluster, seen); len(waiting) > 0 {
		warn(pve.Finding{
			Check: "outbox", Look: "pxrun notify test " + waiting[0].To,
			Saw:    fmt.Sprintf("messages that have not been delivered: %d; the oldest is %s", len(waiting), waiting[0].Describe()),
			Remedy: "fix the notification service or its URL; delivery is retried by the timer, by pxrun serve or by the next run",
		})
	}
}

// undelivered returns the messages that could not be sent. Without the board, it knows only this machine's messages.
func (m *Monitor) undelivered(s *monitoredSite, cluster *inventory.Cluster, seen *records.Lookout) []outbox.Item {
	if len(s.doc.Notifies) == 0 {
		return nil
	}
	var shared outbox.Box
	if b := peekedBoard(s, cluster, seen); b != nil {
		shared = b.Outbox
	}
	return m.c.Outbox(s.doc, s.Request, cluster.Name, nil).Waiting(shared)
}

// peekedBoard returns the schedule board that was fetched with the status reads. It is nil if it was not requested or
// no node has it.
func peekedBoard(s *monitoredSite, cluster *inventory.Cluster, seen *records.Lookout) (found *schedule.Board) {
	for _, node := range cluster.Nodes {
		for _, answer := range seen.Answers[node] {
			if b, ok := board.Peeked(answer, SchedulesOn(s.doc, cluster.Name)); ok {
				found = b
			}
		}
	}
	return found
}
