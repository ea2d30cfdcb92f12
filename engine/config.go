package engine

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// Config is everything that an Engine uses and does not decide. The zero value of every field but Dial and Bus is a
// good default.
type Config struct {
	// Dial connects to a host. The engine asks once per host and run, closes what it got in Close, and puts its own
	// decorators around it.
	Dial func(ctx context.Context, h inventory.Host) (transport.Conn, error)
	// Redial serves modules that change a host's network. Without it new connections come from Dial, and no host can move.
	Redial Redialer
	// HostKeys serves modules that replace a host's machine; nil refuses them.
	HostKeys HostKeys
	// Review shows the plan that is made at a Checkpoint, and says whether it is approved already. If not, Consent is asked.
	Review func(p *Plan) (approved bool, err error)
	// Dials bounds how many hosts are dialled at once. Default 256.
	Dials int
	// Bus carries every event. The journal must be among its sinks for runs that can be resumed.
	Bus *event.Bus
	// Command is what the user asked for: plan, apply, resume or exec. Default apply.
	Command string
	// RunID is the id of the run in the journal; "" for a plan without one.
	RunID string
	// Locker keeps other runs off the hosts; nil means that nothing is locked.
	Locker Locker
	// ChangeLocker takes the leases of module.ChangeScope. It must know those of Locker, which a change must not release.
	ChangeLocker Locker
	// Gone reports whether the process of a run that holds a lease is known to be over. nil knows of none.
	Gone func(Owner) bool
	// Owner is shown to those whom the lock keeps out.
	Owner Owner
	// Facts tells what a host is, for self.facts. It is asked for only when a task needs it.
	Facts Facts
	// Compare makes plans that only tell how the hosts differ from what is declared: without gates, hooks, procedures and
	// the courses of rolling blocks. They must not be applied.
	Compare bool
	// Unreviewed says that the plan is approved in advance, so that it shows no text as certain that comes from a read.
	Unreviewed bool
	// Unattended says that no person has started this run or resume, as when another controller takes a scheduled run over.
	Unattended bool
	// Rehearsal keeps the run to its hosts: it sends nothing, and leaves the files of the controller alone.
	Rehearsal bool
	// Simulated says that the hosts are simulated. The run then sends no request that may change a server on another machine.
	Simulated bool
	// Parallelism is how many hosts are worked on at once. Default 32.
	Parallelism int
	// Limit keeps the run to these hosts; empty means all.
	Limit []string
	// Tags keeps the run to tasks that have one of them; SkipTags leaves out those that have one.
	Tags, SkipTags []string
	// Accepted are the known problems that do not stop this run.
	Accepted []checks.Acceptance
	// FindOffline lets any runbook skip an accepted node that is switched off. It may be nil.
	FindOffline offline.FindFunc
	// NodeStates reads Summary.Nodes when the run ends. It may be nil.
	NodeStates func(ctx context.Context, status event.Status) nodestate.Nodes
	// Invocation words the remedy for refusals.
	Invocation remedy.Invocation
	// BeginBy ends the time for rolling blocks: a host that would not be through by then is not begun. The zero time sets no limit.
	BeginBy time.Time
	// Began is when the command began, on Clock. Default: when the engine was made.
	Began time.Time
	// Urgent tells modules that the run is: see Runbook.Urgent.
	Urgent bool
	// OtherClusters is module.Situation.OtherClusters.
	OtherClusters []string
	// FinishBegun says that no person has started this process. It finishes the hosts that an earlier process of the run was cut
	// off at, whatever the time, and keeps to that process's failures, rejections and time limits.
	FinishBegun bool
	// Source is a digest of the files and variables, which saved plans carry.
	Source string
	// PlanKey lets a saved plan compare the values of sensitive tasks without revealing them. With nil it compares their texts.
	PlanKey []byte
	// Approve answers the questions of tasks in place of Consent, without events. It may be nil.
	Approve func(ctx context.Context, question string) error
	// Consent waits until somebody lets the run go on, and tells who. A no is a *RejectedError. nil means that nobody can.
	Consent func(ctx context.Context, p PausePoint) (by string, err error)
	// LoggedInByKey reports whether the latest login to a host needed only a key. It may be nil.
	LoggedInByKey func(host string) bool
	// Interrupts receives once for each interrupt of the user. The first one stops the run after the changes under way,
	// the second one at once.
	Interrupts <-chan struct{}
	// Shutdown is closed when the controller goes away. The run stops waiting, gives commands under way a minute, reverts nothing
	// and gives its lease back. It does not end: its last event is HandedOver, and the error ErrHandedOver.
	Shutdown <-chan struct{}
	// Restarter lets the run restart the machine that it runs on. nil refuses that.
	Restarter Restarter
	// Grace bounds how long waits, which change nothing, go on after the first interrupt. Default 10 s.
	Grace time.Duration
	// Secrets learns the outputs of sensitive tasks, and what modules make of secrets. It may be nil.
	Secrets *secret.Redactor
	// Keep stores a value that is shown only once. nil refuses.
	Keep func(name string, v secret.String) error
	// Detach runs a command that outlives the connection: see internal/remote/detach. nil refuses such commands.
	Detach Detach
	// AtWork lists the jobs that a run has left at work on a host. nil knows of none.
	AtWork func(ctx context.Context, c transport.Conn, run string) ([]string, error)
	// Past is what an earlier process of the same run left in the journal.
	Past *event.History
	// Booted has the new boot ID of each host that has booted unexpectedly since the run's last command there.
	Booted map[string]string
	// Edited says that the files or arguments have changed since Past, so that the arguments of finished tasks are compared.
	Edited bool
	// OnDoubt answers the questions of a resume.
	OnDoubt resume.Choice
	// Place is where the user continues. Postponed are the hosts that it leaves for a later resume.
	Place     remedy.Place
	Postponed []string
	// Replay says that Past is a crash which is continued automatically or within an hour. Unless the run was edited,
	// its reads are not checked and nothing is asked.
	Replay bool
	// Outputs keeps the outputs of completed tasks for a resume. nil keeps none.
	Outputs progress.Outputs
	// Saved is the saved plan that the new one will be compared with; nil if none. See module.Situation.Approved.
	Saved *Plan
	// Tested binds a new run to the package versions of another cluster. A resumed run has those of Past.
	Tested *module.TestedPackages
	// Pending are temporary changes of any run that the journal still knows as being in place.
	Pending []event.Pending
	// DueHooks maps the after hooks that other runs have left due to those runs. It is called often, and may be nil.
	DueHooks func() map[event.Owed]string
	// Declaring reads from the site the runbook whose hook or script has left a temporary change. nil refuses.
	Declaring func(ctx context.Context, p event.Pending) (*Runbook, error)
	// RecordedHere reports whether this machine has written all of a run's journal, so that no node can have forged it.
	RecordedHere func(run string) bool
	// OutputsOfRun gives what the Outputs of any run on this machine have under a key, or nil.
	OutputsOfRun func(run, key string) []byte
	// SiteTasks lists what all runbooks of the site declare. nil refuses the modules that revoke the rest.
	SiteTasks rights.Site
	// CloseGuests is the closing step of a run that has drained a node; nil for none.
	CloseGuests module.CloseGuests
	// BuildGates builds the site's gate blocks for the task of a path that has no Task.Gates. nil means that the site has none.
	BuildGates func(path, cluster string) ([]*Task, error)
	// ClosedGates names the gates that have stopped an earlier run, as problems. They are asked before any node leaves service.
	ClosedGates func() ([]string, error)
	// Clock is the engine's time. Default: the system's.
	Clock Clock
	// PollPause is the shortest pause between two checks of a condition. With 0, each wait chooses its own pace.
	PollPause time.Duration
}

// PausePoint is where a run waits for an approval.
type PausePoint struct {
	Block, Host string
	// Number counts the approvals that the run has asked for, from 1.
	Number int
	// Handover asks whether manual work on the host is done, not whether the host may start.
	Handover bool
	// Question, if set, is what is asked instead.
	Question string
	// Prompt says that the runbook has worded Question, as a pause task does.
	Prompt bool
	// Releases are the hosts that a yes lets start.
	Releases []string
	// Again says that an earlier process has asked the same question under this number, and may have been answered.
	Again bool
}

// Facts gathers the facts of a host.
type Facts struct {
	// Probes are the reads that Gather makes, so that they travel with those of the tasks.
	Probes []transport.Command
	Gather func(ctx context.Context, c transport.Conn) (cty.Value, error)
}

// Detach runs a job of a module on a host; see module.Target.
type Detach func(ctx context.Context, c transport.Conn, host, run string, j module.Job) (transport.Result, error)

// Clock tells the time and waits. Nothing below cli asks the system for it.
type Clock struct {
	Now   func() time.Time
	Sleep func(ctx context.Context, d time.Duration) error
	// Wall is the time of day for scripts. Default: the system's.
	Wall func() time.Time
}

// SystemClock is the real time.
func SystemClock() Clock { return Clock{Now: time.Now, Sleep: wait.Sleep} }

func (c Config) withDefaults() Config {
	if c.Dials <= 0 {
		c.Dials = 256
	}
	if c.Parallelism <= 0 {
		c.Parallelism = 32
	}
	if c.Command == "" {
		c.Command = "apply"
	}
	if c.Grace <= 0 {
		c.Grace = 10 * time.Second
	}
	if c.Clock.Now == nil {
		c.Clock.Now = time.Now
	}
	if c.Began.IsZero() {
		c.Began = c.Clock.Now()
	}
	if c.Clock.Sleep == nil {
		c.Clock.Sleep = wait.Sleep
	}
	if c.Bus == nil {
		c.Bus = event.NewBus(event.BusConfig{Run: c.RunID, Now: c.Clock.Now})
	}
	return c
}
