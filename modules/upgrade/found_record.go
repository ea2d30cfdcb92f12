package upgrade

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file reads and writes the record of the guests that should run (package asfound).

// readFound returns a copy of the record. A plan keeps nothing, because another run may change the record before the approval.
func readFound(ctx context.Context, t module.Target) *asfound.Record {
	if !t.Performing() {
		return loadFound(ctx, t).Record
	}
	return t.Upgrade().Guests().Use(func(kept *asfound.Kept) {
		if kept.Record == nil {
			*kept = loadFound(ctx, t)
		}
	})
}

// editFound changes the record at a time, and stores it if that is possible. Without quorum, the drain records have the
// guests that matter most, and the next edit tries again.
func editFound(ctx context.Context, t module.Target, now time.Time, edit func(*asfound.Record)) {
	t.Upgrade().Guests().Use(func(kept *asfound.Kept) {
		if kept.Record == nil {
			*kept = loadFound(ctx, t)
		}
		r := kept.Record
		edit(r)
		if textOfFound(r) == kept.Stored {
			return
		}
		r.Written = max(r.Written, now.Unix())
		text := textOfFound(r)
		c := transport.Command{Script: safefile.WriteRecord([]byte(text)), Stdin: []byte(text), Mutates: true}
		if text == "" {
			c = transport.Command{Script: `rm -f "$1" "$1.new"`, Mutates: true}
		}
		if _, err := onFoundFile(ctx, t, c); err == nil {
			kept.Stored = text
		}
	})
}

// textOfFound is "" for a record without guests, which has no file.
func textOfFound(r *asfound.Record) string {
	if len(r.Guests) == 0 {
		return ""
	}
	text, _ := json.Marshal(r) // It has only numbers and texts.
	return string(text) + "\n"
}

func onFoundFile(ctx context.Context, t module.Target, c transport.Command) (string, error) {
	c.Script, c.Argv, c.Timeout, c.Quiet = "# the record of the guests\n"+quorateScript+c.Script, []string{asfound.File}, 20*time.Second, true
	return members.Ask(ctx, presentNodes(t), func(ctx context.Context, node string) (string, error) {
		r, err := members.Exec(ctx, t, node, c)
		return string(r.Stdout), err
	})
}

// presentNodes are the nodes that are neither off on purpose, nor being worked on by another part of the run.
func presentNodes(t module.Target) []string {
	return slices.DeleteFunc(offline.Without(t, t.Cluster().Nodes), func(node string) bool {
		return t.Block() != nil && slices.Contains(t.Block().Away, node)
	})
}

// loadFound reads the record, and adds the guests of the drain records. These are all that is known if the record cannot be
// read, or if a release without that record has begun the run.
func loadFound(ctx context.Context, t module.Target) asfound.Kept {
	text, _ := onFoundFile(ctx, t, transport.Command{Script: frame.ReadIfPresent}) // Other checks report a lost quorum.
	r, err := asfound.Parse([]byte(text))
	if err != nil {
		t.Warn("", err.Error()+", so only the guests of drained nodes are known")
	}
	hasFile := r != nil
	if !hasFile {
		r = asfound.New()
	}
	for _, l := range wait.All(presentNodes(t), maxParallelGuestReads, func(node string) *ledger {
		open, closed, _ := readLedgers(ctx, t, node) // The drain and the release refuse a record that cannot be read.
		if open == nil && !hasFile && closed != nil && closed.Run == t.Run() && len(closed.Elsewhere) > 0 {
			return closed
		}
		return open
	}) {
		if l != nil {
			addDrain(r, *l)
		}
	}
	return asfound.Kept{Record: r, Stored: text}
}

// addDrain notes what a drain does with the guests of its node.
func addDrain(r *asfound.Record, l ledger) {
	r.Work(l.Node, l.Since)
	r.Written = max(r.Written, l.Since)
	entryOf := func(sid, node string) (int, asfound.Guest) {
		g := guest.Named(ha.Guest{SID: sid, Node: node})
		if entry, known := r.Guests[g.ID]; known && entry.Cause != asfound.Unseen {
			return g.ID, entry
		}
		return g.ID, verdict.Entry(g, time.Unix(l.Since, 0))
	}
	for _, sid := range l.Elsewhere {
		id, entry := entryOf(sid, "")
		r.Guests[id] = entry
	}
	for _, d := range l.Guests {
		id, entry := entryOf(d.SID, l.Node)
		if _, name, named := strings.Cut(d.Guest, " ("); named && entry.Name == "" {
			entry.Name = strings.TrimSuffix(name, ")")
		}
		entry.Home, entry.Moves, entry.Stops = l.Node, entry.Moves || d.Fate == rolling.Moves, d.DownWithNode()
		r.Guests[id] = entry
	}
}

// recordFound adds the running guests to the record, and what the drain does with those of its node.
func (w *world) recordFound(ctx context.Context, t module.Target, l ledger) {
	editFound(ctx, t, w.Now, func(r *asfound.Record) {
		w.addRunning(t, r)
		addDrain(r, l)
		if t.Upgrade().RollsBack() {
			w.addUnseen(ctx, t, r)
		}
	})
}

// addUnseen adds the stopped guests of upgraded nodes, which the update may have crashed after its run had ended.
// What happened to them before the update does not count.
func (w *world) addUnseen(ctx context.Context, t module.Target, r *asfound.Record) {
	for _, node := range presentNodes(t) {
		stopped := lists.Filter(w.Guests, func(g guest.Guest) bool {
			_, known := r.Guests[g.ID]
			return g.Node == node && !known && !g.Template
		})
		if len(stopped) == 0 {
			continue
		}
		archive, _ := readRollbackArchive(ctx, t, node, pkgarchive.Probe()) // The next drain asks again.
		upgraded, found := archive.LastUpgrade()
		if !found {
			continue
		}
		for _, g := range stopped {
			entry := verdict.Entry(g, time.Unix(max(upgraded, w.Now.Add(-asfound.Relevance).Unix()), 0))
			entry.Cause = asfound.Unseen
			r.Guests[g.ID] = entry
		}
	}
}

func (w *world) addRunning(t module.Target, r *asfound.Record) {
	for _, g := range w.Guests {
		n := w.Nodes[g.Node]
		runs, _ := w.Runs(g)
		if !runs || !w.Online(g.Node) || !w.countsInCensus(g.ID, g.Node) || pve.PausedByError(g.Status) || n == nil && g.Status != "running" {
			continue
		}
		if _, known := r.Guests[g.ID]; !known && g.Autostarts() && hasRebooted(t, g.Node) {
			t.Warn(g.Node, g.String()+" was stopped when the run started, but is running now. The guest has onboot enabled, so it started when its node rebooted")
		}
		r.Running(g.ID, verdict.Entry(g, w.Now))
	}
}
