package module

import (
	"context"
	"iter"
	"sync/atomic"
	"time"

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

// Target is what a module acts on and with. The engine makes one for each task and host.
type Target interface {
	// Host is the host of a PerHost module, and the first of Hosts otherwise.
	Host() inventory.Host
	// Hosts are the hosts of the task that are still in the run. For a PerHost module it is the one host.
	Hosts() []inventory.Host
	// Site is the whole inventory.
	Site() *inventory.Site
	// Cluster is the cluster that the runbook is for; nil if none.
	Cluster() *inventory.Cluster
	// Selected reports whether a host may be changed: --limit leaves hosts out. They may be read all the same.
	Selected(host string) bool
	// Conn returns the connection to any host of the site, by its name. It may dial.
	Conn(ctx context.Context, host string) (transport.Conn, error)
	// Planned lists the changes that earlier tasks of this plan would make but have not made. Empty while applying.
	Planned() []Planned
	// Task is the name of the task, its second label, with the key of for_each left out.
	Task() string
	// Run is the id of the run; "" while planning without one.
	Run() string
	// Detach runs a command on a host in a way that outlives the connection, follows it to its end, and finds it again
	// if an earlier run started the same job: see Job. It always counts as mutating.
	Detach(ctx context.Context, host string, j Job) (transport.Result, error)
	// WaitFor polls a condition until it holds.
	WaitFor(ctx context.Context, c Condition) error
	// Log reports a line about the host to the user's log; Warn reports something that the user should know.
	Log(host, line string)
	Warn(host, text string)
	// Keep hands over a value that is shown only once, such as a new API token. It is stored, never printed.
	Keep(name string, v secret.String)
	// Sleep waits on the engine's clock.
	Sleep(ctx context.Context, d time.Duration) error
	// Record hands over what was measured or done, for the report.
	Record(host string, r Record)
	// Block is the rolling block that the task stands in; nil if none.
	Block() *Block
	// Approve asks the person at the terminal a yes/no question. Without one it returns an error that says how to
	// answer beforehand.
	Approve(ctx context.Context, question string) error
	// Performing reports whether the plan is being carried out. A run has its id while it is planned, too.
	Performing() bool
	Situation() Situation
	// WallTime is the time of day. Compare timestamps from hosts with it, and not with time.Now: a simulated cluster has its own clock.
	WallTime() time.Time

	// A struct that embeds a Target and overrides one of the methods above does not change what these groups do.
	Rules() Rules
	Tasks() Tasks
	Memory() Memory
	Output() Output
	Outside() Outside
	Upgrade() Upgrade
	Undos() undo.Keeper
}

// Situation is what a task must know of its run beyond Target.Planned.
type Situation struct {
	// Beside are the changes of earlier tasks of the same parallel block. They may be made before or after the task's own.
	// Empty while applying.
	Beside []Planned
	// Deferred are the modules of earlier tasks whose changes are not known yet. Empty while applying.
	Deferred []string
	// DeferredEffects are the effects of those modules.
	DeferredEffects Effect
	// Rehearsal says that the run must leave the files of the controller alone.
	Rehearsal bool
	// Comparing says that the plan only serves to show differences, and will not be applied.
	Comparing bool
	// Step tells the task from all others of its runbook: its path, and the key of its for_each in brackets.
	Step string
	// Approved are the task's changes in the approved plan, or while planning those of the saved plan that is to be applied.
	// A module that is free to choose, such as the node of a new guest, keeps to them. They must not be modified.
	Approved []Change
	// Urgent says that the run has no lease and is about to be applied unread: see Urgency.
	Urgent bool
	// OtherClusters are those to which the same command applies the same runbook.
	OtherClusters []string
	// Elapsed is the time since the command began.
	Elapsed time.Duration
}

// Urgency is implemented by the arguments of a task that may have to beat a power failure. A run that begins with an urgent
// task takes no lease, and needs no approval if it has no other task.
type Urgency interface{ Urgent() bool }

// Rules say what the site, the command and the approved plan allow a task to do.
type Rules interface {
	// GoOn returns an error if nothing more may begin on a host: the run was told to stop, or another run may be at work.
	// A change that waits before it takes a host down asks right before it does.
	GoOn(ctx context.Context, host string) error
	// AcceptPolicy has the problems that the site and the command accept. Modules use accept.PolicyOf, which also covers rollbacks.
	AcceptPolicy() checks.Policy
	// OfflineNodes were off when the run was planned. The run skips them, even if they are switched on later.
	OfflineNodes() []string
	// Gates are the site's gate blocks. A task with Urgency decides itself what a closed one means.
	Gates() []Gate
	GateQuestion(host string) GateQuestion
	// Occupy waits until it can take all slots at once, so that two callers cannot block each other. leave may be called twice.
	Occupy(ctx context.Context, slots map[string]int) (leave func(), err error)
	// OutOfTime names the time limit of the run, or of its earlier blocks, that has expired. It returns "" if none has.
	OutOfTime() string
	// Defer ends the run after the task, as unfinished but not failed. The task leaves work for the next run, because it is OutOfTime.
	Defer(reason string)
	// SpareTime is how long the work on the task's host may be delayed, and yet end within the schedule's window, the block's
	// hours, and stop_after. It is not positive if there is no limit.
	SpareTime() time.Duration
	// Unapproved reports whether no change of the task would be accepted, because the approved plan has none.
	Unapproved() bool
}

// Tasks describes the task's own declaration, and the other tasks.
type Tasks interface {
	// TaskHosts names all hosts of the task, including those that have failed.
	TaskHosts() []string
	// HasCondition reports whether the task, or a block around it, has a "when".
	HasCondition() bool
	// Declarations yields the name and the arguments of each task and item of the runbook for which wanted is true. An argument that
	// depends on a task that has not run has its zero value. If host is set, only the tasks on that host are listed.
	Declarations(host string, wanted func(args any) bool) iter.Seq2[string, any]
	// RunsLater reports whether a later task with the named module may run on the node, judging by the task selection and
	// that task's condition. RunsEarlierInBlock does so for the earlier tasks of the same rolling block.
	RunsLater(name, node string) bool
	RunsEarlierInBlock(name, node string) bool
	// NextModule returns which of the given modules runs next on a host, starting at the calling task; "" if none does.
	NextModule(host string, among ...string) string
	// SiteTasks has the tasks of all runbooks of the site. It is nil if the run cannot read them.
	SiteTasks() rights.Site
	// Sheet collects what the task manages: see Claim. It is nil while a plan is applied.
	Sheet() *claim.Sheet
}

// Memory holds the values that the tasks of a run share.
type Memory interface {
	// Remember caches parsed reads: see the function Remember.
	Remember(key string, lifetime Lifetime, read func() (any, error)) (any, error)
	// Counter returns the number with a name. It starts at 0, and is kept until the process ends.
	Counter(name string) *atomic.Int64
	// AfterPlan schedules a check for the time when all tasks are planned. Its error counts as an error of the task's plan.
	// AfterPlan returns false if the check will not run, because no plan is being made for approval.
	AfterPlan(check func(context.Context) error) bool
	// KeepBaseline has a command run on a host at the end of an apply, to update pxrun's own records of objects that need no change.
	// It replaces an earlier command of the same name. The command counts as no change.
	KeepBaseline(name, host string, write transport.Command)
	// HasEarlierChange reports whether an earlier attempt of the run has begun a change whose ID matches, in any task.
	HasEarlierChange(matches func(id string) bool) bool
	// RepeatsWork reports whether an earlier attempt has completed this task on this host, or has begun the task's change with this ID.
	RepeatsWork(changeID string) bool
	// NoteWritten records the digest of what the run has written to a file on this host. HasWritten compares sum with the last one.
	NoteWritten(path, sum string)
	HasWritten(path, sum string) bool
	// SetbackLog lists what a recovery has skipped. It is nil in a run that stops at its first failure.
	SetbackLog() *SetbackLog
}

// Output takes what a task reports, to the user and to later tasks.
type Output interface {
	// Tell reports what the user ran the task for, such as a measured time. It is shown unless the output is quiet, and is no warning.
	Tell(host, text string)
	// Echo records the output of a read-only command that was run for its output. That of other commands is always recorded.
	Echo(host string, stdout, stderr []byte)
	// KeepOutputs makes a value of the module's output type the result of the task, also if the task then fails.
	KeepOutputs(outputs any)
	// OutputsUsed reports whether a later task may use the outputs, so that they must be complete.
	OutputsUsed() bool
	// ReportUnchanged says that the running change has changed nothing that counts. It is not for changes in a Group.
	ReportUnchanged()
	// ReportWait shows a wait that the module polls itself, without Target.WaitFor. name is the awaited state, such as "the gate opens".
	// Call checkFailed after each unsuccessful check, and end once when the wait is over, with nil if it has succeeded.
	ReportWait(ctx context.Context, name string, limit time.Duration) (checkFailed, end func(error))
	// Found reports something that is declared but not in effect.
	Found(finding.Finding)
	// Intended records that the task deliberately turns a subject off. This suppresses all of the runbook's findings about it.
	Intended(subject, host string)
	// KeepRestrictions gives the commands in a text the run's limit and holds. It is for advice that does not pass through the engine.
	KeepRestrictions(text string) string
	// Secrets is the run's redactor, or nil. A module must register with it any value that it derives from a secret.
	Secrets() *secret.Redactor
	// Sensitive reports whether all that the task writes counts as secret.
	Sensitive() bool
}

// Outside reaches people, other services, and hosts without the run's connections.
type Outside interface {
	outside.Door
	// Confirm asks a person, and returns nil for yes. The approval of the plan, even with --auto-approve, is not an answer.
	// A rehearsal assumes yes.
	Confirm(ctx context.Context, host, question string) error
	// HandOver returns nil only when somebody has confirmed that the work is done. It has no time limit.
	HandOver(ctx context.Context, h Handover) error

	// HostKey asks a host for its SSH key, and does not log in. The result's field Known lists the keys trusted so far, and
	// is set even if the host does not answer.
	HostKey(ctx context.Context, host string) (transport.HostKey, error)
	// TrustHostKey makes key the only one that is trusted for the host, and drops the run's connection to it.
	TrustHostKey(ctx context.Context, host string, key transport.HostKey) error
	// DialAnew logs in over a new connection, which the caller closes. If address is empty, it uses the host's current address.
	// At another address, the host must present its known host key.
	DialAnew(ctx context.Context, host, address string) (transport.Conn, error)
	// MayMove writes a host's future address to the journal. Call it before the change, so that a resumed run finds the host.
	MayMove(ctx context.Context, host, address string) error
	// Reconnect drops the run's dead connections to a host, so that the next command opens a new one. If address is not empty,
	// the run uses that address from now on.
	Reconnect(host, address string)

	// CanRestart says why the run could not continue after a restart of the machine that pxrun runs on; nil if it could.
	CanRestart(ctx context.Context) error
	// Restart prepares the run to be resumed, calls order to schedule that machine's reboot a few seconds later, and hands the run over.
	// It always returns an error, which ends the change. The next process checks the outcome.
	Restart(ctx context.Context, machine string, order func() error) error
}

// Upgrade is the state of the run's upgrade or rollback. What a task decides during planning takes effect when the plan is
// approved. The run keeps to it, even after a resume.
type Upgrade interface {
	// PinPackages fixes the package versions of some hosts. They bind each host's first task with the module installer, starting at
	// the calling task. For example, a download task passes "upgrade". PinnedPackages returns a host's set, and whether it has one.
	PinPackages(installer string, byHost map[string][]Version)
	PinnedPackages(installer, host string) ([]Version, bool)
	// TestedPackages is nil if the run is not bound to another cluster.
	TestedPackages() *TestedPackages
	// KeepInPlace decides that the task's rolling block does not drain a node.
	KeepInPlace(node string)
	KeptInPlace(node string) bool
	// DecideStays decides which containers stay on their nodes. In DecidedStays, open is false if no container may stay at all.
	DecideStays(stay, migrate []int)
	DecidedStays() (decided Stays, open bool)
	// Guests carries the record of the guests that should run.
	Guests() asfound.Keeper
	// Censuses returns every Census of the run, oldest first.
	Censuses() []Census

	// LastRoll is the last input of the Roller of the task's block, or the zero value. It shows what is ahead on the other hosts.
	LastRoll() Roll
	// BlockWatch is the watch of the task's rolling block during a run, or nil.
	BlockWatch() Watch
	// BeginActivity sets a host's Activity until end is called.
	BeginActivity(host string, a Activity) (end func())
	Activity(host string) Activity

	// RollsBack reports whether the task is part of any rollback. A node's problems may then be the very reason for the run.
	RollsBack() bool
	// RollsItselfBack reports whether the task is part of the automatic rollback of the run's own upgrade.
	RollsItselfBack() bool
	// InRun reports whether a host was within the run's --limit before its automatic rollback, which selects only the failed hosts.
	InRun(host string) bool
	// NoteRolledBack says that a host no longer has the run's upgrade, so that no hook has to test it there.
	NoteRolledBack(host string)
}
