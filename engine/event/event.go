// Package event is the stream that a run gives off: everything that a person, a CI job, the journal or a web page is
// told comes through here, redacted once, before any sink.
package event

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// Event is one thing that happened. Its JSON form is the stable output of --json: see docs/reference/events.md.
type Event struct {
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
	Run  string    `json:"run,omitempty"`
	// Step is the path of the task in the runbook ("site/members"), Host the host it is about.
	Step string `json:"step,omitempty"`
	Host string `json:"host,omitempty"`
	Body Body   `json:"-"`
}

// Body is what happened. Kind is the "type" of the JSON form, into which the fields of the body are merged.
type Body interface{ Kind() string }

// Sink receives events in order. Handle is called by one goroutine at a time. A sink that keeps what a later run must
// find is a Syncer too; sinks for people may merge or drop output lines, never anything else.
type Sink interface {
	Handle(ctx context.Context, e Event) error
	Close() error
}

type (
	// RunStarted opens a run, a plan included.
	RunStarted struct {
		Command string   `json:"command"` // plan, apply, run, resume, exec
		Runbook string   `json:"runbook"`
		Cluster string   `json:"cluster,omitempty"`
		Tasks   int      `json:"tasks"` // 0 if a script decides on them
		Hosts   []string `json:"hosts"`
		// Reserved counts those Tasks that loops over results skip if there is no item for them.
		Reserved int `json:"reserved,omitempty"`
		// Urgent says that the run powers a cluster off under a deadline. Nobody is to be told to resume it.
		Urgent bool `json:"urgent,omitempty"`
		// Script says that the body of the runbook is a script.
		Script bool `json:"script,omitempty"`
	}
	// HostConnected is a host that was dialled; Error says why it could not be. Key says that a key was enough to log in.
	HostConnected struct {
		Address  string        `json:"address"`
		Duration time.Duration `json:"duration_ns"`
		Error    string        `json:"error,omitempty"`
		Key      bool          `json:"key,omitempty"`
	}
	// StepStarted is a task that begins on its hosts. Index counts from 1 to RunStarted.Tasks.
	StepStarted struct {
		Index    int      `json:"index"`
		Module   string   `json:"module"`
		Hosts    []string `json:"hosts"`
		Planning bool     `json:"planning"`
		// Remaining estimates the rest of the whole run; 0 is unknown.
		Remaining time.Duration `json:"remaining_ns,omitempty"`
		// Reserved says that the task belongs to a loop over results, which skips it if there is no item for it.
		Reserved bool `json:"reserved,omitempty"`
	}
	// StepPlanned is what a task would change.
	StepPlanned struct {
		Changes  []module.Change `json:"changes"`
		Deferred string          `json:"deferred,omitempty"` // why it can't be planned yet
		Skipped  string          `json:"skipped,omitempty"`  // why it won't run
		// Condition says on what the run decides whether the changes are made.
		Condition string `json:"condition,omitempty"`
		// Code identifies the reason for programs, whatever the wording. It may be empty.
		Code string `json:"reason_code,omitempty"`
	}
	// ChangeStarted is the journal's "about to".
	ChangeStarted struct {
		Change module.Change `json:"change"`
		// Outside is set for a change that touches no host.
		Outside outside.Kind `json:"outside,omitempty"`
		// HookDue says that the task's after hook is due on the host from now on.
		HookDue bool `json:"hook_due,omitempty"`
		// Raw says that it is the user's own command or script, whose effect pxrun does not verify.
		Raw bool `json:"raw,omitempty"`
		// Receipt is set for a raw change of the user's own tasks.
		Receipt *replay.Receipt `json:"receipt,omitempty"`
		// For is the host for which a delegated task acts.
		For string `json:"for,omitempty"`
		// Identities lets a resume tell whether the task was edited. It may be nil.
		Identities *progress.Identities `json:"identities,omitempty"`
	}
	// ChangeDone is the journal's "done". An empty Error is success.
	ChangeDone struct {
		ID       string        `json:"id"`
		Duration time.Duration `json:"duration_ns"`
		Error    string        `json:"error,omitempty"`
		// GoesOn says that the run or its connection ended before the change: what was begun on the host may go on there.
		GoesOn bool `json:"goes_on,omitempty"`
		// Untouched says that it failed before it changed anything.
		Untouched bool `json:"untouched,omitempty"`
		// Waited says that it was only the wait of a check. No figure counts it as a change.
		Waited bool `json:"waited,omitempty"`
		// Unchanged says that it was a command whose changed_when is false. No figure counts it as a change.
		Unchanged bool `json:"unchanged,omitempty"`
		// Outside is that of its ChangeStarted.
		Outside outside.Kind `json:"outside,omitempty"`
	}
	// HostDone is a task that ended on a host: ok, changed, failed, refused, unreachable, skipped or cancelled.
	HostDone struct {
		Status   Status        `json:"status"`
		Changed  int           `json:"changed"`
		Error    string        `json:"error,omitempty"`
		Duration time.Duration `json:"duration_ns"`
		// Handled is Ignored or Rescued if the runbook handles the failure. The rescue is yet to run.
		Handled Status `json:"handled,omitempty"`
		// Identities lets a resume tell whether the task was edited. It may be nil.
		Identities *progress.Identities `json:"identities,omitempty"`
		// Checksums lets another controller recognise the answers of a read. It may be nil.
		Checksums *progress.Checksums `json:"checksums,omitempty"`
	}
	// Progress counts the items of a task that run at once on a host. It comes before the first, and after each.
	Progress struct {
		Done   int `json:"done"`
		Failed int `json:"failed,omitempty"`
		Of     int `json:"of"`
	}
	// StepDone is a task that ended everywhere.
	StepDone struct {
		Status   Status        `json:"status"`
		Duration time.Duration `json:"duration_ns"`
	}
	// Output is one line that a remote command printed, or a block of lines that arrived together: see Event.WriteJSON.
	Output struct {
		Stream string `json:"stream"` // stdout, stderr
		Line   string `json:"line"`
	}
	// Dropped counts output lines of a host that were left out because whoever reads them was too slow.
	Dropped struct {
		Lines int `json:"lines"`
	}
	// CommandRan is one remote command with its cost, for very verbose output and the host's log.
	CommandRan struct {
		Command  string        `json:"command"`
		Exit     int           `json:"exit"`
		Mutates  bool          `json:"mutates"`
		Cached   bool          `json:"cached,omitempty"`
		Duration time.Duration `json:"duration_ns"`
	}
	// Waiting is a wait that goes on, with its latest reading. A Waited with the same For ends it.
	Waiting struct {
		For      string        `json:"for"`
		Saw      string        `json:"saw"`
		Duration time.Duration `json:"duration_ns"` // so far
		Limit    time.Duration `json:"limit_ns"`    // of the whole wait
		// Gates are the closed gates that the run is waiting for.
		Gates []string `json:"gates,omitempty"`
		// Code identifies the wait for programs, whatever the wording. It may be empty.
		Code string `json:"reason_code,omitempty"`
	}
	// Waited is a wait for something on a host that is over, for very verbose output and the host's log.
	Waited struct {
		For      string        `json:"for"` // "pve2 sees itself in the cluster"
		Looks    int           `json:"looks"`
		Duration time.Duration `json:"duration_ns"`
		// Pause is how long before the last look nobody had looked: it may have come at any time in it.
		Pause time.Duration `json:"pause_ns"`
		Error string        `json:"error,omitempty"`
		// Code identifies the wait for programs, whatever the wording. It may be empty.
		Code string `json:"reason_code,omitempty"`
	}
	// Note is a sentence for the user's log; Warning one that he should read.
	Note struct {
		Text string `json:"text"`
		// Result marks what the task was run for: it is shown like the changes, not only to who asks for more.
		Result bool `json:"result,omitempty"`
		// Printed marks the value of a debug task, whose layout must be kept. Item is its key in for_each.
		Printed bool   `json:"printed,omitempty"`
		Item    string `json:"item,omitempty"`
		// Address is where the host may be from now on, since a change moves it.
		Address string `json:"address,omitempty"`
	}
	// Warning is something that the user should know and that does not stop the run.
	Warning struct {
		Text string `json:"text"`
		// Finding says that it is also in the list of findings, while it holds.
		Finding bool `json:"finding,omitempty"`
		// Closing says that it names work for the user after the run. A terminal shows it below the summary.
		Closing bool `json:"closing,omitempty"`
	}
	// UndoRegistered is a temporary change about to be made, with the way back.
	UndoRegistered struct {
		ID   string      `json:"id"`
		Undo module.Undo `json:"undo"`
	}
	// UndoDone is a temporary change taken back, or the failure to do so.
	UndoDone struct {
		ID string `json:"id"`
		// Summary is what was to be done, About the host that it is about: the event's host is the one through which it is done.
		Summary string `json:"summary,omitempty"`
		About   string `json:"about,omitempty"`
		// Of is the run that registered it, if it was another one.
		Of    string `json:"of,omitempty"`
		Error string `json:"error,omitempty"`
		// ByChange says that a change of the run took it back, and has been told as that.
		ByChange bool `json:"by_change,omitempty"`
		// Guest is the guest that it was about, with the time that it took: it is moved back, or started again, unless it was already.
		Guest *module.Moved `json:"guest,omitempty"`
		// Code identifies the outcome for programs, whatever the wording. It may be empty.
		Code string `json:"reason_code,omitempty"`
	}
	// BlockPlanned is the course of a rolling block: while planning, and whenever it was proved anew.
	BlockPlanned struct {
		Block   string         `json:"block"`
		Order   []string       `json:"order"`
		Showing module.Showing `json:"showing"`
	}
	// NodeStarted is a host whose turn in a rolling block has come. Index counts from 1 to Of.
	NodeStarted struct {
		Block string        `json:"block"`
		Index int           `json:"index"`
		Of    int           `json:"of"`
		Takes time.Duration `json:"takes_ns,omitempty"` // about, if that is known
		// First says that the other hosts need an approval after this one.
		First bool `json:"first,omitempty"`
		// Limit is the most hosts that the plan takes out at once, if that is fewer than the block allows.
		Limit int `json:"limit,omitempty"`
		// Remaining estimates the rest of the whole run; 0 is unknown.
		Remaining time.Duration `json:"remaining_ns,omitempty"`
		// Phases are the tasks of the block, without hooks. Only the host with Index 1 has them.
		Phases *[]progress.Phase `json:"phases,omitempty"`
	}
	// NodeDone is a host that is through a rolling block, or out of it.
	NodeDone struct {
		Block    string        `json:"block"`
		Status   Status        `json:"status"`
		Reason   string        `json:"reason,omitempty"`
		Duration time.Duration `json:"duration_ns"`
		// Unfinished says that the run stopped before the host's soak and the tasks between hosts were done.
		Unfinished bool `json:"unfinished,omitempty"`
		// FailedTask names the gate or hook task that has failed after the work on the host, if one has.
		FailedTask string `json:"failed_task,omitempty"`
	}
	// Paused is a rolling block that waits: for an approval, or for its window.
	Paused struct {
		Block  string    `json:"block"`
		Reason string    `json:"reason"`
		Answer string    `json:"answer,omitempty"` // the command that lets it go on
		Until  time.Time `json:"until,omitzero"`   // when it goes on by itself, or gives up
		// Handover marks a wait for the end of manual work on the host. Overdue marks a reminder of the same wait.
		Handover bool `json:"handover,omitempty"`
		Overdue  bool `json:"overdue,omitempty"`
		// Confirm says that Reason is a question of its own, which starts no host.
		Confirm bool `json:"confirm,omitempty"`
		// Number counts the questions of the run, from 1. Again marks one that an earlier process has asked already.
		Number int  `json:"number,omitempty"`
		Again  bool `json:"again,omitempty"`
		// Releases are the hosts that a yes lets start.
		Releases []string `json:"releases,omitempty"`
	}
	// Continued is a rolling block that goes on. By is who let it.
	Continued struct {
		Block string `json:"block"`
		By    string `json:"by,omitempty"`
	}
	// Rejected is the answer no to a Paused.
	Rejected struct {
		Block string `json:"block"`
		By    string `json:"by"`
	}
	// Inherited is what an earlier run of the same runbook and cluster left owed, and what binds this one.
	Inherited struct {
		From  string       `json:"from"`
		Terms []Obligation `json:"terms"`
	}
	// HandedOver closes a process whose controller shuts down. The run is not over: another process goes on with it.
	HandedOver struct {
		// BeginBy is the end of the schedule's window, if the run has one.
		BeginBy time.Time `json:"begin_by,omitzero"`
		// Restart names the controller's machine if the run itself restarts it. The run then continues without a person.
		Restart string `json:"restart,omitempty"`
	}
	// StageStarted is a named part of a script that begins. Its name is unique in the run.
	StageStarted struct {
		Stage string `json:"stage"`
	}
	// StageDone is a stage that is over, with what it returned, JSON-able. A run that is resumed does not go through it again.
	StageDone struct {
		Stage  string `json:"stage"`
		Result any    `json:"result,omitempty"`
		// Before says that it was over before the run was resumed, and is passed over.
		Before   bool          `json:"before,omitempty"`
		Duration time.Duration `json:"duration_ns"`
	}
	// Interrupted is the first (1) or second (2) interrupt.
	Interrupted struct {
		Count int `json:"count"`
	}
	// RunDone closes a run.
	RunDone struct {
		Status   Status        `json:"status"`
		Summary  Summary       `json:"summary"`
		Duration time.Duration `json:"duration_ns"`
		// Reason is why the run did not do everything.
		Reason string `json:"reason,omitempty"`
	}
)

// Kind names the event's JSON type.
func (RunStarted) Kind() string     { return "run_started" }
func (HostConnected) Kind() string  { return "host_connected" }
func (StepStarted) Kind() string    { return "step_started" }
func (StepPlanned) Kind() string    { return "step_planned" }
func (ChangeStarted) Kind() string  { return "change_started" }
func (ChangeDone) Kind() string     { return "change_done" }
func (HostDone) Kind() string       { return "host_done" }
func (Progress) Kind() string       { return "progress" }
func (StepDone) Kind() string       { return "step_done" }
func (Output) Kind() string         { return "output" }
func (Dropped) Kind() string        { return "dropped" }
func (CommandRan) Kind() string     { return "command_ran" }
func (Waiting) Kind() string        { return "waiting" }
func (Waited) Kind() string         { return "waited" }
func (Note) Kind() string           { return "note" }
func (Warning) Kind() string        { return "warning" }
func (UndoRegistered) Kind() string { return "undo_registered" }
func (UndoDone) Kind() string       { return "undo_done" }
func (BlockPlanned) Kind() string   { return "block_planned" }
func (NodeStarted) Kind() string    { return "node_started" }
func (NodeDone) Kind() string       { return "node_done" }
func (Paused) Kind() string         { return "paused" }
func (Continued) Kind() string      { return "continued" }
func (Rejected) Kind() string       { return "rejected" }
func (Inherited) Kind() string      { return "inherited" }
func (HandedOver) Kind() string     { return "handed_over" }
func (StageStarted) Kind() string   { return "stage_started" }
func (StageDone) Kind() string      { return "stage_done" }
func (Interrupted) Kind() string    { return "interrupted" }
func (RunDone) Kind() string        { return "run_done" }

// SoakOver is the For of the wait after a host's turn in a rolling block. It lasts for its whole Limit.
const SoakOver = "the soak time is over"

// Status is how something ended.
type Status string

// The statuses. Cancelled is not failed, and never exits 0.
const (
	OK          Status = "ok"
	Changed     Status = "changed"
	Failed      Status = "failed"
	Refused     Status = "refused"
	Unreachable Status = "unreachable"
	Skipped     Status = "skipped"
	Deferred    Status = "deferred"
	Cancelled   Status = "cancelled"
	NotRun      Status = "not_run"
	// Ignored and Rescued are failures that do not fail the run. Only hosts in a summary have them as their status.
	Ignored Status = "ignored"
	Rescued Status = "rescued"
)

// Summary says exactly what was and was not done.
type Summary struct {
	// Steps are the tasks in the runbook's order.
	Steps []StepSummary `json:"steps"`
	// Sent are the changes outside the hosts. LeftOut is what a rehearsal did not do, since it lies there.
	Sent    []outside.Entry `json:"sent,omitempty"`
	LeftOut []outside.Entry `json:"left_out,omitempty"`
	// Left are temporary changes that are still in place.
	Left []module.Undo `json:"left,omitempty"`
	// Nodes are the states at the end of the run, for each cluster in which it has drained a node.
	Nodes nodestate.Nodes `json:"node_states,omitempty"`
	// Down are the guests that ran before the run's work, and do not run at its end.
	Down []module.GuestDown `json:"guests_down,omitempty"`
	// Judged says that the closing step has finished, so that Down is complete.
	Judged bool `json:"guests_judged,omitempty"`
	// Interrupted are the guests that have stopped, crashed or restarted in any attempt, or that HA has not returned.
	Interrupted []Interruption `json:"guests_interrupted,omitempty"`
	// Patched has the last result of each machine in any attempt, without its packages.
	Patched []module.PatchedGuest `json:"patched,omitempty"`
	// Findings are declared and not in effect.
	Findings []finding.Finding `json:"findings,omitempty"`
	// Undeclared is the access beyond the site, as the plan of the run has it.
	Undeclared []rights.Right `json:"undeclared_access,omitempty"`
	// Refused are the refusals that kept work from being done. Their texts are also among the errors and reasons.
	Refused module.Refusals `json:"refused,omitempty"`
	// Accepted are the problems that were found and excused, each once.
	Accepted []module.Reading `json:"accepted,omitempty"`
	// Remedy gets past the refusals; nil if none has an override for it.
	Remedy *remedy.Remedy `json:"remedy,omitempty"`
	// TasksDone says that a failed run has finished all its tasks, so that a resume has nothing to continue.
	TasksDone bool `json:"tasks_done,omitempty"`
	// Incomplete are the places from which a script may go another way than its plan. Only plans have them.
	Incomplete []preview.Gap `json:"incomplete,omitempty"`
	// Rollback is nil unless the run has failed after an upgrade that can be taken back, or has tried that itself.
	Rollback *rollbacks.Report `json:"rollback,omitempty"`
	// Recovery is nil unless the run is a recovery.
	Recovery *salvage.Report `json:"recovery,omitempty"`
	// Offline are the nodes that are skipped because they are off.
	Offline []offline.Skipped `json:"offline,omitempty"`
	// Partial is nil unless --only chose a part of the runbook.
	Partial *Partial `json:"partial,omitempty"`
}

// Partial is what --only has made of a runbook. Tasks and items are written as that flag takes them.
type Partial struct {
	// Only were asked for. Added are referred to by those, or protect them.
	Only  []string `json:"only"`
	Added []string `json:"added,omitempty"`
	// LeftOut counts the other tasks. Owed are the follow-ups that are left out and due.
	LeftOut int      `json:"left_out"`
	Owed    []string `json:"owed,omitempty"`
}

// StepSummary is one task.
type StepSummary struct {
	Step   string        `json:"step"`
	Module string        `json:"module"`
	Status Status        `json:"status"`
	Reason string        `json:"reason,omitempty"`
	Hosts  []HostSummary `json:"hosts"`
}

// HostSummary is one task on one host.
type HostSummary struct {
	Host    string   `json:"host"`
	Status  Status   `json:"status"`
	Done    []string `json:"done,omitempty"`     // summaries of the changes made
	NotDone []string `json:"not_done,omitempty"` // summaries of those that were planned and not made
	Error   string   `json:"error,omitempty"`
	// Code identifies Error for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
}
