package fleet

import (
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/changelog"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Site is one set of files, as they were last read.
type Site struct {
	// Name is that of its folder or file. It has no slash.
	Name   string    `json:"name"`
	Loaded time.Time `json:"loaded"`
	Lab    bool      `json:"lab,omitempty"`
	// Error says why the files do not load. Such a site has no clusters, runbooks or schedules.
	Error    string                    `json:"error,omitempty"`
	Problems []report.DiagnosticObject `json:"problems,omitempty"`
	// TickError says why this server cannot start the schedules.
	TickError string `json:"tick_error,omitempty"`
	// RecordsError says why the runs of other controllers may be missing or out of date.
	RecordsError string    `json:"records_error,omitempty"`
	Clusters     []string  `json:"clusters,omitempty"`
	Runbooks     []Runbook `json:"runbooks,omitempty"`
	// Nodes are those of each cluster.
	Nodes map[string][]string `json:"nodes,omitempty"`
	// Paths are its own file or folder, and then those that it shares with other sites.
	Paths []string `json:"-"`
}

// Runbook is something that can be planned.
type Runbook struct {
	Name        string     `json:"name"`
	Description string     `json:"description,omitempty"`
	Cluster     string     `json:"cluster,omitempty"`
	BuiltIn     bool       `json:"built_in,omitempty"`
	Arguments   []Argument `json:"arguments,omitempty"`
	// Clusters are set instead of Cluster if it runs on each of several. A plan is for one of them.
	Clusters []string `json:"clusters,omitempty"`
}

// Health sums a cluster up.
type Health string

// The values of Health. A cluster is unknown until it was first read.
const (
	HealthUnknown     Health = "unknown"
	HealthOK          Health = "ok"
	HealthWarning     Health = "warning"
	HealthCritical    Health = "critical"
	HealthUnreachable Health = "unreachable"
)

// Cluster is the last reading of a cluster.
type Cluster struct {
	Site   string `json:"site"`
	Name   string `json:"name"`
	Health Health `json:"health"`
	// Summary is the cluster's line in `pxrun status`.
	Summary string `json:"summary"`
	// Checked is the last attempt to read it, and Error why that failed.
	Checked time.Time `json:"checked,omitzero"`
	Error   string    `json:"error,omitempty"`
	// Read dates Report, which is the last one with an answer from a node; nil if there was none. Its Maintenance is what is due.
	Read   time.Time      `json:"read,omitzero"`
	Report *health.Report `json:"report,omitempty"`
	// Left are the temporary changes that runs have in place.
	Left []event.Pending `json:"left,omitempty"`
	// Drift is what its drift schedules have found.
	Drift []Drift `json:"drift,omitempty"`
	// Comparison is the last that a person has asked this server for.
	Comparison *Comparison `json:"comparison,omitempty"`
	// Guests are those of Report, by ID. A list of clusters leaves them out.
	Guests []health.Guest `json:"guests,omitempty"`
	// Latest is the result of the last attempt, even if no node answered.
	Latest report.Cluster `json:"-"`
}

// Comparison is a search for drift outside of a schedule. While it is busy, or after an error, Drift is that of the one before.
type Comparison struct {
	Busy  bool   `json:"busy,omitempty"`
	Error string `json:"error,omitempty"`
	Drift *Drift `json:"drift,omitempty"`
}

// Drift is the result of a comparison. Schedule and Runbook are "" unless a schedule has made it.
type Drift struct {
	Schedule string `json:"schedule"`
	Runbook  string `json:"runbook"`
	// Status is drift, unknown (parts could not be compared) or ok. Count includes the differences that are not listed.
	Status  string `json:"status"`
	Summary string `json:"summary"`
	Count   int    `json:"count"`
	// Checked is the time of the comparison, and Complete that of the last one in which nothing was unknown.
	Checked     time.Time         `json:"checked"`
	Complete    time.Time         `json:"complete,omitzero"`
	Differences []drift.Known     `json:"differences,omitempty"`
	Findings    []finding.Finding `json:"findings,omitempty"`
	Unknown     []drift.Unknown   `json:"unknown,omitempty"`
	// Access is held although no task declares it.
	Access []rights.Right `json:"undeclared_access,omitempty"`
	// Caveats name what may declare objects that are listed as undeclared.
	Caveats []string `json:"caveats,omitempty"`
}

// Run is one line of the list of runs.
type Run struct {
	ID string `json:"id"`
	// Site is "" for a run of files that this server does not have.
	Site     string        `json:"site,omitempty"`
	Cluster  string        `json:"cluster,omitempty"`
	Runbook  string        `json:"runbook,omitempty"`
	Command  string        `json:"command"`
	Schedule string        `json:"schedule,omitempty"`
	By       string        `json:"by"`
	State    journal.State `json:"state"`
	// Status is how it ended, or else running, waiting (for an approval), stopping (after a cancellation) or interrupted.
	Status   string        `json:"status"`
	Created  time.Time     `json:"created"`
	Duration time.Duration `json:"duration_ns,omitempty"`
	// Elapsed is the time from its start to its end. Duration is only the part in which its last attempt applied.
	Elapsed time.Duration `json:"elapsed_ns,omitempty"`
	Changes int           `json:"changes"`
	Lab     bool          `json:"lab,omitempty"`
	// OldLab marks a run of a lab that has ended.
	OldLab bool `json:"-"`
	// Remote marks another controller's run. Its host logs and its plan are only there.
	Remote   bool      `json:"remote,omitempty"`
	Question *Question `json:"question,omitempty"`
	// ResumeWait is why a resume has not begun its work yet.
	ResumeWait journal.ResumeWait `json:"resume_wait,omitzero"`
	// Cancellation is set while the run is stopping.
	Cancellation journal.Cancellation `json:"cancellation,omitzero"`
	// RejectedBy has stopped the run by refusing an approval. It is "" if anything else has gone wrong too.
	RejectedBy string `json:"rejected_by,omitempty"`
	// Began says that a run which has ended got beyond its plan.
	Began bool `json:"-"`
	// Rollbacks are those of its update. Rollback sums them up: rolled back, partly rolled back or rollback unfinished.
	Rollbacks rollbacks.Fate `json:"rollbacks,omitempty"`
	Rollback  string         `json:"rollback,omitempty"`
	// Upgraded are the nodes that still have the update of a run that has ended, and can roll it back.
	Upgraded []string `json:"upgraded,omitempty"`
	// Unpatched are the machines that a run which has ended has left without their updates. Patched need nothing more.
	Unpatched []string `json:"unpatched,omitempty"`
	Patched   []string `json:"-"`
}

// StatusWaiting is the status of a run with a question.
const StatusWaiting = "waiting"

// StatusStopping is the status of a run that was cancelled, and has not ended yet.
const StatusStopping = "stopping"

// Question is an approval that a run waits for. The Pause of its live state has the reason and the deadline.
type Question struct {
	// ID must come with the answer.
	ID    string    `json:"id"`
	Block string    `json:"block,omitempty"`
	Host  string    `json:"host"`
	Since time.Time `json:"since"`
	// Releases are all hosts that a yes lets start.
	Releases []string `json:"releases,omitempty"`
	// Asks, if set, is what a yes confirms, such as a host key. It must be shown to whoever answers.
	Asks string `json:"asks,omitempty"`
	// SoFar says what the run has done before the question.
	SoFar []string `json:"so_far,omitempty"`
}

// Hosts names everything that a yes releases.
func (q Question) Hosts() string { return journal.Question{Host: q.Host, Releases: q.Releases}.Hosts() }

// RunQuery selects runs. Empty fields select all.
type RunQuery struct {
	Site, Cluster, Runbook, Schedule string
	// Status matches a run's Status or State, so running includes waiting and stopping.
	Status string
	// Text is searched for in the id, the names and the person, ignoring case.
	Text string
	// Before is the Next of the previous page.
	Before string
	// Limit is 50 if not set, and at most 500.
	Limit int
}

// RunPage is a part of the list of runs, the newest first.
type RunPage struct {
	Runs []Run `json:"runs"`
	// Total and ByStatus count the matches on all pages.
	Total    int            `json:"total"`
	ByStatus map[string]int `json:"by_status"`
	// Next is "" on the last page.
	Next string `json:"next,omitempty"`
}

// RunDetail is a run at one moment.
type RunDetail struct {
	Run
	Arguments []string `json:"arguments,omitempty"`
	// Live has the progress and, while it runs, the active nodes, the waits with their closed gates, and the pause.
	Live report.LiveState `json:"live"`
	// Reason is why it did not do everything.
	Reason        string `json:"reason,omitempty"`
	HasPlan       bool   `json:"has_plan"`
	HasPackages   bool   `json:"-"`
	CanCancel     bool   `json:"can_cancel"`
	CanResume     bool   `json:"can_resume"`
	CanRollBack   bool   `json:"can_roll_back"`
	OutputRemoved bool   `json:"output_removed,omitempty"`
	// ResumeQuestion is set only by Fleet.Run.
	ResumeQuestion *ResumeQuestion `json:"resume_question,omitempty"`
	// SecretArguments are not recorded, so a resume needs their values again.
	SecretArguments []string `json:"secret_arguments,omitempty"`
	// OnlyCephFailed says that the run has failed without advising a rollback, which would leave Ceph as it is.
	OnlyCephFailed bool `json:"-"`
	// ReplacedBy is the later run of the same runbook that has succeeded on the hosts of this unfinished run. Only Fleet.Run sets it.
	ReplacedBy string `json:"-"`
	// Offset is that of its last event.
	Offset string `json:"offset,omitempty"`
}

// Update is what is new for one subscriber.
type Update struct {
	// Run is always the newest state.
	Run RunDetail
	// Events are all that followed the previous update.
	Events []event.Event
	// Version is equal for all subscribers that get the same Run, so that it can be rendered once. It is never reused.
	Version uint64
}

// HostLog is the log of one host in a run.
type HostLog struct {
	Host string `json:"host"`
	Size int64  `json:"size"`
}

// LogWindow is the bytes of a log from From up to To.
type LogWindow struct {
	HostLog
	From int64  `json:"from"`
	To   int64  `json:"to"`
	Text string `json:"text"`
}

// PlanRequest says what to plan.
type PlanRequest struct {
	Site string `json:"site"`
	// Runbook may be "" if the site has only one, and Cluster for the runbook's own.
	Runbook string `json:"runbook,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Schedule stands for the runbook, cluster and arguments of that schedule. Arguments win over its own.
	Schedule string `json:"schedule,omitempty"`
	// Arguments are NAME=VALUE. A Plan shows only the names until it is known which values are not sensitive.
	Arguments []string `json:"arguments,omitempty"`
	// Accept are the names of problems, as for --accept.
	Accept []string `json:"accept,omitempty"`
	// Replaces is an earlier plan of the same runbook and cluster, which can then no longer be applied.
	Replaces string `json:"replaces,omitempty"`
}

// Overrides are what a resume adds to its run.
type Overrides struct {
	Arguments []string `json:"arguments,omitempty"`
	Accept    []string `json:"accept,omitempty"`
}

// PlanState is how far a plan is.
type PlanState string

// The states of a plan. Only one that is ready can be applied.
const (
	PlanQueued    PlanState = "queued"
	PlanPlanning  PlanState = "planning"
	PlanReady     PlanState = "ready"
	PlanEmpty     PlanState = "empty"
	PlanBlocked   PlanState = "blocked"
	PlanFailed    PlanState = "failed"
	PlanStarting  PlanState = "starting"
	PlanApplied   PlanState = "applied"
	PlanReplaced  PlanState = "replaced"
	PlanDiscarded PlanState = "discarded"
)

// Busy reports whether the state changes by itself.
func (s PlanState) Busy() bool { return s == PlanQueued || s == PlanPlanning || s == PlanStarting }

// Plan is a plan in the server's memory.
type Plan struct {
	ID string `json:"id"`
	PlanRequest
	By      string    `json:"by"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	State   PlanState `json:"state"`
	// Error is why it is blocked, could not be made, or could not be applied.
	Error    string   `json:"error,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Plan is nil until it is made, and in lists. Its Blocks have the evacuation.
	Plan *engine.Plan `json:"plan,omitempty"`
	// Outlook is what Plan, which is in its saved form, lacks.
	Outlook report.PlanOutlook `json:"-"`
	// Updates are the package versions that it shows.
	Updates changelog.Updates `json:"-"`
	// Values are those of its arguments that are not sensitive, by name.
	Values map[string]string `json:"-"`
	// Run is the run that applies it.
	Run string `json:"run,omitempty"`
	// ReplacedBy is the plan that has taken its place.
	ReplacedBy string `json:"replaced_by,omitempty"`
}

// Started is the result of starting a run.
type Started struct {
	// Run is "" if it is not known yet.
	Run string `json:"run,omitempty"`
	// Pending says that the run still plans, or waits for nodes or a lease. It goes on, and shows in the list of runs.
	Pending bool `json:"pending,omitempty"`
}

// Schedule is a schedule with the last reading of its state.
type Schedule struct {
	Site     string `json:"site"`
	Name     string `json:"name"`
	Runbook  string `json:"runbook"`
	Cluster  string `json:"cluster,omitempty"`
	Cron     string `json:"cron"`
	Timezone string `json:"timezone"`
	// Rollout names the upgrade in waves that it is a part of. Its firings are then skipped until its turn.
	Rollout string `json:"rollout,omitempty"`
	// Drift says that it compares, and changes nothing.
	Drift bool `json:"drift,omitempty"`
	// State is unknown, running, interrupted, disabled, paused, overdue, blocked, waiting, approved, rejected or idle.
	State  string    `json:"state"`
	Detail string    `json:"detail,omitempty"`
	Read   time.Time `json:"read,omitzero"`
	// Run is set while it is running or interrupted.
	Run string `json:"run,omitempty"`
	// Next is the next firing that is not skipped. Nights are the next five, skipped or not.
	Next   time.Time       `json:"next,omitzero"`
	Nights []Night         `json:"nights,omitempty"`
	Pause  *schedule.Pause `json:"pause,omitempty"`
	// ResumedBy lifted the last pause.
	ResumedBy string `json:"resumed_by,omitempty"`
	// Question is the request for an approval. Its Due must come with the answer.
	Question *schedule.Question `json:"question,omitempty"`
	// History has the newest first.
	History []schedule.Outcome `json:"history,omitempty"`
	// LastSuccess is the end of the last successful run. Problem is set if two due runs in a row have not succeeded since.
	LastSuccess time.Time    `json:"last_success,omitzero"`
	Problem     *pve.Finding `json:"problem,omitempty"`
	// Readiness is set if the last reading of its cluster has found that its upgrade would be refused, or may fail.
	Readiness *readiness.Readiness `json:"readiness,omitempty"`
	// Conflict says how the controllers differ in the schedule.
	Conflict *schedule.Conflict `json:"conflict,omitempty"`
	// Undelivered describes the messages about its cluster that wait in the outbox.
	Undelivered []string `json:"undelivered,omitempty"`
}

// Night is a future firing, in the schedule's time zone.
type Night struct {
	Due   time.Time `json:"due"`
	Until time.Time `json:"until,omitzero"`
	// Skipped names the blackout or the pause.
	Skipped string `json:"skipped,omitempty"`
}
