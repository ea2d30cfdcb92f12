// Package moves takes one guest to another node and follows it to where it truly is: by its own migration, or by the HA manager.
// What a task of Proxmox VE says is not believed; what counts is where the guest is in the end (reference §1.2, §6.2, §6.5).
package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Move is one guest on its way.
type Move struct {
	// Guest is the guest as it was when the move was decided. Move is how it goes.
	Guest guest.Guest
	guest.Move
	// Mine is a guest that is on its way already, by a job of an earlier run.
	Mine bool
	// Actor is the node on which the cluster is read, as long as it answers.
	Actor   string
	Options guest.Options
	// Shutdown is how long a container may take to shut down, Timeout how long the whole move may take.
	Shutdown, Timeout time.Duration
	// Network is what the data goes over; the zero value is the datacenter's choice. Bwlimit is in KiB a second.
	Network netip.Prefix
	Bwlimit int
	// EndStalled says that a live move which does not end in time is ended, in order, instead of being left to itself.
	EndStalled bool
	// Ran says that the guest ran before an earlier attempt: wherever this one finds it, it has to run there.
	Ran bool
	// OnlyRunning ends the move of a guest that has stopped since it was decided with ErrStopped.
	OnlyRunning bool
	// TaskFailed, if set, is called when the task has failed, before it is known what has become of the guest.
	TaskFailed func()
	// DownOnTarget says, after a failure, that the guest has arrived and does not run.
	DownOnTarget bool
	// Frozen is, after a live move, how long the machine stood still at its end, as the migration's log says; 0 if it does not.
	Frozen time.Duration

	running   bool // when it set out
	conntrack bool // see guest.Site.CarriesConnections
	lockedOut bool // its task did not get the lock that replication takes too
}

// ErrStopped is the answer to Move.OnlyRunning.
var ErrStopped = errors.New("the guest is no longer running")

// StallError is a live move that did not come to its end in time, since the machine writes memory faster than the network
// carries. It was ended, and the machine runs where it was.
type StallError struct {
	Guest    string
	After    time.Duration
	Progress string // the last that the migration said
}

func (e *StallError) Error() string {
	return fmt.Sprintf("%s did not finish migrating within %s and the migration was cancelled; last output: %s",
		e.Guest, humanize.Span(e.After), e.Progress)
}

// Refused says why a guest cannot move any more: gates that closed since the move was decided.
func (m *Move) Refused() module.Refusals {
	var out module.Refusals
	for _, r := range m.Reasons {
		why := module.Diagnosis{Saw: r.Saw, Want: r.Want, Look: r.Look, Fix: cmp.Or(r.Fix, "exclude the guest"), Override: r.Override}
		out = append(out, why.Refusal(m.Guest.Node, fmt.Sprintf("migrate %s to %s", m.Guest, m.Target)))
	}
	return out
}

// Run reads the guest again, moves it if nothing has come in its way, and follows it to where it truly is.
func (m *Move) Run(ctx context.Context, t module.Target) error {
	for try := 0; ; try++ {
		if err := m.prepareReplica(ctx, t); err != nil {
			return err
		}
		err := m.attempt(ctx, t)
		if try == syncRaces || !m.metSync(ctx, t, err) {
			return err
		}
		t.Log(m.Guest.Node, "a replication of "+m.Guest.String()+" blocked the migration: trying again")
	}
}

// prepareReplica precedes the attempt's own read, since a sync takes long.
func (m *Move) prepareReplica(ctx context.Context, t module.Target) error {
	if len(m.Guest.Jobs) == 0 {
		return nil
	}
	site, err := Again(ctx, t, m.Actor, m.Guest.Node)
	if err != nil {
		return err
	}
	g, _ := site.Guest(m.Guest.ID)
	if g.Node != m.Guest.Node || (m.ByHA && Heading(g, m.Target)) {
		return nil
	}
	return SyncReplica(ctx, t, site, g, m.Target, m.Timeout)
}

func (m *Move) attempt(ctx context.Context, t module.Target) error {
	m.lockedOut = false
	site, err := m.readRoute(ctx, t)
	if err != nil {
		return err
	}
	g, there := site.Guest(m.Guest.ID)
	switch {
	case !there:
		return fmt.Errorf("%s does not exist any more", m.Guest)
	case m.ByHA && Heading(g, m.Target): // it follows another guest, or an earlier run has asked
		m.running = g.Managed.State == "started"
		return m.watched(ctx, t, func(ctx context.Context) error { return m.byHA(ctx, t, site) })
	case g.Node == m.Target && (m.Ran || m.ByHA && g.Managed.State == "started"):
		m.running = true
		return m.settle(ctx, t, nil)
	case g.Node == m.Target:
		t.Log(g.Node, fmt.Sprintf("%s is on %s already", g, m.Target))
		return nil
	case g.Node != m.Guest.Node:
		return fmt.Errorf("%s is on %s now, but was on %s when the plan was created: create a new plan", g, g.Node, m.Guest.Node)
	}
	if runs, known := site.Runs(g); m.OnlyRunning && known && !runs && g.Lock == "" {
		return ErrStopped
	}
	o := m.Options
	o.RemovesUID = o.RemovesUID || t.Upgrade().RollsBack()
	o.Mine = UnderWay(ctx, t, []guest.Guest{g})[g.ID]
	if m.Mine && !o.Mine && g.Lock == "migrate" { // the job may have ended between the two reads
		m.Mine = false
		return m.attempt(ctx, t)
	}
	site.ReadMachines(ctx, t.Conn, []string{g.Node})
	m.Guest, m.Move, m.Mine = g, guest.CanMove(site, g, m.Target, o), o.Mine
	if refusals := m.Refused(); len(refusals) > 0 {
		for _, r := range refusals { // the reasons name arguments of migrate, which a drain lacks
			r.Fix = "the guest or its target has changed: create a new plan, or resume the run"
			module.Offer(r, permit.Permission{})
		}
		return refusals
	}
	if goesBack := o.Returning || o.RemovesUID; goesBack && !m.Mine {
		if err := RemoveUIDFor(ctx, t, site, g, m.Target); err != nil {
			return err
		}
	}
	m.running, _ = site.Runs(g)
	m.conntrack = site.CarriesConnections(g, m.Target)
	switch {
	case m.Mine:
		return m.watched(ctx, t, func(ctx context.Context) error { return m.follow(ctx, t) })
	case m.ByHA:
		return m.watched(ctx, t, func(ctx context.Context) error { return m.byHA(ctx, t, site) })
	}
	return m.byHand(ctx, t)
}

// watched ends a wait for the move when its source or its target is lost, or hangs.
func (m *Move) watched(ctx context.Context, t module.Target, wait func(context.Context) error) error {
	return members.WhileAnswering(ctx, t, []string{m.Actor}, []string{m.Guest.Node, m.Target}, wait)
}

// jobName is the name of the job that moves a guest.
func jobName(id int) string { return fmt.Sprintf("migrate-%d", id) }

// UnderWay finds the guests that are locked by a migration which a run of pxrun began and which is still at work.
func UnderWay(ctx context.Context, t module.Target, guests []guest.Guest) map[int]bool {
	out := map[int]bool{}
	for _, g := range guests {
		if g.Lock != "migrate" {
			continue
		}
		if active, err := JobActive(ctx, t, g); err == nil && active {
			out[g.ID] = true
		}
	}
	return out
}

// JobActive reports whether the job that moves a guest is running. An answer that does not say so is an error.
func JobActive(ctx context.Context, t module.Target, g guest.Guest) (bool, error) {
	r, err := members.Try(ctx, t, g.Node, transport.Command{Argv: []string{"systemctl", "is-active", detach.Unit(g.Node, jobName(g.ID))}})
	if err != nil {
		return false, err
	}
	switch r.Out() {
	case "active", "activating", "deactivating":
		return true, nil
	case "inactive", "failed", "unknown":
		return false, nil
	}
	return false, fmt.Errorf("%s: cannot determine whether the migration of %s is running: systemctl is-active: exit %d", g.Node, g, r.Exit)
}

// follow waits for the end of a migration that an earlier run began, and judges by where the guest is then.
func (m *Move) follow(ctx context.Context, t module.Target) error {
	source := m.Guest
	if source.Kind == guest.CT {
		m.running = false // it may be down for its restart: whether it ran before is not known
	}
	err := t.WaitFor(ctx, module.Condition{Name: fmt.Sprintf("the migration of %s has finished", source), Timeout: m.Timeout, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		active, err := JobActive(ctx, t, source)
		if err == nil && active {
			err = errors.New("the migration is running (check: " + m.look() + ")")
		}
		return err
	}})
	if err != nil {
		return err
	}
	return m.settle(ctx, t, nil)
}

// command is what moves the guest, on the node that it is on.
func (m *Move) command() []string {
	id := strconv.Itoa(m.Guest.ID)
	argv := []string{m.Guest.Kind.Tool(), "migrate", id, m.Target}
	add := func(name, value string) { argv = append(argv, name, value) }
	storage := "--targetstorage"
	switch {
	case m.Guest.Kind == guest.CT:
		storage = "--target-storage"
		if m.running {
			add("--restart", "1")
			add("--timeout", strconv.Itoa(int(m.Shutdown.Seconds())))
		}
	case m.running:
		add("--online", "1")
		if len(m.Copied) > 0 {
			add("--with-local-disks", "1")
		}
		if m.conntrack {
			add("--with-conntrack-state", "1")
		}
	}
	if where := storageOption(m.Options.Storages); where != "" && len(m.Copied) > 0 {
		add(storage, where)
	}
	if m.Network.IsValid() && m.Guest.Kind == guest.VM {
		add("--migration_network", m.Network.String())
	}
	if m.Bwlimit > 0 {
		add("--bwlimit", strconv.Itoa(m.Bwlimit))
	}
	return argv
}

// storageOption is a map of storages as qm takes it.
func storageOption(storages map[string]string) string {
	var parts []string
	for _, from := range slices.Sorted(maps.Keys(storages)) {
		if from == "" {
			return storages[from]
		}
		parts = append(parts, from+":"+storages[from])
	}
	return strings.Join(parts, ",")
}

// byHand runs the migration apart from the connection and judges by where the guest is then: a task can fail although the
// guest has moved, and end well although it has not (reference §6.2, §6.5).
func (m *Move) byHand(ctx context.Context, t module.Target) error {
	c := transport.Command{Argv: m.command(), Mutates: true, Abridge: true}
	var lines Tail
	c.Output = func(_ transport.Stream, line string) { lines.Add(line) }
	var r transport.Result
	err := m.watched(ctx, t, func(ctx context.Context) (err error) {
		r, err = t.Detach(ctx, m.Guest.Node, module.Job{Name: jobName(m.Guest.ID), Command: c, Timeout: m.Timeout, Repeatable: true})
		return err
	})
	lines.Add(string(r.Stdout))
	lines.Add(string(r.Stderr))
	live := m.running && m.Guest.Kind == guest.VM
	if ctx.Err() != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && m.EndStalled && live { // an interrupted run is resumed; one whose time is over lets nothing go on
			within, done := context.WithTimeout(context.WithoutCancel(ctx), endTime)
			defer done()
			err := m.end(within, t, nil)
			if _, ended := errors.AsType[*StallError](err); err != nil && !ended {
				return fmt.Errorf("%w, and its migration could not be cancelled: %w", context.Cause(ctx), err)
			}
		}
		return context.Cause(ctx)
	}
	var failed error
	lost, gone := errors.AsType[*members.LostError](err)
	_, hangs := errors.AsType[*members.HungError](err)
	switch {
	case gone && lost.Node == m.Guest.Node:
		return fmt.Errorf("%s was on %s and its state is unknown (only HA guests are restarted on another node): %w", m.Guest, m.Guest.Node, err)
	case gone || hangs:
		return m.stuck(ctx, t, err)
	case err != nil && m.EndStalled && live:
		if stalled := m.end(ctx, t, lines.Text()); stalled != nil {
			return stalled
		}
		failed = err // it ended by itself meanwhile
	case err != nil:
		failed = fmt.Errorf("%w\nA running migration is not cancelled. Check: %s; systemctl status 'pxrun-*' on %s", err, m.look(), m.Guest.Node)
	case r.Exit != 0:
		m.lockedOut = slices.ContainsFunc(lines.Text(), lockTimeout.MatchString)
		failed = fmt.Errorf("%s: exit %d: %s", strings.Join(c.Argv[:2], " "), r.Exit, Because(lines.Text()))
	}
	m.Frozen = frozen(lines.Text())
	return m.settle(ctx, t, failed)
}

var lockTimeout = lazy.Compile(`can't lock file '\S*/pve-migrate-\d+'`)

// downtime is how QEMU's migration tells at its end for how long the machine stood still.
var downtime = lazy.Compile(`downtime (\d+) ms`)

func frozen(lines []string) time.Duration {
	for _, line := range slices.Backward(lines) {
		if found := downtime.FindStringSubmatch(line); found != nil && strings.Contains(line, "average migration speed") {
			ms, _ := strconv.Atoi(found[1])
			return time.Duration(ms) * time.Millisecond
		}
	}
	return 0
}

// endTime is how long a migration that was told to end may take to clean up behind itself.
const endTime = 3 * time.Minute

// end tells a migration that is still at work to end: qm defers the signal, ends the migration and cleans up (reference §6.1). It
// returns nil if the migration was not at work any more.
func (m *Move) end(ctx context.Context, t module.Target, lines []string) error {
	if active, err := JobActive(ctx, t, m.Guest); err == nil && !active {
		return nil
	}
	unit := detach.Unit(m.Guest.Node, jobName(m.Guest.ID))
	kill := transport.Command{Argv: []string{"systemctl", "kill", "--signal=TERM", unit}, Mutates: true, Timeout: 30 * time.Second}
	if err := members.Do(ctx, t, m.Guest.Node, kill); err != nil {
		return err
	}
	var last verdict
	err := t.WaitFor(ctx, module.Condition{Name: fmt.Sprintf("the migration of %s has stopped", m.Guest), Timeout: endTime, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		if active, err := JobActive(ctx, t, m.Guest); err != nil || active {
			return errors.Join(err, errors.New("the migration is running (check: "+m.look()+")"))
		}
		site, err := m.readRoute(ctx, t)
		if err != nil {
			return err
		}
		if last = m.judge(site); !last.final {
			return errors.New(last.text)
		}
		return nil
	}})
	switch {
	case err != nil:
		return err
	case last.done:
		return nil
	}
	progress := "nothing"
	if len(lines) > 0 {
		progress = logTime.ReplaceAllString(lines[len(lines)-1], "")
	}
	return &StallError{Guest: m.Guest.String(), After: m.Timeout, Progress: progress}
}

// stuck deals with a migration that waits for a node which is gone, or on which /etc/pve hangs. A live one is ended; a container may be
// between its stop and its start, and is left to its task.
func (m *Move) stuck(ctx context.Context, t module.Target, why error) error {
	failed := fmt.Errorf("%s: %w", m.Guest, why)
	if m.running && m.Guest.Kind == guest.VM {
		if _, hangs := errors.AsType[*members.HungError](why); hangs {
			failed = fmt.Errorf("%w\n  check: if the migration hung while it was switching to the target node, the VM is paused: qm status %d --verbose", failed, m.Guest.ID)
		}
		if _, ended := errors.AsType[*StallError](m.end(ctx, t, nil)); ended {
			return failed
		}
	}
	return m.settle(ctx, t, failed)
}

func (m *Move) look() string {
	return fmt.Sprintf("cat /etc/pve/.vmlist; %s status %d on %s and on %s", m.Guest.Kind.Tool(), m.Guest.ID, m.Guest.Node, m.Target)
}
