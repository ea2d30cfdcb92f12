package testkit

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// groups is a Target as module.Rules, module.Tasks and the other groups.
type groups Target

// Rules implements module.Target.
func (t *Target) Rules() module.Rules { return (*groups)(t) }

// Tasks implements module.Target.
func (t *Target) Tasks() module.Tasks { return (*groups)(t) }

// Memory implements module.Target.
func (t *Target) Memory() module.Memory { return (*groups)(t) }

// Output implements module.Target.
func (t *Target) Output() module.Output { return (*groups)(t) }

// Outside implements module.Target.
func (t *Target) Outside() module.Outside { return (*groups)(t) }

// Upgrade implements module.Target.
func (t *Target) Upgrade() module.Upgrade { return (*groups)(t) }

// Undos implements module.Target.
func (t *Target) Undos() undo.Keeper { return (*groups)(t) }

// Performing implements module.Target.
func (t *Target) Performing() bool { return t.Performs || t.RunID != "" && !t.Previews }

// Situation implements module.Target.
func (t *Target) Situation() module.Situation { return t.Situated }

// WallTime implements module.Target.
func (*Target) WallTime() time.Time { return time.Now() }

// Findings are the findings so far. Each is also among the Warnings.
func (t *Target) Findings() []finding.Finding {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.findings)
}

func (g *groups) target() *Target { return (*Target)(g) }

func (*groups) GoOn(context.Context, string) error { return nil }
func (g *groups) AcceptPolicy() checks.Policy {
	return checks.PolicyOf(checks.FromFlags(g.Accepted), "")
}
func (g *groups) OfflineNodes() []string                               { return g.Offline }
func (g *groups) Gates() []module.Gate                                 { return g.SiteGates }
func (*groups) GateQuestion(string) module.GateQuestion                { return module.GateQuestion{} }
func (*groups) Occupy(context.Context, map[string]int) (func(), error) { return func() {}, nil }
func (*groups) OutOfTime() string                                      { return "" }
func (*groups) Defer(string)                                           {}
func (g *groups) SpareTime() time.Duration                             { return g.Spare }
func (*groups) Unapproved() bool                                       { return false }

func (g *groups) HasCondition() bool                { return g.Conditional }
func (*groups) RunsLater(_, _ string) bool          { return false }
func (*groups) RunsEarlierInBlock(_, _ string) bool { return false }
func (*groups) NextModule(string, ...string) string { return "" }
func (g *groups) SiteTasks() rights.Site            { return g.AllTasks }
func (*groups) Sheet() *claim.Sheet                 { return nil }

func (g *groups) TaskHosts() []string {
	if g.Peers != nil {
		return g.Peers
	}
	return lists.Map(g.target().Hosts(), func(h inventory.Host) string { return h.Name })
}

func (g *groups) Declarations(_ string, wanted func(any) bool) iter.Seq2[string, any] {
	tasks := maps.Clone(g.Declared)
	maps.DeleteFunc(tasks, func(_ string, args any) bool { return !wanted(args) })
	return maps.All(tasks)
}

func (*groups) AfterPlan(func(context.Context) error) bool    { return false }
func (*groups) KeepBaseline(_, _ string, _ transport.Command) {}
func (g *groups) HasEarlierChange(matches func(string) bool) bool {
	return slices.ContainsFunc(g.Begun, matches)
}
func (g *groups) RepeatsWork(id string) bool     { return slices.Contains(g.Begun, id) }
func (*groups) NoteWritten(_, _ string)          {}
func (*groups) HasWritten(_, _ string) bool      { return false }
func (g *groups) SetbackLog() *module.SetbackLog { return g.Setbacks }

func (g *groups) Remember(key string, _ module.Lifetime, read func() (any, error)) (any, error) {
	if g.Cache == nil {
		return read()
	}
	if value, known := g.Cache.Load(key); known {
		return value, nil
	}
	value, err := read()
	if err == nil {
		g.Cache.Store(key, value)
	}
	return value, err
}

func (g *groups) Counter(name string) *atomic.Int64 {
	counter, _ := g.counters.LoadOrStore(name, new(atomic.Int64))
	return counter.(*atomic.Int64)
}

func (g *groups) Tell(host, text string)            { g.target().Log(host, text) }
func (*groups) Echo(_ string, _, _ []byte)          {}
func (g *groups) OutputsUsed() bool                 { return g.UsesOutputs }
func (*groups) ReportUnchanged()                    {}
func (*groups) Intended(_, _ string)                {}
func (*groups) KeepRestrictions(text string) string { return text }
func (g *groups) Secrets() *secret.Redactor         { return g.Redactor }
func (g *groups) Sensitive() bool                   { return g.IsSensitive }

func (g *groups) KeepOutputs(outputs any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.Outputs = outputs
}

func (*groups) ReportWait(context.Context, string, time.Duration) (checkFailed, end func(error)) {
	return func(error) {}, func(error) {}
}

func (g *groups) Found(f finding.Finding) {
	g.target().Warn(f.Host, f.Statement())
	g.mu.Lock()
	defer g.mu.Unlock()
	g.findings = append(g.findings, f.Rated())
}

func (*groups) LeaveOut(string) bool                                { return false }
func (*groups) Incomplete() bool                                    { return false }
func (*groups) HandOver(context.Context, module.Handover) error     { return module.ErrUnattended }
func (*groups) MayMove(_ context.Context, _, _ string) error        { return nil }
func (*groups) Reconnect(_, _ string)                               {}
func (*groups) CanRestart(context.Context) error                    { return module.ErrNoRestart }
func (*groups) Restart(context.Context, string, func() error) error { return module.ErrNoRestart }

func (*groups) Send(ctx context.Context, _ outside.Action, send func(context.Context) error) error {
	return send(ctx)
}

func (g *groups) Confirm(_ context.Context, _, question string) error {
	if g.OnConfirm == nil {
		return module.ErrUnattended
	}
	return g.OnConfirm(question)
}

func (g *groups) HostKey(context.Context, string) (transport.HostKey, error) {
	if g.Key.Fingerprint == "" {
		return g.Key, errors.New("connection refused")
	}
	return g.Key, nil
}

// TrustHostKey counts as the write "trust FINGERPRINT".
func (g *groups) TrustHostKey(ctx context.Context, host string, key transport.HostKey) error {
	_, err := g.Conns[host].Run(ctx, transport.Command{Argv: []string{"trust", key.Fingerprint}, Mutates: true})
	return err
}

// DialAnew bypasses the network, so no connection is ever cut: use SSH to test that.
func (g *groups) DialAnew(ctx context.Context, host, _ string) (transport.Conn, error) {
	if g.OnDial != nil {
		if err := g.OnDial(); err != nil {
			return nil, err
		}
	}
	return g.target().Conn(ctx, host)
}

func (*groups) PinPackages(string, map[string][]module.Version)     {}
func (*groups) PinnedPackages(_, _ string) ([]module.Version, bool) { return nil, false }
func (*groups) TestedPackages() *module.TestedPackages              { return nil }
func (*groups) KeepInPlace(string)                                  {}
func (g *groups) KeptInPlace(node string) bool                      { return slices.Contains(g.InPlace, node) }
func (*groups) DecideStays(_, _ []int)                              {}
func (*groups) DecidedStays() (module.Stays, bool)                  { return module.Stays{}, false }
func (*groups) LastRoll() module.Roll                               { return module.Roll{} }
func (g *groups) BlockWatch() module.Watch                          { return g.Watch }
func (*groups) BeginActivity(string, module.Activity) func()        { return func() {} }
func (g *groups) Activity(host string) module.Activity              { return g.Activities[host] }
func (g *groups) RollsBack() bool                                   { return g.InRollback }
func (*groups) RollsItselfBack() bool                               { return false }
func (g *groups) InRun(host string) bool                            { return g.target().Selected(host) }
func (*groups) NoteRolledBack(string)                               {}

func (g *groups) Guests() asfound.Keeper {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.guests == nil {
		g.guests = new(asfound.NewKeeper())
	}
	return *g.guests
}

func (g *groups) Censuses() (all []module.Census) {
	for _, r := range g.target().Records() {
		if census, ok := r.(module.Census); ok && g.KeepsCensus {
			all = append(all, census)
		}
	}
	return all
}

var errNoJournal = errors.New("cannot record an undo outside a run")

func (*groups) RegisterUndo(context.Context, undo.Request) error { return errNoJournal }
func (*groups) DropUndo(context.Context, string) error           { return errNoJournal }
func (*groups) UpdateUndo(_ context.Context, _, _ string) error  { return errNoJournal }
func (*groups) SaveUndoText(_, _ string) error                   { return errNoJournal }
