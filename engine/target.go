package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// target is what a module acts on and with. run is nil until a plan is performed; acts is set only while a change is
// being made.
type target struct {
	// madeBefore says that the last plan is empty because an earlier process of the run has made its changes.
	madeBefore bool
	// resumed is what earlier processes of the run have done of the task.
	resumed resumption
	// output takes what the task's command has printed; nil while planning.
	output *commandOutput
	// needsHook says that the last plan holds only if the task's before hook creates something.
	needsHook bool
	// watchesIncidents says that the target serves a check for incidents, and not a change.
	watchesIncidents bool

	e       *Engine
	b       *book
	n       *node
	hosts   []inventory.Host
	planned []module.Planned
	run     *run
	acts    bool
	block   *module.Block // of a task in a rolling block

	// asked is what the changes are made for, and side the hook that makes them, if one does.
	asked *call
	side  module.Hook

	gates *gateLog // of a task that is being planned
	late  *lateChecks
	sheet *claim.Sheet
	// results are those of the earlier tasks while it is planned.
	results map[string]TaskResult
	// beside and deferred are those of module.Situation.
	beside   []module.Planned
	deferred deferredModules
	key      approvedKey // of the subject and item that are planned

	mu   sync.Mutex
	used []*link // hosts that the task talks to
	// found are the findings of the last plan; collects says that it is being made.
	found    []finding.Finding
	collects bool
	kept     error // why a value that is shown only once could not be stored
	// identity is that of the call, for the journal. silent says that a read is only repeated, so its output is not shown.
	identity *progress.Identities
	silent   bool
}

// newTarget returns a read-only target for a task of the run.
func (r *run) newTarget(n *node, hosts []inventory.Host) *target {
	return &target{e: r.e, b: r.b, n: n, hosts: hosts, run: r}
}

func (t *target) Host() inventory.Host {
	if len(t.hosts) == 0 {
		return inventory.Host{}
	}
	return t.hosts[0]
}

func (t *target) Hosts() []inventory.Host   { return t.hosts }
func (t *target) Site() *inventory.Site     { return t.b.rb.Site }
func (t *target) Planned() []module.Planned { return t.planned }
func (t *target) Task() string              { return cmp.Or(t.n.task.Label, t.n.task.Name) }
func (t *target) Run() string               { return t.e.cfg.RunID }
func (t *target) Block() *module.Block      { return t.block }

// Cluster is the runbook's cluster. A gate also applies in a runbook without one, and then has the cluster of its node.
func (t *target) Cluster() *inventory.Cluster {
	if t.b.rb.Cluster == nil && t.n != nil && t.n.guards != nil {
		cluster, _ := t.Site().Cluster(t.Host().Cluster)
		return cluster
	}
	return t.b.rb.Cluster
}

func (t *target) Selected(host string) bool {
	// An automatic rollback narrows the limit for its own tasks. The site's gates and hooks still need their other hosts.
	switch {
	case t.n != nil && t.n.guards != nil:
		return t.InRun(host)
	case t.n != nil && t.n.isHookTask():
		return t.InRun(host) && !t.b.leavesOut(host)
	}
	return t.e.selects(t.n, host) && !t.b.leavesOut(host)
}

func (t *target) link(ctx context.Context, host string) (*link, error) {
	k, err := t.e.links.of(t.b.rb.Site, host)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	t.used = lists.AppendNew(t.used, k)
	t.mu.Unlock()
	if err := k.offlineError(); err != nil {
		return k, err
	}
	return k, k.connect(ctx, t.run != nil)
}

func (t *target) Conn(ctx context.Context, host string) (transport.Conn, error) {
	k, err := t.link(ctx, host)
	if err != nil {
		return nil, err
	}
	if !t.acts {
		_, reads := k.conns()
		return transport.ReadOnly(unclosed{reads.Together(t.e.links.calm.quiet)}), nil
	}
	return t.acting(k), nil
}

func (t *target) acting(k *link) *acting {
	_, reads := k.conns()
	return &acting{conn: reads, k: k, t: t}
}

func (t *target) Detach(ctx context.Context, host string, j module.Job) (transport.Result, error) {
	switch {
	case !t.acts:
		return transport.Result{}, &transport.ReadOnlyError{Command: fmt.Sprintf("job %q", j.Name)}
	case t.e.cfg.Detach == nil:
		return transport.Result{}, fmt.Errorf("job %q: this run cannot detach commands", j.Name)
	}
	k, err := t.link(ctx, host)
	if err != nil {
		return transport.Result{}, err
	}
	raw, reads := k.conns()
	change := func() {
		reads.Forget()
		k.follow(nil, -1)
		k.mutating()
	}
	change()
	defer change()
	j.Command.Output, j.Command.Secrets = t.listen(host, j.Command.Output), t.Secrets()
	ctx, stop := untilClosed(ctx, t.e.cfg.Shutdown, func() error { return ErrHandedOver }) // the job goes on by itself, and the next process follows it
	defer stop()
	result, err := t.e.cfg.Detach(ctx, raw, host, t.e.cfg.RunID, j)
	return result, cause(ctx, err)
}

// listen makes the lines of a command events, unless the task's output is to be withheld.
func (t *target) listen(host string, also func(transport.Stream, string)) func(transport.Stream, string) {
	if t.n.task.Sensitive {
		return also
	}
	recognize := t.Secrets().Follow()
	return func(s transport.Stream, line string) {
		recognize(line)
		name := "stdout"
		if s == transport.Stderr {
			name = "stderr"
		}
		t.e.tell(context.Background(), t.n.task.Path, host, event.Output{Stream: name, Line: line})
		if also != nil {
			also(s, line)
		}
	}
}

func (t *target) Log(host, line string) {
	if !t.n.task.Sensitive {
		t.e.tell(context.Background(), t.n.task.Path, host, event.Note{Text: line})
	}
}

// Warn reports something that the user should know. It is said once, however often the task is planned.
func (t *target) Warn(host, text string) {
	if t.n.warned(host + "\n" + text) {
		return
	}
	t.e.tell(context.Background(), t.n.task.Path, host, event.Warning{Text: t.KeepRestrictions(text)})
}

func (t *target) Record(host string, r module.Record) {
	if reading, ok := r.(module.Reading); ok && reading.Override == assumedExcuse {
		return
	}
	if t.isAlertWithoutLease(r) {
		return
	}
	if report, ok := r.(gueststart.Report); ok {
		if t.n.task.Sensitive && report.Cause != "" {
			report.Cause = "the task is sensitive, so its output is hidden"
		}
		t.e.reportStart(t.n.task.Path, host, report)
		return
	}
	if text, ok := r.(remedy.Closing); ok {
		r = event.Warning{Text: string(text), Closing: true}
	}
	t.e.failedStarts.forgetIfOutageEnded(r)
	t.e.censuses.add(r)
	t.e.accepted.add(r)
	t.e.unpatched.add(r)
	t.e.rollbacks.add(host, r)
	if reading, ok := r.(module.Reading); ok && t.gates != nil && (reading.Took > 0 || reading.Gate == "") {
		t.gates.add(GatePlan{Reading: reading})
	}
	t.e.tell(context.Background(), t.n.task.Path, host, r)
}

// Keep stores a value. That it could not be stored fails the task: nobody can ever read it again.
func (t *target) Keep(name string, v secret.String) {
	if known := t.Secrets(); known != nil {
		known.Add(v)
	}
	err := errors.New("this run has no folder in which to save the value")
	if t.e.cfg.Keep != nil {
		err = t.e.cfg.Keep(name, v)
	}
	if err != nil {
		t.mu.Lock()
		t.kept = errors.Join(t.kept, fmt.Errorf("%s is shown only once and could not be saved: %w", name, err))
		t.mu.Unlock()
	}
}

func (t *target) keepError() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.kept
}

func (t *target) Sleep(ctx context.Context, d time.Duration) error {
	if t.watchesIncidents && t.hasLostLease() { // A change must still finish: it may have to start a guest again.
		return t.run.stopped()
	}
	ctx, stop := t.waiting(ctx)
	defer stop()
	defer t.lookAgain()
	return t.e.cfg.Clock.Sleep(ctx, d)
}

// waiting bounds something that changes nothing: it ends some time after the first interrupt.
func (t *target) waiting(ctx context.Context) (context.Context, func()) {
	if t.run == nil {
		return ctx, func() {}
	}
	if module.IsFinishing(ctx) {
		return untilClosed(ctx, t.e.cfg.Shutdown, func() error { return ErrHandedOver })
	}
	return t.run.stopper.waiting(ctx)
}

// The pauses of a wait: quick at first, then a sixteenth of what it has waited for, so that it ends little later than what it waits
// for happens, in relation. They do not get longer than the condition says while a wait is as long as waits are; one that lasts has
// no need of haste, and whom it asks has enough to do.
const (
	firstPause  = 100 * time.Millisecond
	pauseShare  = 16
	longPause   = 2 * time.Second
	defaultWait = 5 * time.Minute
	lasting     = 3 * time.Minute
	lastingRate = 64
	lastingMost = 15 * time.Second
)

// pauseAfter is how long a wait pauses that has waited for so long and may pause for every.
func pauseAfter(waited, every time.Duration) time.Duration {
	if waited > lasting {
		every = max(every, min(waited/lastingRate, lastingMost))
	}
	return min(max(firstPause, waited/pauseShare), every)
}

// WaitFor polls a condition until it holds.
func (t *target) WaitFor(ctx context.Context, c module.Condition) error {
	began, w := t.e.cfg.Clock.Now(), event.Waited{For: c.Name}
	err := t.waitFor(ctx, c, &w)
	if !t.n.task.Sensitive && (w.Looks > 1 || err != nil) { // an error may hold what a command printed
		if w.Duration = t.e.cfg.Clock.Now().Sub(began); err != nil {
			w.Error = err.Error()
		}
		t.e.tell(context.WithoutCancel(ctx), t.n.task.Path, t.Host().Name, w)
	}
	return err
}

func (t *target) waitFor(ctx context.Context, c module.Condition, told *event.Waited) error {
	every, timeout := c.Every, c.Timeout
	if every <= 0 {
		every = longPause
	}
	if timeout <= 0 {
		timeout = defaultWait
	}
	ctx, stop := t.waiting(ctx)
	defer stop()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	pause, began := min(firstPause, every), t.e.cfg.Clock.Now()
	var last error
	progress := event.Waiting{For: c.Name, Limit: timeout}
	if end, bounded := ctx.Deadline(); bounded { // the task's timeout may come first
		progress.Limit = min(timeout, max(time.Until(end).Round(time.Second), time.Second))
	}
	for try := 0; ; try++ {
		if try > 0 {
			t.lookAgain()
		}
		told.Looks++
		err := c.Check(limited)
		if err == nil {
			return nil
		}
		if fatal, ok := errors.AsType[*module.FatalError](err); ok {
			return fmt.Errorf("waiting until %s: %w", c.Name, fatal.Cause)
		}
		if limited.Err() == nil || last == nil {
			last = err // what the deadline itself cut off explains nothing
		}
		if t.e.cfg.Clock.Now().Sub(began) >= timeout { // of a clock that runs faster than time
			return fmt.Errorf("timed out after %s waiting until %s: %w", humanize.Span(timeout), c.Name, last)
		}
		t.reportWait(ctx, &progress, last, t.e.cfg.Clock.Now().Sub(began))
		pause = max(pause, t.e.cfg.PollPause)
		if err := t.e.cfg.Clock.Sleep(limited, pause); err != nil {
			if ctx.Err() != nil {
				return fmt.Errorf("waiting until %s: %w", c.Name, context.Cause(ctx))
			}
			return fmt.Errorf("timed out after %s waiting until %s: %w", humanize.Span(timeout), c.Name, last)
		}
		told.Pause = pause
		pause = pauseAfter(t.e.cfg.Clock.Now().Sub(began), every)
	}
}

// lookAgain drops the cached reads of the hosts that the task talks to, so that whoever has waited sees the present.
func (t *target) lookAgain() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.used {
		k.forget()
	}
}

// unclosed keeps modules from closing what the engine closes itself.
type unclosed struct{ conn }

// Close does nothing.
func (unclosed) Close() error { return nil }

// acting is the connection that changes are made through.
type acting struct {
	conn
	k *link
	t *target
}

func (a *acting) Run(ctx context.Context, c command) (transport.Result, error) {
	if receipt, _ := ctx.Value(receiptKey{}).(*replay.Receipt); receipt != nil && c.Sheltered {
		c.Receipt = receipt.ID
		if deadline, ok := ctx.Deadline(); ok { // The host notes the limit for a resume. The task's own limit still ends first.
			c.Timeout = min(c.Timeout, time.Until(deadline)+time.Second)
		}
	}
	if c.Sheltered {
		c.Warn = func(text string) { a.t.Warn(a.k.host.Name, text) }
	}
	if c.Mutates {
		a.k.mutating()
	}
	result, err := a.conn.Run(ctx, a.withOutput(c))
	if err != nil && c.Sheltered {
		a.t.e.leftRunning.Store(a.k.host.Name, true)
	}
	return result, err
}

func (a *acting) Batch(ctx context.Context, cs []command) ([]transport.Result, error) {
	if slices.ContainsFunc(cs, func(c command) bool { return c.Mutates }) {
		a.k.mutating()
		cs = lists.Map(cs, a.withOutput)
	}
	return a.conn.Batch(ctx, cs)
}

// withOutput passes the output of a change to the run's events, and keeps cuts of any output from splitting a secret.
func (a *acting) withOutput(c command) command {
	c.Secrets = a.t.Secrets()
	if c.Mutates && !c.Quiet {
		c.OutputBlocks = c.Output == nil // a module reads line by line
		c.Output = a.t.listen(a.k.host.Name, c.Output)
	}
	return c
}

func (a *acting) Put(ctx context.Context, f transport.File) error {
	a.k.mutating()
	return a.conn.Put(ctx, f)
}

// Close does nothing: the engine closes its connections itself.
func (a *acting) Close() error { return nil }
