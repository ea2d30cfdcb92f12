package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/diag"
	"github.com/pxrun/pxrun/internal/journal"
	"github.com/pxrun/pxrun/internal/notify"
	"github.com/pxrun/pxrun/runbooks"
)

// Notify redacts a message and sends it now to the notify blocks that ask for its moment. If only names blocks, it goes to those
// instead, whatever they ask for. doc must be loaded with its secrets.
func (c *Controller) Notify(ctx context.Context, doc *runbooks.Document, m notify.Message, only ...string) error {
	if c.Sandboxed {
		return nil
	}
	to, unknown := notifyTargets(doc, only)
	if len(only) == 0 {
		to = notify.Recipients(to, m.Moment)
	}
	m.Subject, m.Body = c.Secrets.Redact(m.Subject), c.Secrets.Redact(m.Body)
	return errors.Join(unknown, notify.Deliver(ctx, c.sender(), to, m))
}

// Hint is the flags that make a suggested command find the site and the runs of a request, from any folder. It starts with a space.
func (c *Controller) Hint(r Request) string {
	paths, err := Absolute(r.Paths())
	if err != nil {
		paths = r.Paths()
	}
	var flags strings.Builder
	for _, p := range (Request{Files: paths}).Paths() {
		flags.WriteString(" -i " + shellescape.Quote(p))
	}
	if r.Lab {
		flags.WriteString(" --lab")
	}
	return flags.String() + c.Flags
}

func (c *Controller) sender() notify.Sender {
	if c.Send != nil {
		return c.Send
	}
	return notify.Send
}

// notifyTargets are the named notify blocks, or all. If a name is unknown, the others are returned with the error.
func notifyTargets(doc *runbooks.Document, names []string) ([]notify.Target, error) {
	var targets []notify.Target
	var known []string
	for _, n := range doc.Notifies {
		known = append(known, n.Name)
		if len(names) == 0 || slices.Contains(names, n.Name) {
			targets = append(targets, notify.Target{Name: n.Name, URL: n.URL, On: n.On})
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return targets, Invalid("the site has no notify block %q.%s", name, diag.DidYouMean(name, known))
		}
	}
	return targets, nil
}

// notifier tells those whom the site's notify blocks name; nil if there are none, or if nothing real happens. past is nil unless the run is resumed.
func (s *session) notifier(run *journal.Run, past *event.History) event.Sink {
	if len(s.doc.Notifies) == 0 || s.c.Sandboxed {
		return nil
	}
	o := notify.Options{Send: s.c.sender(), Trouble: s.c.View.Warn, Runbook: s.book.Name, Cluster: run.Meta().Cluster, Flags: s.c.Flags}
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
