// Package module is the contract of a built-in module: what a task can do. A module has one deciding function, Plan,
// which reads and returns changes; each change carries its own act. Nothing that was not planned can run. The package
// knows nothing of the engine that calls it and nothing of HCL beyond internal/base/schema.
package module

import (
	"cmp"
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Scope says how often a task of the module runs.
type Scope int

const (
	// PerHost modules are planned and applied for each of the task's hosts, at once.
	PerHost Scope = iota
	// PerCluster modules run once; their Target offers every host of the task. Their changes are made one after the
	// other in the order of the plan, whatever the parallelism, unless they share a Group.
	PerCluster
)

// Action is the kind of a change.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
	Run    Action = "run"
	Reboot Action = "reboot"
)

// Risk says what a change may cost.
type Risk string

// The risks. A disruptive change interrupts a service for a while; a destructive one cannot be taken back.
const (
	RiskNone        Risk = ""
	RiskDisruptive  Risk = "disruptive"
	RiskDestructive Risk = "destructive"
)

// Hook says on which side of its task's changes a change stands.
type Hook string

// The sides.
const (
	Before Hook = "before"
	After  Hook = "after"
)

// Spec declares a module to people. Doc is the embedded x.md: prose, and an example in its first ```hcl block.
type Spec struct {
	Name    string
	Summary string // one sentence without a full stop
	Doc     string
	Scope   Scope
	Risk    Risk
	// MayBeAway lets a PerHost module work on a host that does not answer, such as one without power: it reaches it another way.
	MayBeAway bool
	// Serves says that in a rolling block the module's changes only make way for those of the other tasks, or clear up after
	// them: a host on which no other task has anything to do is left alone.
	Serves bool
	// Replans says that new work can turn up while the module's changes are made, such as a guest that starts on a node being drained.
	// If the plan that should prove them holds other changes, those are made too, a limited number of times.
	Replans bool
	// PinsPackages says that the module upgrades to the exact versions of its run: see Upgrade.PinPackages.
	PinsPackages bool
	// ItemsAtOnce says that the items of a for_each do not rest on each other, so that several run at once. Each item still
	// makes its own changes in order. Change.Slots limit what they do at the same time.
	ItemsAtOnce bool
	// InTurn says that the hosts of a PerHost task go one after another, and that none is begun after a failure.
	InTurn bool
	// Wakes says that hosts which did not answer may do so after its task. The lease is then taken anew, to cover them.
	Wakes bool
	// Purpose says whether the module's changes are drift.
	Purpose Purpose
}

// Purpose is what the tasks of a module are for.
type Purpose int

const (
	// State tasks declare what must be true. Their provable changes are drift.
	State Purpose = iota
	// Check tasks look or wait.
	Check
	// Procedure tasks are steps of work that is done at times, such as an upgrade.
	Procedure
)

// Module is one built-in. Make it with Define.
type Module interface {
	Spec() Spec
	Args() *schema.Body
	Outputs() *schema.Body
	// NewArgs returns a pointer to a zero argument struct, to be filled by Args().Decode. Where the struct has
	// ValidateTask(name string) error, that judges the name of the task once the struct is filled. Where it has
	// CheckScripts(uses func(path string, text []byte)) *schema.Error, that reads the files that decide what the task does, before
	// anything is contacted, and tells of them: a saved plan is stale when one has changed.
	NewArgs() any
	// Probes lists reads that Plan is about to make, so that the engine can fetch those of many tasks in one round
	// trip. It is a hint: Plan makes the same reads through the connection and finds the answers there.
	Probes(t Target, args any) []Probe
	// Plan reads and decides. Empty means: as wanted. It must not write; its connections refuse to.
	Plan(ctx context.Context, t Target, args any) ([]Change, error)
	// Read gives the module's outputs from the state of the hosts, after apply or when nothing had to change.
	Read(ctx context.Context, t Target, args any) (any, error)
}

// Declarer is a Module whose tasks declare objects of a cluster.
type Declarer interface {
	// Declares returns the IDs that changes of the task's objects have, whether or not anything differs.
	Declares(t Target, args any) []string
}

// Probe is one read of one host.
type Probe struct {
	Host    string
	Command transport.Command
}

// Change is one thing that will be made different.
type Change struct {
	// ID is stable over plans and unique within a task: "pve3/join".
	ID string `json:"id"`
	// Host is where it happens.
	Host    string `json:"host"`
	Summary string `json:"summary"` // "join pve3 to cluster lab"
	// AboutHost says that a change of a PerCluster module concerns Host itself, which does not merely run the command.
	// A drift report then names that host.
	AboutHost bool `json:"-"`
	// Shown, if set, is displayed instead of Summary: a command with its quoting. Saved plans do not digest it.
	Shown string `json:"shown,omitempty"`
	// Volatile is the part of Summary that drifts while the work stays the same, such as an age. A saved plan compares the rest.
	Volatile string `json:"-"`
	// Inputs are JSON-able values that decide what the change does, but that Summary, Before and After do not show in full,
	// such as a command's environment. A saved plan compares them too.
	Inputs any `json:"-"`
	// Prose names the keys of Before and After whose values are explanations. A drift report does not list them as fields.
	Prose  []string `json:"-"`
	Action Action   `json:"action"`
	Risk   Risk     `json:"risk,omitempty"`
	// Before and After are what is shown, JSON-able, with secrets already masked. Texts that span lines are shown as a
	// diff.
	Before any `json:"before,omitempty"`
	After  any `json:"after,omitempty"`
	// Varies says that the keys of Before and After may differ from plan to plan, as estimates and lists of packages do.
	// Without it they are fields, and an update is refused if it changes one that the approved plan did not show.
	Varies bool `json:"-"`
	// Predicted is why this change is a forecast: it rests on changes of earlier tasks that are not made yet. It is
	// planned anew when they are.
	Predicted string `json:"predicted,omitempty"`
	// Code identifies Predicted for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
	// Repair is the command of a change that removes an obstacle to the run. The plan lists such changes together.
	Repair string `json:"repair,omitempty"`
	// Final says what cannot be undone once the change has begun. The plan lists each such text once, with its hosts.
	Final string `json:"final,omitempty"`
	// Impact is how long it takes and which guests it stops, as far as that is known.
	Impact Impact `json:"impact,omitzero"`
	// Imperative marks a change that no read can prove done, such as a bare command. The engine does not expect it to
	// vanish from the next plan.
	Imperative bool `json:"imperative,omitempty"`
	// Group, if set, lets changes that follow each other in the plan with the same group run at once on different hosts.
	// Those of one host stay in their order.
	Group string `json:"group,omitempty"`
	// Slots let changes of a Group share more than that: what this one holds while it is made, by any names, with how many
	// changes may hold each at once. Without any it holds its host alone. A change whose slots are free overtakes one that
	// waits for others. Slots count for the whole run, with or without a Group: across the items of a task, and across the
	// tasks of a parallel block.
	Slots map[string]int `json:"-"`
	// Milestone names what the change achieves, such as the stop of a guest. Awaits are the milestones that must precede it.
	// They order the items of a for_each, and the clusters of one command: see Stages.
	Milestone string   `json:"-"`
	Awaits    []string `json:"-"`
	// Overlap, if set, is closed by Apply when it only has to wait. The groups that directly follow the change may then begin.
	Overlap <-chan struct{} `json:"-"`
	// Independent says that nothing rests on this change. If it fails, the other changes are made and the run goes on.
	Independent bool `json:"-"`
	// Undo, if set, is registered in the journal before Apply is called: the change is temporary.
	Undo *Undo `json:"undo,omitempty"`
	// Setting marks a change that only writes configuration: what is known of the nodes' state stays true.
	Setting bool `json:"-"`
	// CacheOnly marks a change that only fills a cache, such as package lists. A scheduled run with no other change is not worth a message.
	CacheOnly bool `json:"-"`
	// Prepares marks a change with an Undo that only prepares the next one. If a rolling block fails on the host before any other
	// work was begun, it is reverted and the host returns to service.
	Prepares bool `json:"-"`
	// Interim marks a change that Prepares and must not outlast a failure, such as the shutdown of a guest for a reboot.
	// It is reverted also if earlier work keeps the host out of service, unless further work was begun after it.
	Interim bool `json:"-"`
	// Undoes names temporary changes, by their IDs, that this one takes back for good ("pve3/maintenance"). Once it is
	// made and proved, their registered undos on the same host are crossed off the journal.
	Undoes []string `json:"undoes,omitempty"`
	// Asks marks what changes nothing and only asks whether the run may go on. Later tasks do not build on it, and a saved plan holds
	// whatever the answer was.
	Asks bool `json:"asks,omitempty"`
	// Hook is Before or After for what a hook does around the changes of its task; modules leave it empty.
	Hook Hook `json:"hook,omitempty"`
	// Invalidates, if set, is called after Apply has succeeded. It reports whether the outcome differs from what the following changes
	// assumed: they are then planned again. It is not for changes in a Group.
	Invalidates func() bool `json:"-"`
	// Implied says that approving the task covers this change if it turns up while the task runs: see Spec.Replans.
	// Under a forecast it also covers a deletion, such as that of a note which pxrun keeps for itself.
	Implied bool `json:"-"`
	// Recurs says that others may make the change due again at once, as by starting a guest after its shutdown.
	// With Spec.Replans it is then made again.
	Recurs bool `json:"-"`
	// Intent is what the module wants its later tasks to know of the change: see Target.Planned.
	Intent any `json:"-"`
	// Apply makes the change and waits until it can be seen.
	Apply func(ctx context.Context, t Target) error `json:"-"`
}

// UndoCaveat starts a line by which the command of an Undo says, on standard output, that it has deliberately left something as it is.
// The undo counts as done, and the rest of the line is reported with it.
const UndoCaveat = "pxrun-caveat: "

// Undo takes a temporary change back. It is data, so that another run, after a crash, can do it too.
type Undo struct {
	Host    string
	Summary string // "leave maintenance mode on pve3"
	// Command makes it undone; it must be safe to run twice and hold no secret. Only Argv, Script, Stdin and Timeout are
	// kept.
	Command transport.Command
	// Anywhere says that the command does the same on any node of the host's cluster that is quorate, and fails on one that is not:
	// when the host does not answer, it is run on another.
	Anywhere bool
	// Apart says that it does not rest on what was done after it for the same host: it is taken back although that could not be.
	Apart bool
	// State is what holds until it is reverted: "pve3 is in maintenance".
	State string
	// Minor keeps State out of notifications: it does not matter to the person on call.
	Minor bool
	// About is, in a summary, the host that it belongs to; modules leave it empty.
	About string
	// ByHand is what a person types to the same end, where that is shorter than the command.
	ByHand string
	// Guest is, for the report, the guest that it moves back, or starts again where From is To; nil if it is about something else.
	Guest *Moved
	// Origin is set for what a hook or script has left; modules leave it nil.
	Origin *undo.Origin
}

// Planned is a change of an earlier task, with the module that planned it.
type Planned struct {
	Module string
	// Effects are those of the module.
	Effects Effect
	Change
}

// Effect is a bit set of the actions that a task may perform, such as a reboot. The engine only passes it on. Package
// modules/internal/forecast defines the bits.
type Effect uint32

// EverythingOn returns a wildcard for Change.Undoes that matches all pending undos of a host. A replacement uses it, because
// the temporary changes of the old machine have disappeared with it.
func EverythingOn(host string) string { return host + "/*" }

// Job is a command that may outlast the connection. It runs as a transient systemd unit.
type Job struct {
	// Name is stable for the same work on the same host ("join"); a run that finds it running follows it instead of
	// starting it again.
	Name    string
	Command transport.Command // Output receives lines as they are followed
	// Timeout bounds the wait. The unit is left running when it is reached; the error says so.
	Timeout time.Duration
	// ByName says that Name alone identifies the work. A running job is then followed even if it has another command, as one
	// started by another version of pxrun may.
	ByName bool
	// Repeatable says that the command may run again after a success whose result nobody has taken. That result may be outdated.
	Repeatable bool
}

// Condition is a named wait with an end.
type Condition struct {
	Name string // "pve2 sees itself in the cluster"
	// Check returns nil when the condition holds. Its last error explains a timeout. An error wrapped with Fatal ends
	// the wait at once.
	Check   func(ctx context.Context) error
	Timeout time.Duration
	// Every is the longest pause between checks; polling starts faster and slows down to it. 0 means 2 s.
	Every time.Duration
}

// Fatal marks an error of a Condition that waiting will not mend.
func Fatal(err error) error { return &FatalError{err} }

// Untouched marks the error of a change that has changed nothing: its host is as if it had not been begun.
func Untouched(err error) error {
	if err == nil {
		return nil
	}
	return &UntouchedError{err}
}

// UntouchedError is the failure of a change that has changed nothing.
type UntouchedError struct{ Cause error }

func (e *UntouchedError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *UntouchedError) Unwrap() error { return e.Cause }

// FatalError ends a wait.
type FatalError struct{ Cause error }

func (e *FatalError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *FatalError) Unwrap() error { return e.Cause }

// Text is the change in one line, for people.
func (c Change) Text() string { return cmp.Or(c.Shown, c.Summary) }

// Loss says what the change destroys, or what else cannot be undone after it; "" if there is nothing.
// Plans show it, and such a change is not applied without a person's approval. Impact.Lasting is only shown.
func (c Change) Loss() string {
	loss := cmp.Or(c.Final, c.Impact.Permanent)
	if loss == "" && c.Risk == RiskDestructive {
		return cmp.Or(c.Text(), "a destructive change")
	}
	return loss
}
