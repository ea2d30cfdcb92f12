package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A command outlives a killed pxrun and a lost connection. A resume asks its host what has become of it.

// settleCommands records the commands that have succeeded since. It returns a *resume.DoubtError if the user must decide.
// It also fills s.booted.
func (s *session) settleCommands(ctx context.Context, record *journal.Record) error {
	commands := lists.Filter(record.History.Unknown, func(u event.Unfinished) bool {
		return u.Receipt != nil && u.Receipt.ID != "" && !s.Postpones(u.Change.Host)
	})
	notes := wait.All(commands, maxLooks, func(u event.Unfinished) string { return s.awaitCommand(ctx, u) })
	s.findBootedHosts(ctx, record)
	own := s.run.History()
	undoneByOthers := len(own.Progress) != len(s.past.Progress) || len(own.Calls) != len(s.past.Calls)
	var items []resume.Item
	err := context.Cause(ctx)
	for i, u := range commands {
		decision := resume.Decide(resume.History{
			StillRunning: strings.Contains(notes[i], ":"),
			Finished:     notes[i] == u.Receipt.ID && u.Change.Imperative, // the guard of any other command decides
			// An undo may have reverted the command, or may have run before it ended.
			ChangesAfterFailure: undoneByOthers || hasUndoneSince(record.Events, u.Since),
		}, s.req.OnDoubt)
		items = append(items, resume.Item{Decision: decision, Work: u.Change.Summary, Host: u.Change.Host})
		if decision.Action == resume.Skip && err == nil {
			err = s.recordSucceeded(ctx, u)
		}
	}
	return errors.Join(err, resume.RejectDoubts(items))
}

func hasUndoneSince(events []event.Event, since time.Time) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		_, undoes := e.Body.(undo.Started)
		return undoes && e.Time.After(since)
	})
}

// receiptScript prints the start of the command $1 if it still runs, its success, or nothing. See transport.ReceiptFile.
// The second search finds a success that has followed the first. Older releases have used the first of the three files.
const receiptScript = `notes() {
	for file in /run/lock/pxrun/receipts ` + transport.ReceiptFile + `.old ` + transport.ReceiptFile + `; do
		[ ! -O "$file" ] || cat "$file"
	done
}
last=$(notes | grep "^$1" | tail -n 1)
if [ -e "/proc/${last##*:}/comm" ]; then echo "$last"; else notes | grep -x "$1" | tail -n 1; fi`

// receiptWithin is how long a resume waits for a host that it must ask about a command.
const receiptWithin = 45 * time.Second

// lastLookWithin bounds the look at a command that has passed its time limit.
const lastLookWithin = 5 * time.Second

// awaitCommand returns the output of receiptScript, once the command has ended or has reached its time limit. It returns "" if
// the host does not respond. The plan then reports that host.
func (s *session) awaitCommand(ctx context.Context, u event.Unfinished) (note string) {
	read := func(ctx context.Context, h inventory.Host) string {
		conn, err := s.net.Conn(ctx, h.Name)
		var r transport.Result
		if err == nil {
			r, err = conn.Run(ctx, transport.Command{Script: receiptScript, Argv: []string{u.Receipt.ID}})
		}
		if refused, ok := errors.AsType[*transport.UnreachableError](err); err != nil && (!ok || refused.Phase != "authenticate") {
			return "is not responding"
		}
		note = r.Out()
		return ""
	}
	host, known := s.doc.Site.Host(u.Change.Host)
	if !known {
		return ""
	}
	what := fmt.Sprintf("was running a command (%s)", u.Change.Summary)
	_ = s.awaitNode(ctx, host, receiptWithin, what, u.Since, read) // the caller checks ctx
	if start := strings.Split(note, ":"); len(start) > 1 {
		// An installation may exceed the limit. The connection waits for it, and the next read reports any error.
		if conn, err := s.net.Conn(ctx, host.Name); err == nil {
			_, _ = conn.Run(ctx, transport.Command{Argv: []string{"true"}, Sheltered: true, Warn: s.c.View.Info})
		}
		seconds, _ := strconv.Atoi(start[1]) // without a limit, the user is asked at once
		limit := max(lastLookWithin, u.Since.Add(time.Duration(seconds)*time.Second).Sub(s.c.Now()))
		_ = s.awaitNode(ctx, host, limit, what, u.Since, func(ctx context.Context, h inventory.Host) string {
			if read(ctx, h); strings.Contains(note, ":") {
				return "the command is still running"
			}
			return ""
		})
	}
	return note
}

// findBootedHosts fills s.booted with the hosts that have booted unexpectedly, if a person can be asked about them.
func (s *session) findBootedHosts(ctx context.Context, record *journal.Record) {
	expected := expectedBoots(record.Events)
	hosts := lists.Filter(slices.Collect(maps.Keys(expected)), func(host string) bool {
		return expected[host] != "" && !s.req.unattended() && !s.Postpones(host)
	})
	boots := wait.All(hosts, maxLooks, func(host string) string {
		conn, err := s.net.Conn(ctx, host)
		if err != nil {
			return "" // The plan reports such a host.
		}
		r, _ := conn.Run(ctx, transport.Command{Script: "cat /proc/sys/kernel/random/boot_id"})
		return r.Out()
	})
	for i, host := range hosts {
		if boots[i] != "" && boots[i] != expected[host] {
			s.booted[host] = boots[i]
		}
	}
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

// recordSucceeded writes the events that the earlier process would have written. The usual rules then apply to the command.
func (s *session) recordSucceeded(ctx context.Context, u event.Unfinished) (err error) {
	if u.Receipt.NeedsOutput {
		if s.req.OnDoubt == resume.ChoiceStartOver || s.req.Place.From != "" {
			return nil
		}
		s.run.DiscardAttempt()
		return Fail(engine.ExitRefused, fmt.Errorf("%s: %q has run, but the run needs its lost output. "+
			"Repeat it with --on-doubt=start-over, or choose the place with --from", u.Change.Host, u.Change.Summary))
	}
	if len(u.Receipt.IfDone) > 0 {
		err = s.writeBatch(ctx, replay.Batch{Entries: u.Receipt.IfDone})
	}
	err = errors.Join(err, s.bus.Emit(ctx, u.Step, u.Change.Host, event.ChangeDone{ID: u.Change.ID}))
	s.c.View.Info(u.Change.Host + ": this command continued after the run had stopped, and is not repeated: " + u.Change.Summary)
	now := s.run.History()
	s.past.Progress = now.Progress
	s.past.Calls = now.Calls
	s.past.Unknown = now.Unknown
	return err
}
