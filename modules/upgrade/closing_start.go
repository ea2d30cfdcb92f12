package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/provision"
	"github.com/sourcegraph/conc"
)

// This file is the part of the closing step that starts guests. A guest starts where it is. If that fails, or if the update has
// crashed it there, it moves to a "refuge": another node on which it has just run.

// attempt is what the step has done for one guest.
type attempt struct {
	// left is the node on which the guest has failed to start, with the error failure; "" if it has not.
	left    string
	failure error
	// err says why the guest does not run.
	err error
}

// addAttempts adds the reasons that no task of the nodes shows.
func (f *guestStates) addAttempts(attempts map[int]attempt) {
	f.attempts = attempts
	for i, v := range f.verdicts {
		if err := attempts[v.Guest.ID].err; err != nil && v.Failure == "" && !v.HAGaveUp() {
			f.verdicts[i].FailedOn, f.verdicts[i].Failure = v.Guest.Node, moves.FirstLine(err)
		}
	}
}

// starter starts guests on a cluster that has just been read in full.
type starter struct {
	closing
	*world
	cluster verdict.Cluster
	// nodeFacts reads a node once.
	nodeFacts map[string]func() drainrecord.Facts
}

func (c closing) newStarter(ctx context.Context, f guestStates) (starter, error) {
	isAbsent := func(node string) bool { return f.cluster.Lives.Unread(node) != "" } // A node in its soak is not present yet, but answers.
	w, err := readClusterWithRecords(ctx, c.t, "", lists.Filter(lists.Without(c.t.Cluster().Nodes, presentNodes(c.t)...), isAbsent))
	s := starter{closing: c, world: w, cluster: f.cluster, nodeFacts: map[string]func() drainrecord.Facts{}}
	for _, node := range c.t.Cluster().Nodes {
		s.nodeFacts[node] = sync.OnceValue(func() drainrecord.Facts { return drainrecord.ReadFacts(ctx, node, c.t.Conn) })
	}
	return s, err
}

// startAll starts guests in their startup order, while it follows the starts of HA. The failure of one guest delays only
// those that need it as their server.
func (c closing) startAll(ctx context.Context, f guestStates, starting []verdict.Verdict) map[int]attempt {
	attempts := map[int]attempt{}
	s, err := c.newStarter(ctx, f)
	if err != nil {
		for _, v := range starting {
			attempts[v.Guest.ID] = attempt{err: errors.New("no reachable node is quorate")}
		}
		return attempts
	}
	w := s.world
	var mu sync.Mutex
	attemptOf := func(id int) attempt {
		mu.Lock()
		defer mu.Unlock()
		return attempts[id]
	}
	note := func(id int, a attempt) {
		mu.Lock()
		defer mu.Unlock()
		attempts[id] = a
	}
	var byHA conc.WaitGroup
	queue := &moves.StartQueue{Servers: w.servers}
	for _, g := range slices.SortedStableFunc(slices.Values(w.Guests), guest.StartOrder) {
		v, selected := lists.Find(starting, func(v verdict.Verdict) bool { return v.Guest.ID == g.ID })
		if runs, _ := w.Runs(g); !selected || runs || !g.ByHA() && (g.Node != v.Guest.Node || v.Guest.ByHA()) { // it has changed since
			continue
		}
		if v.Guest = g; g.ByHA() {
			byHA.Go(func() { note(g.ID, s.startByHA(ctx, v)) })
			continue
		}
		queue.Add(g, func(ctx context.Context, _ module.Target, onLocked func()) error {
			if server, down := lists.Find(w.servers.NeededBy(g), func(id int) bool { return attemptOf(id).err != nil }); down {
				note(g.ID, attempt{err: fmt.Errorf("it needs guest %d, which is down", server)})
			} else {
				note(g.ID, s.startOne(ctx, v, onLocked))
			}
			return nil
		})
	}
	for _, start := range queue.Starts {
		_ = start.Run(ctx, c.t) // attempts has the errors
	}
	byHA.Wait()
	return attempts
}

func (s starter) startOne(ctx context.Context, v verdict.Verdict, onLocked func()) attempt {
	g := v.Guest
	if err := s.refuseStart(ctx, v); err != nil {
		return attempt{err: err}
	}
	var a attempt
	refuge := s.refuge(v)
	if s.mustAvoidUpdate(v) {
		if refuge == "" || s.cluster.Upgraded(refuge, v.Now) || s.hurried && len(s.moveWhileStopped(g, refuge).Copied) > 0 {
			return a // The rollback starts it.
		}
	} else if g.Node == s.leaves {
		a.left = g.Node
	} else if !s.prefers(refuge, v) {
		s.t.Warn(g.Node, v.Saw()+". Starting it again")
		if a.err = unlock(ctx, s.t, g, ""); a.err == nil {
			g.Lock, a.err = "", s.startOn(ctx, g, g.Node, onLocked)
		}
		if a.err == nil {
			return a
		}
		a.left, a.failure = g.Node, a.err
	}
	if refuge == "" || ctx.Err() != nil {
		a.err = cmp.Or(a.err, errors.New(s.noRefuge(v)))
		return a
	}
	s.t.Warn(g.Node, fmt.Sprintf("%s. Starting it on %s, where it last ran", v.Saw(), refuge))
	a.err = s.moveStopped(ctx, g, refuge)
	if a.err == nil {
		a.err = s.startOn(ctx, g, refuge, onLocked)
	} else if a.left == "" && !s.mustAvoidUpdate(v) { // It has not been tried where it is.
		a.err = s.startOn(ctx, g, g.Node, onLocked)
	}
	return a
}

// mustAvoidUpdate reports whether a guest may not start on its node yet. A container that the update keeps ending waits for a
// rollback, or until its incident is accepted.
func (s starter) mustAvoidUpdate(v verdict.Verdict) bool {
	isRolledBack := s.t.Upgrade().RollsBack() && !s.failed
	// A failed run has not seen the ends that followed its first incident.
	missedByWatch := s.failed && !s.t.Upgrade().RollsBack() && len(s.cluster.Update.Open) > 0 && s.cluster.Upgraded(v.Guest.Node, v.Now)
	isSuspect := v.WouldEndAgain() && !isRolledBack && (missedByWatch || s.cluster.Update.Names(problemSubject(v.Guest), v.Guest.Node))
	return isSuspect || s.avoidsUpdate != nil && s.avoidsUpdate(v)
}

// mayRunElsewhere says why a guest may have a process on another node than its own. No guest may ever run twice.
func (s starter) mayRunElsewhere(v verdict.Verdict) error {
	g := v.Guest
	for name, n := range s.answers {
		if n.Running[g.ID] != "" && name != g.Node {
			return fmt.Errorf("it has a process on %s", name)
		}
	}
	for _, name := range v.Nodes {
		if n := s.answers[name]; n == nil || n.Err != nil || g.Lock == "migrate" && s.cluster.Lives.Unread(name) != "" {
			return fmt.Errorf("it may still run on %s, which does not answer", name)
		}
	}
	return nil
}

// refuseStart says why a start could do harm now.
func (s starter) refuseStart(ctx context.Context, v verdict.Verdict) error {
	g := v.Guest
	if err := s.mayRunElsewhere(v); err != nil {
		return err
	}
	switch {
	case !v.Found.Moves && !s.t.Upgrade().InRun(g.Node):
		return errors.New("its node is outside --limit")
	case g.Lock == "migrate" && !v.OwnLock:
		return errors.New("pxrun has not begun the migration that has locked it")
	case g.Lock == "backup" && s.hurried:
		return errors.New("a backup has locked it")
	}
	if err := s.refuseNode(g.Node); err != nil || !s.failed || g.ByHA() || g.Lock != "" || s.refuge(v) != "" {
		return err
	}
	if len(s.servers.NeededBy(g)) > 0 { // Its start waits for what these provide.
		return nil
	}
	// A failed start would be an incident, which outlasts the repair of the node.
	if flaw, found := lists.Find(provision.StartRefusals(ctx, s.t, g.ID), func(r *module.Refusal) bool { return r.Problem != "" }); found {
		return errors.New(flaw.Saw)
	}
	return nil
}

// refuseNode says why no guest may start on a node.
func (s starter) refuseNode(node string) error {
	if !slices.ContainsFunc(s.states, func(n pve.NodeState) bool { return n.Host == node && n.Err == nil && n.Writable }) {
		return errors.New(node + " has no quorum")
	}
	switch f := s.nodeFacts[node](); {
	case f.Silent, f.Unread && node != s.returning:
		return errors.New("the state of " + node + " cannot be read")
	case f.Manual && node != s.returning:
		return errors.New(node + " is reserved for manual work")
	case f.MixesReleases:
		return errors.New("the major upgrade of " + node + " is unfinished")
	case f.GoingDown, f.Installing:
		return errors.New(node + " is still being upgraded")
	}
	return nil
}

// refuge returns another node on which the guest has just run, and can run now; "" if there is none.
func (s starter) refuge(v verdict.Verdict) string {
	return lists.First(v.Refuges(), func(node string) bool {
		inService := (s.ledgers[node] == nil || s.ledgers[node].InPlace || node == s.returning || s.failed) && !(v.Guest.ByHA() && s.isInHAMaintenance(node))
		safe := node != s.leaves && !s.cluster.Update.Endangers(node, node == s.returning && s.t.Upgrade().RollsBack())
		return inService && safe && s.refuseNode(node) == nil && (v.Guest.ByHA() || s.moveWhileStopped(v.Guest, node).Can())
	})
}

func (s starter) noRefuge(v verdict.Verdict) string {
	for _, node := range v.Refuges() {
		if move := s.moveWhileStopped(v.Guest, node); !move.Can() {
			return move.Reasons[0].Saw
		}
	}
	return "no other node can take it"
}

// prefers reports whether a guest is better started on its refuge, which does not have the update. A VM that starts on a
// newer QEMU could no longer migrate for a rollback.
func (s starter) prefers(refuge string, v verdict.Verdict) bool {
	g := v.Guest
	if refuge == "" || g.Lock == "backup" || g.Node == s.returning || s.t.Upgrade().RollsBack() {
		return false
	}
	isQuick := len(s.moveWhileStopped(g, refuge).Copied) == 0
	returnsHome := s.reverts && refuge == s.returning && !s.cluster.Upgraded(refuge, v.Now)
	avoidsUpdate := v.Cause == asfound.Crash && s.cluster.Upgraded(g.Node, v.Now) && !s.cluster.Upgraded(refuge, v.Now)
	failsHere := v.WouldEndAgain() && !s.cluster.Upgraded(g.Node, v.Now)
	return returnsHome || failsHere || isQuick && avoidsUpdate
}

// startOn starts a guest that is on a node, and proves that it runs. It waits for the guest's storages, servers and lock.
func (s starter) startOn(ctx context.Context, g guest.Guest, node string, onLocked func()) error {
	g.Node = node
	command := s.withStartOrder(g, transport.Command{
		Script: startScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID(), "", drainrecord.StoredStays, shutDownUnit(node, g)},
		Mutates: true, Timeout: 2 * s.start,
	})
	err := moves.Start{Guest: g, Command: command, OnLocked: onLocked}.Run(ctx, s.t)
	if err != nil && ctx.Err() == nil {
		moves.RecordFailedStart(s.t, node, g, err)
	}
	return err
}

// moveWhileStopped computes whether and how a stopped guest could migrate once it is unlocked. It changes nothing.
// The guest has just run on the target, so options that bind it to a node (Returning) and low memory (Overcommit) are no obstacles.
// Nor is the maintenance mode of pxrun's own drain (Released).
func (s starter) moveWhileStopped(g guest.Guest, to string) guest.Move {
	g.Lock = ""
	return guest.CanMove(s.Site, g, to, guest.Options{LocalDisks: true, Returning: true, Overcommit: true, Released: s.ledgers[to] != nil})
}

// moveStopped unlocks a stopped guest, and migrates it. The tool qm or pct may be what the update has broken, so the API is
// the fallback. The migration runs in a unit, so that it outlives the connection.
func (s starter) moveStopped(ctx context.Context, g guest.Guest, to string) error {
	move, from, id := s.moveWhileStopped(g, to), g.Node, strconv.Itoa(g.ID)
	reassignTo := ""
	if len(move.Copied) == 0 {
		reassignTo = to
	}
	removeUID := func(ctx context.Context, t module.Target) error { return moves.RemoveUIDFor(ctx, t, s.Site, g, to) }
	unlocking := func(ctx context.Context, t module.Target) error { return unlock(ctx, t, g, reassignTo) }
	// unlock may move the config, and its write adds a uid.
	if err := members.InOrder(removeUID, unlocking, removeUID)(ctx, s.t); err != nil {
		return err
	}
	isMoved := func() bool {
		site, err := moves.Read(ctx, s.t, s.actor)
		if err != nil {
			return false
		}
		now, _ := site.Guest(g.ID)
		return now.Node == to
	}
	var failed error
	for _, program := range [][]string{
		{g.Kind.Tool(), "migrate", id, to},
		{"pvesh", "create", fmt.Sprintf("/nodes/%s/%s/%d/migrate", from, g.Kind.API(), g.ID), "--target", to},
	} {
		if isMoved() {
			break
		}
		unit := "pxrun-back-" + id
		if err := runOn(ctx, s.t, from, "migrate "+g.String()+" with "+program[0], transport.Command{
			Argv: append([]string{"systemd-run", "--quiet", "--collect", "--wait", "--unit=" + unit}, program...), Mutates: true, Timeout: s.move,
		}); err != nil {
			failed = fmt.Errorf("%w (check: journalctl -u %s)", err, unit)
		}
	}
	if !isMoved() {
		return cmp.Or(failed, fmt.Errorf("%s has not arrived on %s", g, to))
	}
	s.t.Record(from, module.Moved{Guest: g.String(), From: from, To: to, Way: string(move.Way), Why: "put back"})
	return nil
}
