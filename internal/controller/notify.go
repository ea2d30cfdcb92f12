package controller

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/journal"
	"github.com/pxrun/pxrun/internal/notify"
)

// notifier tells those whom the site's notify blocks name; nil if there are none, or if nothing real happens. past is nil unless the run is resumed.
func (s *session) notifier(run *journal.Run, past *event.History) event.Sink {
	if len(s.doc.Notifies) == 0 || s.c.Sandboxed {
		return nil
	}
	o := notify.Options{Send: notify.Send, Trouble: s.c.View.Warn, Runbook: s.book.Name, Cluster: run.Meta().Cluster, Flags: s.c.Flags}
	o.Failing = past != nil && past.Status != event.Deferred || s.failedBefore(run.ID())
	for _, n := range s.doc.Notifies {
		if n.URL.Empty() {
			s.c.View.Warn(fmt.Sprintf("notify %q: the secret with its address cannot be read, so nobody is told", n.Name))
			continue
		}
		o.Targets = append(o.Targets, notify.Target{Name: n.Name, URL: n.URL, On: n.On})
	}
	return notify.New(o)
}

// failedBefore reports whether the last run of the same runbook and cluster before this one did not end well.
func (s *session) failedBefore(id string) bool {
	store, err := s.c.Store()
	if err != nil {
		return false
	}
	runs, err := store.List()
	if err != nil {
		return false
	}
	cluster := ""
	if s.book.Cluster != nil {
		cluster = s.book.Cluster.Name
	}
	for _, r := range runs {
		if r.ID == id || r.Runbook != s.book.Name || r.Cluster != cluster || r.Command == "release" {
			continue
		}
		return r.Ended == nil || r.Ended.Status != event.OK && r.Ended.Status != event.Changed && r.Ended.Status != event.Deferred
	}
	return false
}
