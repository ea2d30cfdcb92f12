package engine

import (
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// Runbook is a procedure: its steps run as written. Package runbooks makes it from HCL.
type Runbook struct {
	Name    string
	Cluster *inventory.Cluster // nil for a runbook that names none
	Site    *inventory.Site
	Steps   []Step
	Range   diag.Range
	// Given are the arguments of the command line that may be shown, as NAME=VALUE. Advice repeats them.
	Given []string

	only   *selection // nil for all of it
	rescue bool       // its steps are the Rollback of a block
}

// Step is one thing to do in a runbook: a *Task, a *Parallel or a *Rolling.
type Step interface{ step() }

// Parallel runs its steps at once and ends when all have.
type Parallel struct {
	Steps []Step
	Range diag.Range
	// Block, if set, makes the steps run in order instead.
	Block *Block
}

// Rolling runs its steps host by host, or batch by batch.
type Rolling struct {
	// Name is unique in the run: its terms are kept under it.
	Name string
	// Origin is RUNBOOK/LABEL of its declaration, which is the same in every run that uses that runbook.
	Origin string
	Range  diag.Range
	// Notes are shown with the plan of the block.
	Notes []string
	// Over gives the hosts in their order.
	Over func(Scope) ([]string, *Unknown, diag.List)
	// MaxUnavailable is how many hosts are under way at once: a count, or a percentage of all (at least one).
	MaxUnavailable Amount
	// PerSite applies MaxUnavailable to the hosts of each place by itself. Only a block with a module.Roller knows places.
	PerSite bool
	// Canary is how many hosts go first, alone. Default 1 when MaxUnavailable is more than 1.
	Canary int
	// MaxFailed is how many hosts may fail before the rest is left alone. It counts over the whole block. Default 0.
	MaxFailed int
	// Soak is waited after each host, before another is begun. Only a block that is watched also waits after its last host.
	Soak  time.Duration
	Steps []Step
	// Between are done with each host that is through, after the soak. After the last host, only the checks among them are.
	Between []Step
	// Pause says before which hosts somebody must approve; PauseLimit how long that may take. 0 means 24 hours.
	Pause      Pause
	PauseLimit time.Duration
	// Hours bound when hosts are begun; nil is any time. A host that would not be through at their end is not begun.
	Hours *Hours
	// StopAfter bounds how long after the beginning of the block, or of its hours if those were waited for, hosts may be at work; 0 is no limit. A host that would not be
	// through by then is not begun.
	StopAfter     time.Duration
	OnHostFailure OnHostFailure
	// Rollback are done on the hosts that fail or have an incident after their installation. The run then ends as failed.
	Rollback []Step
	// RollbackFlags follow the command with which a person does that. Each begins with a space.
	RollbackFlags string
	// RollbackArguments are the values of those flags, as NAME=VALUE.
	RollbackArguments []string
}

// Pause says before which hosts of a rolling block somebody must approve.
type Pause string

// The choices. AfterFirst lets the first host through and asks before all others, once.
const (
	NeverPause  Pause = "never"
	BeforeHost  Pause = "before_node"
	AfterFirst  Pause = "after_first"
	pauseWithin       = 24 * time.Hour
)

// OnHostFailure says what a host that failed means for the hosts after it.
type OnHostFailure string

// The choices. SkipHost goes on with the others while the gates still let them.
const (
	StopBlock OnHostFailure = "stop"
	SkipHost  OnHostFailure = "skip"
)

// Amount is a count or a percentage.
type Amount struct {
	N       int
	Percent bool
}

// Task is one module with its arguments and where to run it. Its functions evaluate the expressions of the file against
// what is known by then; they never connect to anything.
type Task struct {
	// Path is unique in the runbook: "site/members". Name is its label, by which later tasks refer to its results.
	Path, Name string
	// Label is the name for an object that the task names after itself; "" means Name.
	Label      string
	Module     module.Module
	Range      diag.Range
	Tags       []string
	Timeout    time.Duration // of one host's plan or apply; 0: the module's own limits only
	Retry      Retry
	OnFailure  OnFailure
	Sensitive  bool // output lines and diffs are withheld
	RunOnce    bool // the first host stands for all; its result is every host's
	DelegateTo string
	// Delegates replaces DelegateTo if the delegate depends on the host. A host without an entry acts for itself.
	Delegates map[string]string
	// Aside says that the task stands in a hook or between hosts: what it does is no reason to begin a host of a rolling block.
	Aside bool
	// Point is where a hook block has put the task; nil for any other.
	Point *HookPoint
	// Declared is the Path that the site gives the task, also where a script performs it under another; "" if a script made it.
	Declared string
	// AdviseOverride rewrites the override of a refusal for users who do not write the task themselves; nil leaves it unchanged.
	AdviseOverride func(*module.Refusal) string
	// AdviseFix does the same for the fix.
	AdviseFix func(*module.Refusal) string
	// Choices gives module.Refusal.Choices for a refusal as the module made it; may be nil.
	Choices func(*module.Refusal) []module.Choice
	// Checks must let the task begin, Before and After are done around its changes; nil where there is none.
	Checks        []*Hook
	Before, After *Hook
	// Gates are the site's gate blocks, for a task that takes nodes out of service or returns them. Config.BuildGates serves the others.
	Gates []*Task
	// Gate is the label of the gate block that the task stands for, or "".
	Gate string
	// Follows are the paths of the earlier tasks of which an expression asks whether they have changed. The answer is
	// yes until this task has succeeded after such a change, in whichever run.
	Follows []string
	// Handles are the paths of the earlier tasks of which an expression asks whether they have failed.
	Handles []string
	// Condition is When as the site has written it, for plans. It may be "".
	Condition string
	// Refers gives the earlier tasks and items whose results an item uses; for nil, those that any may use. May be nil.
	Refers func(*Item) []Ref
	// ItemsOf is the path of the task whose items are this one's for_each, or "".
	ItemsOf string
	// LoopItem is set in a runbook that is called in a loop over results. Its value identifies the task's item; null means none.
	LoopItem func(Scope) cty.Value
	// Procedure is the path of the built-in runbook that the task is part of, or "". That runs whole or not at all.
	Procedure string
	// BuiltIn says that a built-in runbook declares the task. It is false for the tasks of a site's hooks.
	BuiltIn bool
	// Blocks are the paths of the blocks around the task, by which it can be selected.
	Blocks []string
	// NeedsFacts says that an expression uses the facts of a host.
	NeedsFacts bool
	// ShowsReads says that no expression uses what the task reads, so that it cannot become a secret later and may be shown.
	ShowsReads bool
	// OutputsUnused says that expressions use at most the status of the task.
	OutputsUnused bool
	// UsesStderr says that an expression may use the output stderr. Otherwise a resume ignores that output.
	UsesStderr bool
	// Unreferenced says that no expression uses the task's result, so that Scope.Results may lack it.
	Unreferenced bool

	// Hosts gives the hosts of the task; without it they are all nodes of the runbook's cluster. In a rolling block it gives nil for those
	// of the block. An empty list is for none.
	Hosts func(Scope) ([]string, *Unknown, diag.List)
	// Items gives the for_each items; nil if the task has none.
	Items func(Scope) ([]Item, *Unknown, diag.List)
	// When decides whether the task runs for a host (and item); nil means always.
	When func(Scope) (bool, *Unknown, diag.List)
	// Args evaluates and decodes the arguments into what Module.NewArgs returned.
	Args func(Scope) (any, *Unknown, diag.List)
	// KnownArgs is Args with zero values for what is not known yet. May be nil.
	KnownArgs func(Scope) any
	// Values are the arguments as they are written, with unknown values for what only a run knows. May be nil.
	Values func(Scope) cty.Value

	excluded []string // the nodes that Runbook.LimitBuiltIns has left out
}

func (*Task) step()     {}
func (*Parallel) step() {}
func (*Rolling) step()  {}

// Unknown is why an expression has no value yet: it uses results that are not there. A task with it is deferred.
type Unknown struct{ Reason string }

// Retry repeats a failing apply. Attempts counts all tries; 0 and 1 mean no repetition. Refusals, lost connections in
// a mutating command, and cancellation are not retried.
type Retry struct {
	Attempts int
	Delay    time.Duration
}

// OnFailure says what a failed host means for the run.
type OnFailure string

// The choices. Stop is the default: the run ends before the next task.
const (
	Stop     OnFailure = "stop"
	Continue OnFailure = "continue"
	// KeepGoing tries the task's other items, and keeps the host in the run. The run ends as failed.
	KeepGoing OnFailure = "keep_going"
	// Ignore goes on as if the task had succeeded. Its result is still that of a failure.
	Ignore OnFailure = "ignore"
)

// Item is one element of for_each.
type Item struct {
	Key   string
	Value cty.Value
}

// Scope is what an expression can see. Host is nil outside of a host's evaluation (Hosts, Over).
type Scope struct {
	Host    *inventory.Host
	Facts   cty.Value // self.facts; cty.NilVal if they were not gathered
	Item    *Item
	Results map[string]TaskResult // by task name; a task that has not run is absent
	// FactsOf gives the facts of any host, or cty.NilVal until they are gathered. May be nil.
	FactsOf func(host string) (cty.Value, error)
	// AllHosts says that Host stands for all hosts of the task, so that changed, failed and status mean "on any host".
	AllHosts bool
}

// TaskResult is task.<name> for later tasks.
type TaskResult struct {
	Status  event.Status
	Changed bool
	Failed  bool
	Hosts   map[string]HostResult
	// Forecast says that the result of a host is one.
	Forecast bool
}

// HostResult is task.<name>.results[host].
type HostResult struct {
	Status  event.Status
	Changed bool
	Failed  bool
	Error   string
	Outputs cty.Value // the module's outputs as an object; cty.NilVal if there are none
	// Items has the outputs and "changed" of each item of for_each that ran, by its key; cty.NilVal if there are none.
	Items cty.Value
	// OtherItems has "changed" and "status" of each item that was skipped, failed or was not started; cty.NilVal if there are none.
	OtherItems cty.Value
	// Forecast says that the task has not run yet: only some outputs are known, and nothing else.
	Forecast bool
}

// RollingBlocks are those among steps, in their order.
func RollingBlocks(steps []Step) (blocks []*Rolling) {
	for _, step := range steps {
		switch step := step.(type) {
		case *Rolling:
			blocks = append(blocks, step)
		case *Parallel:
			blocks = append(blocks, RollingBlocks(step.Steps)...)
		}
	}
	return blocks
}
