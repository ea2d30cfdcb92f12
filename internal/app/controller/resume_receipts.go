package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

// askHostsAboutCommands returns the commands that have succeeded after a kill. It also fills s.booted, if a person can be asked.
func (s *session) askHostsAboutCommands(ctx context.Context, record *journal.Record) []event.Unfinished {
	expected := expectedBoots(record.Events)
	hosts := slices.Collect(maps.Keys(expected))
	answers := iter.Mapper[string, string]{MaxGoroutines: maxLooks}.Map(hosts, func(host *string) string { return s.readBootAndReceipts(ctx, *host) })
	for i, host := range hosts {
		boot, _, _ := strings.Cut(answers[i], "\n")
		if boot != "" && expected[host] != "" && boot != expected[host] && !s.req.unattended() && !s.Postpones(host) {
			s.booted[host] = boot
		}
	}
	receipts := strings.Fields(strings.Join(answers, "\n"))
	return lists.Filter(record.History.Unknown, func(u event.Unfinished) bool {
		return u.Receipt != nil && slices.Contains(receipts, u.Receipt.ID)
	})
}

// readBootAndReceipts returns "" if the host does not answer. The plan reports such a host.
func (s *session) readBootAndReceipts(ctx context.Context, host string) string {
	if h, _ := s.doc.Site.Host(host); s.Postpones(host) && h.Cluster == "" { // A cluster's lease removes the receipts of all nodes.
		return ""
	}
	conn, err := s.net.Conn(ctx, host)
	if err != nil {
		return ""
	}
	r, _ := conn.Run(ctx, transport.Command{Script: `cat /proc/sys/kernel/random/boot_id || echo; cat ` + transport.ReceiptFile})
	return r.Out()
}

// expectedBoots returns the boot ID at the run's last command on each host, or "" if the run itself has ended that boot.
func expectedBoots(events []event.Event) map[string]string {
	expected := map[string]string{}
	ended := map[string]bool{} // The ID comes from the lease, so the commands just after a reboot may still have the old one.
	for _, e := range events {
		started, _ := e.Body.(event.ChangeStarted)
		if started.Receipt != nil {
			expected[e.Host] = started.Receipt.Boot
		}
		if started.Change.Action == module.Reboot {
			ended[expected[e.Host]] = true
		}
	}
	for host, boot := range expected {
		if ended[boot] {
			expected[host] = ""
		}
	}
	return expected
}

// recordSucceeded writes the events that the killed process would have written. The usual rules then apply to the commands.
func (s *session) recordSucceeded(ctx context.Context, commands []event.Unfinished) (err error) {
	if own := s.run.History(); len(own.Progress) != len(s.past.Progress) || len(own.Calls) != len(s.past.Calls) {
		return nil // Another run has executed an undo of this one, which may have reverted the commands.
	}
	for _, u := range commands {
		if u.Receipt.NeedsOutput {
			if s.req.unattended() || s.req.OnDoubt == resume.ChoiceStartOver || s.req.Place.From != "" {
				continue
			}
			s.run.DiscardAttempt()
			return Fail(engine.ExitRefused, fmt.Errorf("%s: %q has finished, but the run needs its lost output. "+
				"Repeat it with --on-doubt=start-over, or choose the place with --from", u.Change.Host, u.Change.Summary))
		}
		if len(u.Receipt.IfDone) > 0 {
			err = errors.Join(err, s.writeBatch(ctx, replay.Batch{Entries: u.Receipt.IfDone}))
		}
		err = errors.Join(err, s.bus.Emit(ctx, u.Step, u.Change.Host, event.ChangeDone{ID: u.Change.ID}))
		s.c.View.Info(u.Change.Host + ": this command succeeded after the run had stopped: " + u.Change.Summary)
		now := s.run.History()
		s.past.Progress = now.Progress
		s.past.Calls = now.Calls
		s.past.Unknown = now.Unknown
	}
	return err
}
