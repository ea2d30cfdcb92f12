package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// evacuation follows the HA manager while it empties a node.
type evacuation struct {
	node, actor string
	drain       emptying
	enter       bool
	expected    []rolling.Plan

	poll    ha.Follower
	begun   time.Time            // by the acting node's clock
	busy    time.Time            // when a guest was last seen on its way
	here    map[string]bool      // guests that were on the node then
	started map[string]time.Time // when a guest was first seen on its way
	tries   moves.Attempts
	failed  []string           // guests with a failed attempt since locks were last read
	arrived map[string]string  // where guests went
	running map[int]guest.Kind // guests that were seen to run there

	migrated []haMigration
	overlap  *overlap // nil if the other guests wait for the HA manager
}

// The limits of the HA manager's rounds: a command is taken up within ten seconds, the LRM follows within ten, and a new master takes two
// minutes to come up when one has died (reference §5.5, §5.6).
const (
	takeUpWithin = 4 * time.Minute
	// haEvery is the longest pause between two looks at the HA manager: a node's turn waits for it four times.
	haEvery = 200 * time.Millisecond
	// vainTries are how often it may fail to move a guest: it would go on forever.
	vainTries = 3
	// idleLimit is how long it may take without moving any guest.
	idleLimit = 10 * time.Minute
)

func (f *evacuation) run(ctx context.Context, t module.Target) (failure error) {
	f.here, f.started, f.tries, f.arrived = map[string]bool{}, map[string]time.Time{}, moves.Attempts{}, map[string]string{}
	f.running = map[int]guest.Kind{}
	since := nodeTime(ctx, t, f.actor) / 1000
	s, err := f.read(ctx, t)
	if err == nil && slices.Contains(s.Manager.Maintenance, f.node) && len(f.frozenOn(s)) > 0 {
		if err := f.thaw(ctx, t, s); err != nil {
			return f.explain(ctx, t, since, err)
		}
		s, err = f.read(ctx, t)
	}
	defer func() { failure = f.drain.w.recordMigrationDowntimes(ctx, t, f.migrated, startLimit, failure) }()
	// A cluster whose HA manager has not run yet has nothing here.
	if err == nil {
		f.begun = s.Now
		for sid, svc := range s.Manager.Services {
			f.here[sid] = svc.Node == f.node
		}
	}
	if f.enter {
		if err := f.maintenance(ctx, t, "enable", s); err != nil {
			return f.explain(ctx, t, since, err)
		}
	}
	err = t.WaitFor(ctx, module.Condition{Name: f.node + " is in maintenance mode", Timeout: takeUpWithin, Every: haEvery, Check: func(ctx context.Context) error {
		s, err := f.read(ctx, t)
		if err != nil {
			return err
		}
		f.followAll(ctx, t, s)
		return f.entered(s)
	}})
	if err != nil {
		return f.explain(ctx, t, since, err)
	}
	err = members.WhileSeen(ctx, t, []string{f.actor}, f.node, func(ctx context.Context) error { return f.awaitEmpty(ctx, t) })
	if errors.As(err, new(*moves.StallError)) || errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.Join(err, f.cancelAll(context.WithoutCancel(ctx), t))
	}
	if err != nil {
		return f.explain(ctx, t, since, err)
	}
	return nil
}

// awaitEmpty waits until no active service is left. The HA manager keeps trying to move a locked guest, such as one being backed up:
// those attempts do not count, and the lock is waited for, once per guest.
func (f *evacuation) awaitEmpty(ctx context.Context, t module.Target) error {
	var containers []guest.Guest
	for _, p := range f.expected {
		if p.ByHA && p.Way == guest.Restart {
			containers = append(containers, guest.Guest{ID: p.ID, Kind: p.Kind, Name: p.Name})
		}
	}
	defer moves.NewHAStarts(f.actor, containers...).Watch(ctx, t)()
	waited := map[string]bool{}
	limit := idleLimit + f.drain.args.Move*time.Duration(len(f.expected)) // the guests may have to take turns
	for {
		var locked, stalled *guest.Guest
		f.busy = time.Time{}
		err := t.WaitFor(ctx, module.Condition{Name: "all HA guests have left " + f.node, Timeout: limit, Every: haEvery, Check: func(ctx context.Context) error {
			s, err := f.read(ctx, t)
			if err != nil {
				return err
			}
			f.busy = cmp.Or(f.busy, s.Now)
			f.followAll(ctx, t, s)
			if err := f.removeNewUIDs(ctx, t); err != nil {
				return err
			}
			if locked, err = f.lockedGuest(ctx, t, waited); err != nil {
				return err
			}
			if stalled = f.findStalled(ctx, t, s); locked != nil || stalled != nil {
				return nil
			}
			if err = f.left(ctx, t, s); err != nil && s.Now.Sub(f.busy) > idleLimit {
				return module.Fatal(fmt.Errorf("the HA manager has moved no guest for %s: %w", humanize.Span(idleLimit), err))
			}
			return err
		}})
		if stalled != nil {
			if err = f.endStall(ctx, t, *stalled); err == nil {
				continue
			}
		}
		if err != nil || locked == nil {
			return err
		}
		if err := f.drain.awaitUnlocked(ctx, t, *locked); err != nil {
			return err
		}
		if err := moves.AwaitSync(ctx, t, *locked, f.drain.args.Move); err != nil {
			return err
		}
		waited[locked.SID()] = true
		delete(f.tries, locked.SID())
	}
}

// lockedGuest finds a guest whose migration has just failed and that something else has locked, or is replicating;
// nil if there is none.
func (f *evacuation) lockedGuest(ctx context.Context, t module.Target, except map[string]bool) (*guest.Guest, error) {
	if len(f.failed) == 0 {
		return nil, nil
	}
	site, err := moves.Read(ctx, t, f.actor)
	if err != nil {
		return nil, err
	}
	for _, g := range site.Guests {
		if !slices.Contains(f.failed, g.SID()) || except[g.SID()] {
			continue
		}
		if g.Lock == "migrate" { // An earlier migration may have left that lock, and the HA manager tries again by itself.
			unlockOwn(ctx, t, g)
		}
		if (g.Lock != "" && g.Lock != "migrate") || moves.Syncing(ctx, t, g) {
			return &g, nil
		}
	}
	f.failed = nil
	return nil, nil
}

// thaw lets services go on that were frozen when the node's LRM ended. The HA manager does that only once the LRM is active, which it is not in
// maintenance: such a service would stay on the node for good. So a maintenance that is in place is ended, and begun anew.
func (f *evacuation) thaw(ctx context.Context, t module.Target, s *ha.State) error {
	t.Log(f.node, "briefly disabling maintenance mode to unfreeze "+strings.Join(f.frozenOn(s), ", ")+" (frozen since the node's HA agent stopped)")
	if err := f.maintenance(ctx, t, "disable", s); err != nil {
		return err
	}
	f.enter = true
	return t.WaitFor(ctx, module.Condition{Name: "the HA guests of " + f.node + " are no longer frozen", Timeout: takeUpWithin, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		s, err := f.read(ctx, t)
		if err != nil {
			return err
		}
		if frozen := f.frozenOn(s); len(frozen) > 0 {
			return fmt.Errorf("%s: the node's HA agent is in mode %s (check: systemctl status pve-ha-lrm on %s)", strings.Join(frozen, ", "), s.LRMs[f.node].Mode, f.node)
		}
		return nil
	}})
}

// frozenOn are the services of the node that the HA manager has frozen.
func (f *evacuation) frozenOn(s *ha.State) []string {
	var frozen []string
	for _, sid := range slices.Sorted(maps.Keys(s.Manager.Services)) {
		if svc := s.Manager.Services[sid]; svc.Node == f.node && svc.State == "freeze" {
			frozen = append(frozen, sid)
		}
	}
	return frozen
}

// read reads the HA manager's state from the acting node, or from another if that one fails.
func (f *evacuation) read(ctx context.Context, t module.Target) (*ha.State, error) {
	return members.Ask(ctx, members.Peers(t, f.actor), func(ctx context.Context, node string) (*ha.State, error) {
		if node == f.actor {
			return f.readFrom(ctx, t, node, &f.poll)
		}
		return f.readFrom(ctx, t, node, &ha.Follower{})
	})
}

func (f *evacuation) readFrom(ctx context.Context, t module.Target, from string, poll *ha.Follower) (*ha.State, error) {
	conn, err := t.Conn(ctx, from)
	if err != nil {
		return nil, err
	}
	s, err := poll.Read(ctx, from, conn, f.node)
	if err != nil {
		return nil, err
	}
	if !s.Quorate {
		return nil, fmt.Errorf("%s has no quorum: its data is stale", from)
	}
	for _, name := range []string{"manager", "lrm"} {
		if why := s.Unread[name]; why != "" {
			return nil, fmt.Errorf("the HA manager's %s cannot be read on %s: %s", name, from, why)
		}
	}
	if s.Manager == nil {
		return nil, errors.New("no HA master has written a status yet (check: ha-manager status)")
	}
	return s, nil
}

// pendingMaintenance reports whether a command about a node's maintenance waits for the HA master.
func pendingMaintenance(s *ha.State, node string) bool {
	return slices.ContainsFunc(s.Pending, func(line string) bool {
		words := strings.Fields(line)
		return len(words) > 1 && strings.Contains(line, "maintenance") && words[len(words)-1] == node
	})
}

// entered reports whether the CRM has the node in maintenance; without any service it is enough that its LRM is (reference §5.6).
func (f *evacuation) entered(s *ha.State) error {
	lrm := s.LRMs[f.node]
	switch {
	case pendingMaintenance(s, f.node):
		return errors.New("the HA master has not processed the command yet (check: ha-manager status)")
	case !slices.Contains(s.Manager.Maintenance, f.node) && s.Manager.Nodes[f.node] != "maintenance":
		return fmt.Errorf("the HA master accepted the command but has not acted: it reports %s as %s (check: ha-manager status; journalctl -u pve-ha-crm on %s)", f.node, s.Manager.Nodes[f.node], s.Manager.Master)
	case s.Manager.Nodes[f.node] == "maintenance":
		return nil
	case len(s.Manager.Services) > 0 || lrm.Mode != "maintenance":
		// That its agent has the mode already is not enough: before the manager has it, no guest is taken away.
		return fmt.Errorf("maintenance was requested, but the HA manager reports %s as %s and its HA agent in mode %s (check: ha-manager status)", f.node, s.Manager.Nodes[f.node], lrm.Mode)
	}
	return nil
}

// inactive reports whether an LRM in maintenance can exit with a service in this state on its node (pve-ha-manager 5.2.0, Tools.pm,
// count_active_services). A state that is not known counts as active, as it does there.
func inactive(state string) bool {
	return slices.Contains([]string{"stopped", "freeze", "error", "request_start"}, state)
}

// deviated reports whether the HA manager has put a guest elsewhere than predicted.
func (f *evacuation) deviated() bool {
	return slices.ContainsFunc(f.expected, func(p rolling.Plan) bool {
		to, moved := f.arrived[fmt.Sprintf("%s:%d", p.Kind, p.ID)]
		return moved && to != p.To
	})
}

// left reports what is still on the node, or on its way to it; nil if the LRM has nothing left (reference §5.6).
func (f *evacuation) left(ctx context.Context, t module.Target, s *ha.State) error {
	if err := f.failedStart(t, s); err != nil {
		return err
	}
	var here []string
	for _, sid := range slices.Sorted(maps.Keys(s.Manager.Services)) {
		svc := s.Manager.Services[sid]
		if (svc.Node == f.node || svc.Target == f.node) && !inactive(svc.State) {
			here = append(here, sid+" "+svc.State)
		}
		if svc.Node == f.node && f.tries.Failed(sid) >= vainTries {
			return module.Fatal(fmt.Errorf("the HA manager failed %d times to migrate %s away from %s", f.tries.Failed(sid), sid, f.node))
		}
	}
	if err := f.entered(s); err != nil {
		return err // an agent that is restarted gives the node back for a moment
	}
	if len(here) > 0 {
		return fmt.Errorf("still on the node: %s (check: ha-manager status)", strings.Join(here, ", "))
	}
	if err := f.restarted(ctx, t, s); err != nil {
		return err
	}
	return f.writes(ctx, t, s)
}

// restarting are the containers that ran on the node and that the HA manager is to start elsewhere.
func (f *evacuation) restarting(s *ha.State) (all []guest.Guest) {
	for _, p := range f.expected {
		g := guest.Guest{ID: p.ID, Kind: p.Kind, Name: p.Name}
		wanted, _ := s.Resource(g.SID())
		if svc, known := s.Service(g.SID()); known && p.Way == guest.Restart && wanted.State == "started" {
			g.Node, g.Managed.Service = svc.Node, svc
			all = append(all, g)
		}
	}
	return all
}

// failedStart ends the drain at the first container that does not start. The HA manager would try the next node.
func (f *evacuation) failedStart(t module.Target, s *ha.State) error {
	for _, g := range f.restarting(s) {
		if svc := g.Managed.Service; svc.FailedOn != "" || svc.State == "error" {
			err := fmt.Errorf("%s does not start on %s\n  next: fix the cause, or set the guest's policy to \"shutdown\"",
				g, cmp.Or(svc.FailedOn, g.Node))
			moves.RecordFailedStart(t, g.Node, g, err)
			return module.Fatal(err)
		}
	}
	return nil
}

// restarted reports whether those containers run. Until then, no other guest follows them.
func (f *evacuation) restarted(ctx context.Context, t module.Target, s *ha.State) error {
	for _, g := range f.restarting(s) {
		if svc := g.Managed.Service; svc.Running || svc.State == "error" || f.running[g.ID] != "" { // the callers report an error
			continue
		}
		running, err := members.Read(ctx, t, g.Node, guest.ReadRunning) // it knows a round earlier than the HA manager
		if err != nil {
			return err
		}
		maps.Copy(f.running, running)
		if running[g.ID] == "" {
			return fmt.Errorf("%s has not started on %s yet (check: ha-manager status)", g, g.Node)
		}
	}
	return nil
}

// writes reports whether the node's LRM lives: whether what it has written is young by the clock of its own node.
func (f *evacuation) writes(ctx context.Context, t module.Target, s *ha.State) error {
	const look = "(check: systemctl status pve-ha-lrm on %s)"
	now := nodeTime(ctx, t, f.node)
	if now == 0 {
		return fmt.Errorf("the state of the HA agent is unknown: the node's clock could not be read "+look, f.node)
	}
	if why := ha.Silence(s.LRMs[f.node].Time, time.UnixMilli(now), ha.WritesWithin); why != "" {
		return fmt.Errorf("the node's HA agent %s "+look, why, f.node)
	}
	return nil
}

func (f *evacuation) followAll(ctx context.Context, t module.Target, s *ha.State) {
	for _, sid := range slices.Sorted(maps.Keys(s.Manager.Services)) {
		f.follow(t, s, sid, s.Manager.Services[sid])
	}
	if migrating, asPlanned := countLeaving(s, f.node, f.expected); asPlanned {
		f.overlap.offer(migrating)
	}
}

// follow notes when a guest sets out, arrives, or is back where it came from.
func (f *evacuation) follow(t module.Target, s *ha.State, sid string, svc ha.Service) {
	if to, failed := f.tries.Observe(sid, svc); failed && svc.Node == f.node {
		f.failed = append(f.failed, sid)
		t.Record(f.node, module.Moved{Guest: f.drain.w.nameOf(sid), From: f.node, To: to, Way: "ha", Why: "drain", Error: "the HA migration failed"})
	}
	if moves.Migrating(svc) && svc.Node == f.node {
		f.busy = s.Now
	}
	switch moving := moves.Migrating(svc); {
	case moving && svc.Node == f.node && f.started[sid].IsZero():
		f.started[sid] = s.Now
	case svc.Node != f.node && f.here[sid] && !moving && f.arrived[sid] == "":
		f.arrived[sid] = svc.Node
		set := f.started[sid]
		if set.IsZero() {
			set = f.begun // it went between two looks
		}
		took := s.Now.Sub(set)
		t.Record(f.node, module.Moved{Guest: f.drain.w.nameOf(sid), From: f.node, To: svc.Node, Way: "ha", Why: "drain", Took: took})
		f.migrated = append(f.migrated, haMigration{sid: sid, guest: f.drain.w.nameOf(sid), from: f.node, to: svc.Node, took: took})
	}
}

// nameOf names the guest of an HA service for people.
func (w *world) nameOf(sid string) string {
	named := guest.Named(ha.Guest{SID: sid})
	g, _ := w.Guest(named.ID)
	named.Name = g.Name
	return named.String()
}

// explain adds what the HA manager's journal says of the node and its guests.
func (f *evacuation) explain(ctx context.Context, t module.Target, since int64, err error) error {
	if ctx.Err() != nil {
		return err
	}
	var said []string
	for _, host := range []string{f.node, f.actor} {
		r, failed := members.Try(ctx, t, host, transport.Command{
			Argv: []string{"journalctl", "-u", "pve-ha-crm", "-u", "pve-ha-lrm", "--no-pager", "-q", "-o", "cat", "-n", "100", "--since", "@" + strconv.FormatInt(since, 10)}, Timeout: 30 * time.Second,
		})
		if failed != nil {
			continue
		}
		for line := range strings.Lines(string(r.Stdout)) {
			line = strings.TrimSpace(line)
			telling := strings.Contains(line, "error") || strings.Contains(line, "fail") || strings.Contains(line, "ignor")
			if telling {
				said = lists.AppendNew(said, host+": "+line)
			}
		}
	}
	const most = 6
	if len(said) > most {
		said = said[len(said)-most:]
	}
	if len(said) == 0 {
		return fmt.Errorf("%w\n  check: ha-manager status; journalctl -u pve-ha-crm -u pve-ha-lrm", err)
	}
	return fmt.Errorf("%w\n  the HA manager logged:\n  %s", err, strings.Join(said, "\n  "))
}
