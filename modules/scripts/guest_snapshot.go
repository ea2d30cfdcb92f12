package scripts

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	planpreview "github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// A snapshot's description ends with a line that names the run. Proxmox VE writes that line together with the snapshot, so
// a resume recognises its own snapshot on any controller, wherever the run was killed.
var runLine = lazy.Compile(`\n*Taken by pxrun in run (\S+)\.\s*$`)

func withRunLine(description, run string) string {
	return strings.TrimPrefix(description+"\n\nTaken by pxrun in run "+run+".", "\n\n")
}

// cutRunLine returns the description that the script gave a snapshot, and the run that took the snapshot, if it is known.
func cutRunLine(text string) (description, run string) {
	if found := runLine.FindStringSubmatch(text); found != nil {
		return strings.TrimSuffix(text, found[0]), found[1]
	}
	return text, ""
}

// runID identifies the run. A plan or a test has no ID, and gets a random one.
func (c *cluster) runID() string {
	if c.target != nil && c.target.Run() != "" {
		return c.target.Run()
	}
	c.chooseStandInID.Do(func() { c.standInID = rand.Text() })
	return c.standInID
}

type snapshotKey struct {
	guest int
	name  string
}

func (g *scriptGuest) Snapshot(ctx context.Context, name, description string, memory bool) (bool, error) {
	op := guest.TakeSnapshot{Name: name, Description: description, Memory: memory, Time: time.Now().Unix()}
	task := guestTask{name: "snapshot", action: module.Create, possible: g.refuseSnapshot}
	if !g.withoutScript { // A module puts the run's ID into the name.
		g.c.wantedSnapshots.Store(snapshotKey{g.id, name}, true)
		op.Description = withRunLine(description, g.c.runID())
		task.refuseUnchanged = func(d guest.Detail) error { return g.refuseOldSnapshot("snapshot", d, name) }
		if err := g.previewRemoval(ctx, name); err != nil {
			return false, err
		}
	}
	task.Operation = op
	return g.change(ctx, task)
}

// refuseOldSnapshot refuses to take an older snapshot for a new one. A rollback to it would lose all that is newer.
func (g *scriptGuest) refuseOldSnapshot(call string, d guest.Detail, name string) error {
	old, found := d.Snapshot(name)
	if _, run := cutRunLine(old.Description); !found || run == g.c.runID() {
		return nil
	}
	problem := checks.Problem{Check: "old_snapshot", Subject: fmt.Sprintf("%s%d:%s", d.Kind, d.ID, name)}
	if g.c.policy().Allows(problem) {
		return nil
	}
	return module.Refusals{accept.Named(&module.Refusal{
		Host: d.Node, Gate: call + " of " + d.String(),
		Saw:  fmt.Sprintf("%s already has the snapshot %s from %s, which this run did not take", d, name, time.Unix(old.Time, 0).UTC().Format("2006-01-02 15:04 MST")),
		Want: "a new snapshot of the guest's current state",
		Look: fmt.Sprintf("%s listsnapshot %d", d.Kind.Tool(), d.ID),
		Fix:  fmt.Sprintf("use another name, or delete the old snapshot on %s: %s delsnapshot %d %s", d.Node, d.Kind.Tool(), d.ID, name),
	}, problem)}
}

// refuseOldRollback refuses a rollback to an older snapshot if the script has tried to take a new one of that name.
// A script that catches the failure of Snapshot cannot tell it from the failure of its update.
func (g *scriptGuest) refuseOldRollback(d guest.Detail, name string) error {
	if _, wanted := g.c.wantedSnapshots.Load(snapshotKey{g.id, name}); !wanted {
		return nil
	}
	return g.refuseOldSnapshot("rollback", d, name)
}

// previewRemoval lets a plan assume that an old snapshot is gone, if a command that the plan has skipped may delete it.
// The run then decides.
func (g *scriptGuest) previewRemoval(ctx context.Context, name string) error {
	tracker := planpreview.Of(ctx)
	if g.c.preview == nil || tracker == nil || tracker.Skipped() == 0 {
		return nil
	}
	d, err := g.read(ctx)
	if err != nil {
		return err
	}
	read := planpreview.Read{Source: planpreview.GuestConfig, Subject: planpreview.Subject{Guest: g.id}}
	if g.refuseOldSnapshot("snapshot", d, name) != nil && tracker.Doubt(read) != "" {
		g.c.target.Warn(d.Node, fmt.Sprintf("%s already has the snapshot %s. The run fails unless the script's earlier changes delete that snapshot", d, name))
		g.c.preview.add(g.id, guest.DeleteSnapshot{Name: name}.Predict)
	}
	return nil
}
