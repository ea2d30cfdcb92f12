package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// When a node (f.node) returns to service, its guests migrate back. If the update has broken the node, a guest can end
// up stopped and locked there. A "rescue" moves it to the node on which it last ran, always called last below:
//
//  1. Confirm that neither node runs the guest, and that no task is working on it.
//  2. Remove the lock of the failed migration.
//  3. Migrate the stopped guest to last, and start it. qm and pct may be what is broken, so the API is the fallback.
//  4. Verify that the guest is running.
//
// A guest is rescued only after pxrun or HA has failed to start it on f.node. Its lock is removed in the first possible way:
//
//  1. Use qm or pct on that node. These tools may be what is broken.
//  2. Move the guest's configuration to the node where it last ran, and use the tools there. This is not done if disks
//     would have to be copied, or if HA manages the guest.
//  3. Delete the lock's line from the configuration.

// rescueScript starts a stopped guest ($1) on the node where it last ran ($2), and first migrates it there from the
// node $3. It respects a stop that somebody has ordered since a time ($4).
var rescueScript = reviveFunc + `mkdir -p ` + notesDir + ` || exit 1
since=$4
revive "$1" "$2" "$3"`

// rescue handles the failure of a returning guest. It always returns an error, which includes the rescue's outcome,
// because a node that cannot run its guests must not return to service.
func (f filling) rescue(ctx context.Context, t module.Target, g guest.Guest, last string, failure error) error {
	if ctx.Err() != nil {
		return failure
	}
	site, err := moves.Again(ctx, t, f.w.actor, f.node, last) // reads the guests of both nodes afresh
	if err != nil {
		return errors.Join(failure, err)
	}
	g, exists := site.Guest(g.ID)
	if !exists || !isStoppedOn(site, g, f.node, last) {
		return failure
	}
	moves.RecordFailedStart(t, g.Node, g, failure)
	node, err := f.startOnLastNode(ctx, t, site, g, last)
	if err != nil {
		// The advice precedes the details, whose commands need the tools that have just failed.
		return fmt.Errorf("%s is down: it failed while returning to %s\n"+
			"next: if an update of %[2]s is the cause, the rollback starts the guest: %[3]s\n"+
			"%w\nIt could not be started on %s either: %w", g, f.node, rollbacks.Command, failure, last, err)
	}
	moves.RecordRecovery(t, node, g)
	return fmt.Errorf("%s failed while returning to %s, and was started again on %s: %s", g, f.node, node, moves.FirstLine(failure))
}

// isStoppedOn reports whether a guest belongs to one of the nodes, and each of them says that it has no process of that
// guest. A node that does not answer may still run the guest.
func isStoppedOn(site *guest.Site, g guest.Guest, nodes ...string) bool {
	mayRun := func(name string) bool {
		n := site.Nodes[name]
		return n == nil || n.Err != nil || n.Running[g.ID] != ""
	}
	return slices.Contains(nodes, g.Node) && !slices.ContainsFunc(nodes, mayRun)
}

// startOnLastNode unlocks a stopped guest, moves it to last and starts it. It returns the node on which the guest runs
// afterwards.
func (f filling) startOnLastNode(ctx context.Context, t module.Target, site *guest.Site, g guest.Guest, last string) (string, error) {
	move := moveWhileStopped(site, g, last)
	if !move.Can() && !g.ByHA() { // the HA manager applies its own rules
		return "", errors.New(move.Reasons[0].Saw)
	}
	if g.Lock == "backup" {
		g.Lock = "" // the lock stays in place, and the start waits for its backup
	} else if err := f.refuseBusyGuest(ctx, t, g, last); err != nil {
		return "", err
	}
	t.Warn(f.node, fmt.Sprintf("%s is not running after its migration: starting it on %s, where it last ran", g, last))
	if err := unlockForRescue(ctx, t, g, move, last); err != nil {
		return "", err
	}
	if err := f.migrateAndStart(ctx, t, g, f.node, last); err != nil {
		return "", err
	}
	return f.verifyRescue(ctx, t, site.Names(), g, move)
}

// verifyRescue reads the nodes again, records the guest's move, and returns the node on which it runs.
func (f filling) verifyRescue(ctx context.Context, t module.Target, nodes []string, g guest.Guest, move guest.Move) (string, error) {
	site, err := moves.Again(ctx, t, f.w.actor, nodes...)
	if err != nil {
		return "", err
	}
	now, _ := site.Guest(g.ID)
	if runs, _ := site.Runs(now); !runs {
		return "", errors.New("the guest is not running")
	}
	if now.Node != g.Node {
		t.Record(f.node, module.Moved{Guest: g.String(), From: g.Node, To: now.Node, Way: string(move.Way), Why: "put back"})
	}
	return now.Node, nil
}

// migrateAndStart moves an unlocked guest from one node to its last node, and starts it. If qm or pct cannot migrate it, the API may.
func (f filling) migrateAndStart(ctx context.Context, t module.Target, g guest.Guest, from, last string) error {
	start := moves.Start{Guest: g}
	start.Guest.Node = last
	start.Command = transport.Command{
		Script: rescueScript, Argv: []string{g.SID(), last, from, strconv.FormatInt(f.l.Since, 10)},
		Mutates: true, Timeout: f.args.Move + f.args.Start,
	}
	failure := start.Run(ctx, t)
	if failure == nil || g.ByHA() {
		return failure
	}
	site, err := moves.Again(ctx, t, f.w.actor, from)
	if err != nil {
		return errors.Join(failure, err)
	}
	now, _ := site.Guest(g.ID)
	if !isStoppedOn(site, now, from) { // the migration is not what has failed
		return failure
	}
	if err := f.migrateThroughAPI(ctx, t, now, last); err != nil {
		return fmt.Errorf("%w\n%w", failure, err)
	}
	return start.Run(ctx, t) // this time, the script only has to start the guest
}

func (f filling) migrateThroughAPI(ctx context.Context, t module.Target, g guest.Guest, last string) error {
	unit := "pxrun-back-" + strconv.Itoa(g.ID)
	err := runOn(ctx, t, g.Node, "migrate "+g.String()+" through the API", transport.Command{
		Argv: []string{
			"systemd-run", "--quiet", "--collect", "--wait", "--unit=" + unit,
			"pvesh", "create", fmt.Sprintf("/nodes/%s/%s/%d/migrate", g.Node, g.Kind.API(), g.ID), "--target", last,
		},
		Mutates: true, Timeout: f.args.Move,
	})
	if err != nil {
		return fmt.Errorf("%w (check: journalctl -u %s)", err, unit)
	}
	return nil
}

// moveWhileStopped computes whether and how a stopped guest could migrate once it is unlocked. It changes nothing.
// The guest has just run on the target, so options that bind it to a node (Returning) and low memory (Overcommit) are no obstacles.
func moveWhileStopped(site *guest.Site, g guest.Guest, to string) guest.Move {
	g.Lock = ""
	return guest.CanMove(site, g, to, guest.Options{LocalDisks: true, Returning: true, Overcommit: true})
}

// refuseBusyGuest fails unless the guest's migration has ended, and nothing else has locked the guest.
func (f filling) refuseBusyGuest(ctx context.Context, t module.Target, g guest.Guest, last string) error {
	if g.Lock != "" && g.Lock != "migrate" {
		return fmt.Errorf("the guest is locked (%s)", g.Lock)
	}
	for _, node := range []string{f.node, last} {
		facts := gates.Read(ctx, t, node, gates.ReadOptions{Away: t.Block().Out(), NoCeph: true})
		if facts.WorkersErr != nil {
			return facts.WorkersErr
		}
		for _, task := range facts.Workers {
			if task.ID == strconv.Itoa(g.ID) && !task.Harmless() {
				return fmt.Errorf("the task %s is still running", task)
			}
		}
	}
	return nil
}

// startOrRescue starts a guest where it is. If the guest has just migrated back, it removes the lock of that migration
// first, and rescues a guest that does not start.
func (f filling) startOrRescue(ctx context.Context, t module.Target, g guest.Guest, onLocked func()) error {
	last := f.returnedFrom(g)
	if migratedBack := last != ""; !migratedBack {
		return f.startOrBringHome(ctx, t, g, onLocked)
	}
	if g.Lock == "backup" {
		g.Lock = "" // the lock stays in place, and the start waits for its backup
	}
	if g.Lock != "" { // removing it is safe only if the migration has ended, and neither node runs the guest
		if !isStoppedOn(f.w.Site, g, f.node, last) {
			return fmt.Errorf("%s is locked (%s), and may still run on %s", g, g.Lock, last)
		}
		if err := f.refuseBusyGuest(ctx, t, g, last); err != nil {
			return err
		}
	}
	err := unlockGuest(ctx, t, g)
	if err == nil {
		err = startAgain(ctx, t, g, f.args.Start, onLocked)
	}
	if err != nil {
		return f.rescue(ctx, t, g, last, err)
	}
	return nil
}

// startOrBringHome starts a guest where it is. If it does not start on the drain's target, the released node gets it back.
func (f filling) startOrBringHome(ctx context.Context, t module.Target, g guest.Guest, onLocked func()) error {
	err := startAgain(ctx, t, g, f.args.Start, onLocked)
	if err == nil || g.Node == f.node || ctx.Err() != nil {
		return err
	}
	return f.startAtHome(ctx, t, g)
}

// startAtHome moves a guest that does not start on another node to the released node, and starts it there.
func (f filling) startAtHome(ctx context.Context, t module.Target, g guest.Guest) error {
	t.Warn(f.node, fmt.Sprintf("%s does not start on %s: starting it on %s, where it last ran", g, g.Node, f.node))
	return f.migrateAndStart(ctx, t, g, g.Node, f.node)
}

// rescueHAGuests rescues the guests that the HA manager has stopped trying to start, after their return or before it.
func (f filling) rescueHAGuests(ctx context.Context, t module.Target, dead []deadGuest) error {
	var errs []error
	for _, d := range dead {
		last := f.returnedFrom(d.guest)
		haGaveUp, migratedBack := d.lasting, last != ""
		mayStayDown := slices.Contains(f.args.MayStop, strconv.Itoa(d.guest.ID))
		switch {
		case !haGaveUp || mayStayDown:
		case migratedBack:
			errs = append(errs, f.rescue(ctx, t, d.guest, last, errors.New(d.saw)))
		case f.failedByHA[d.guest.SID()]:
			errs = append(errs, f.startAtHome(ctx, t, d.guest))
		}
	}
	return errors.Join(errs...)
}

// returnedFrom is the node from which a guest has migrated back to the released node, or "".
func (f filling) returnedFrom(g guest.Guest) string {
	if g.Node != f.node {
		return ""
	}
	if before, _ := f.guest(g.SID()); before.Node != f.node { // where it was when this task was planned
		return before.Node
	}
	recorded, _ := f.l.Find(g.SID()) // it was already back then, so ask the drain record
	return recorded.To               // where the drain had sent it
}

// unlockForRescue removes the lock. last is the node on which the guest last ran, and move describes the migration there.
func unlockForRescue(ctx context.Context, t module.Target, g guest.Guest, move guest.Move, last string) error {
	if unlockGuest(ctx, t, g) == nil {
		return nil
	}
	onlyConfigMoves := len(move.Copied) == 0 && !g.ByHA()
	if g.Node != last && onlyConfigMoves {
		return reassignGuest(ctx, t, g, last)
	}
	return deleteMigrationLock(ctx, t, g)
}

func unlockGuest(ctx context.Context, t module.Target, g guest.Guest) error {
	if g.Lock == "" {
		return nil
	}
	return runOn(ctx, t, g.Node, "unlock "+g.String(), transport.Command{
		Argv: []string{g.Kind.Tool(), "unlock", strconv.Itoa(g.ID)}, Mutates: true, Timeout: askTimeout,
	})
}

// reassignScript moves the configuration $1 to $2, as a migration does. The lock keeps the guest from starting meanwhile.
const reassignScript = `grep -q '^lock: migrate' "$1" && mv "$1" "$2"`

// reassignGuest gives a locked, stopped guest to another node, without using the tools of its present node.
func reassignGuest(ctx context.Context, t module.Target, g guest.Guest, to string) error {
	err := runOn(ctx, t, to, "move the configuration of "+g.String(), transport.Command{
		Script: reassignScript, Argv: []string{guest.ConfigFile(g.Node, g), guest.ConfigFile(to, g)}, Mutates: true, Timeout: askTimeout,
	})
	if err != nil {
		return err
	}
	g.Node = to
	return unlockGuest(ctx, t, g)
}

// deleteLockScript deletes a migration's lock from the configuration $1, under the lock file $2, as remove_lock of
// PVE::AbstractConfig does. The API cannot unlock a container: PUT config refuses a locked one, and has no skiplock.
const deleteLockScript = `mkdir -p "${2%/*}" && flock -w 10 "$2" sh -c '
sed "/^lock: migrate\$/d" "$1" >"$1.tmp.$$" && mv "$1.tmp.$$" "$1" || { rm -f "$1.tmp.$$"; exit 1; }' sh "$1"`

// deleteMigrationLock unlocks a guest without using the tools of its node.
func deleteMigrationLock(ctx context.Context, t module.Target, g guest.Guest) error {
	lockFile := fmt.Sprintf("/var/lock/qemu-server/lock-%d.conf", g.ID)
	if g.Kind == guest.CT {
		lockFile = fmt.Sprintf("/run/lock/lxc/pve-config-%d.lock", g.ID)
	}
	return runOn(ctx, t, g.Node, "delete the lock of "+g.String(), transport.Command{
		Script: deleteLockScript, Argv: []string{guest.ConfigFile(g.Node, g), lockFile}, Mutates: true, Timeout: askTimeout,
	})
}
