package controller

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks"
)

// Request says what to do, and on which site. For example, `pxrun apply -i prod --limit pve1` sets Files and Limit. Most
// requests set only a few fields.
//
// The journal keeps the part that a resume needs: session.meta stores that part, and withRecordedRun restores it. The JSON form
// serves to pass a request to a background process.
type Request struct {
	// Which site to load.

	// Files are the files and folders of the site; none means the current folder.
	Files    []string
	VarFiles []string
	// Vars are NAME=VALUE; a later one wins.
	Vars []string
	// Unsaved are texts that an editor has not written yet, by path.
	Unsaved map[string][]byte
	// CheckUnused also validates the hooks and gates that none of the loaded runbooks uses.
	CheckUnused bool `json:"-"`
	// SecretsOf are the runbooks whose secrets are read; nil means all. See also NoRunbooks.
	SecretsOf []string

	// What to run.

	// Runbook may be "" if the site has only one, or one with the name "site".
	Runbook string
	Script  Script
	// Arguments are the runbook's arguments as NAME=VALUE; a later one wins.
	Arguments []string
	// ArgumentsInFile says that Arguments come from a schedule or a script, not from --arg.
	ArgumentsInFile bool `json:"-"`
	// ArgumentsSchedule names the schedule whose arguments come first in Arguments, even if a person starts that schedule.
	ArgumentsSchedule string `json:"-"`
	Tags, SkipTags    []string
	// Only limits the run to these tasks, written as TASK or TASK[KEY], and to the tasks that they need.
	Only []string

	// Where to run it.

	// Cluster replaces the cluster that the runbook names, unless it is "".
	Cluster     string
	Limit       []string
	Parallelism int
	// Lab selects the lab's simulated hosts. It is recorded, so that such a run is never resumed or reverted on real hosts.
	Lab bool
	// Scripted tells the lab that the runbook is a Lua script, whose commands are not known in advance.
	Scripted bool `json:"-"`
	// Rehearsal marks a run of `pxrun rehearse` on a simulated copy of the cluster. It sends nothing to the outside.
	Rehearsal bool

	// How the plan is approved.

	AutoApprove bool
	// Accept names the problems that this command tolerates, besides those that the site accepts.
	Accept []string
	// Changelogs shows the changelogs of the package updates after the plan.
	Changelogs bool `json:",omitempty"`
	// Saved is the plan to apply exactly; nil for whatever the plan is now.
	Saved *SavedPlan

	// How to resume.

	Place remedy.Place `json:",omitzero"`
	// OnDoubt answers the questions of a resume.
	OnDoubt resume.Choice `json:",omitempty"`
	// Question limits OnDoubt to the doubts with this QuestionID; "" for any doubts.
	Question string `json:",omitempty"`
	// SpareArguments are used only where the run's record has no trusted value, as for a sensitive argument.
	SpareArguments []string
	// recordedArguments are those of Arguments that come from a run's record or a saved plan.
	// translatedAccept are those of Accept that replace such arguments.
	recordedArguments, translatedAccept []string
	// Takeover marks an automatic resume outside a schedule, such as after a reboot.
	Takeover bool
	// KeepSources refuses a resume if the site's files have changed since the approval.
	KeepSources bool
	// AcceptChanges lets AutoApprove cover a resume with changed files.
	AcceptChanges bool

	// What the scheduler adds.

	// Schedule names the schedule that starts the run; "" if a person does.
	Schedule string
	// Firing is the prefix for the IDs of the scheduled run's notifications.
	Firing string
	// Claim is the token with which this process has reserved the run on the board.
	Claim string
	// FailedBefore says that the previous scheduled run did not succeed.
	FailedBefore bool
	// BeginBy is the end of the schedule's window. Work on a host starts only if it is expected to finish by then. The time is
	// not recorded, so it does not bind a person who resumes.
	BeginBy time.Time
	// InWave says that the scheduler follows the waves for this request, and has copied their blocked versions.
	InWave bool `json:"-"`
	// Tested, if set, makes a new run install the package versions that another cluster has tested.
	Tested *module.TestedPackages `json:"-"`

	// Callbacks, each of which may be nil.

	// Starting is called with the run's ID once the plan is approved. An error abandons the run.
	Starting func(ctx context.Context, id string) error `json:"-"`
	// Locked is called after each attempt to take the run's first lease. other is the run that holds the lease, or nil.
	Locked func(other *engine.LockedError) `json:"-"`
	// Superseded reports whether another controller has taken the run over. If so, a failure here is not notified.
	Superseded func(ctx context.Context) bool `json:"-"`

	// What the controller sets while it works on the request.

	resumes              bool                  // The request continues a recorded run.
	optionalNotify       bool                  // A notify block whose secret cannot be read is no error.
	withoutGates         bool                  // The site's gates must not block the shutdown of a cluster.
	guests               taggedGuests          // These guests were selected by their tags, after which the site is loaded again.
	keptSecrets          *runbooks.KeptSecrets // That second load uses these secrets, and does not prompt again.
	timestamp            time.Time             // This is the value of timestamp() in HCL. It is zero until a new run is prepared.
	beforeApply          bool                  // The plan is made for a run that follows.
	splitByCluster       bool                  // The request is one cluster's part of a request for several clusters.
	inCombinedPlan       bool                  // Its plan is shown together with those of the other clusters.
	otherClusters        []string              // These are the other clusters of that plan.
	combinedPlanApproved bool                  // All of those plans are approved.
	withoutRunID         bool                  // pxrun has chosen the run to resume.
}

// Script describes the Lua file of `pxrun run FILE.lua`, which has no runbook block to hold these settings.
type Script struct {
	File    string
	Words   []string // the arguments, which the script sees in the Lua table args
	Cluster string
	HTTP    bool
	Timeout time.Duration
	// Stepwise makes no plan of the whole script: each change is shown and approved when the script comes to it.
	Stepwise bool
}

// unattended reports whether no person has started this process.
func (r Request) unattended() bool { return r.Schedule != "" || r.Takeover }

func (r Request) selectsAllTasks() bool { return len(r.Tags)+len(r.SkipTags)+len(r.Only) == 0 }

// hasClaim reports whether the scheduler runs the request under a claim on the board. Only the scheduler sets Superseded.
func (r Request) hasClaim() bool { return r.Superseded != nil }

// isWayBack reports whether the request finishes or reverts earlier work. Whoever has to do that may be unable to read
// the secret of a notify block, which is then only a warning.
func (r Request) isWayBack() bool {
	return r.resumes || r.Runbook == rollbacks.RunbookName || r.Runbook == releaseRunbook
}

// NoRunbooks is the SecretsOf for a load that needs only the secrets outside runbooks, such as those of the inventory.
func NoRunbooks() []string { return []string{} }

// Paths are the files and folders to read, each once.
func (r Request) Paths() []string {
	paths := lists.AppendNew([]string(nil), r.Files...)
	if len(paths) == 0 {
		return []string{"."}
	}
	return paths
}

// meta returns what the journal keeps of the request. Of a sensitive value it keeps only the name, in Withheld.
func (s *session) meta(command string) (journal.Meta, error) {
	files, err := Absolute(s.req.Paths())
	if err != nil {
		return journal.Meta{}, err
	}
	varFiles, err := Absolute(s.req.VarFiles)
	if err != nil {
		return journal.Meta{}, err
	}
	folder, err := os.Getwd()
	if err != nil {
		folder = ""
	}
	m := journal.Meta{
		Command: command, Schedule: s.req.Schedule, Files: files, Folder: folder, Runbook: s.book.Name, VarFiles: varFiles,
		Limit: s.req.Limit, Tags: s.req.Tags, SkipTags: s.req.SkipTags, Only: s.req.Only, Accept: s.req.Accept,
		Arguments: s.publicArguments(), Withheld: s.withheld(), Vars: map[string]string{},
		Version: s.c.Version, Controller: s.c.Owner, Lab: s.req.Lab, LabID: labOf(s.net),
	}
	s.req.guests.recordIn(&m)
	s.req.recordTimestamp(&m)
	m.Urgent = s.urgent
	if s.book.Cluster != nil {
		m.Cluster = s.book.Cluster.Name
	}
	for _, v := range s.req.Vars {
		if name, value, _ := strings.Cut(v, "="); !sensitiveVariable(s.doc, v) {
			m.Vars[strings.TrimSpace(name)] = value
		}
	}
	return m, nil
}

// withRecordedRun returns the request for a resume: that of the recorded run, plus the files and values that r gives.
func (r Request) withRecordedRun(m journal.Meta) Request {
	if len(r.Files) > 0 && hasUnreliableSitePaths(m) {
		m.Files = nil // The user's paths replace the recorded ones.
	}
	r = r.withRecordedSite(m)
	r.timestamp = recordedTimestamp(m)
	r.Limit, r.Tags, r.SkipTags, r.Only = m.Limit, m.Tags, m.SkipTags, m.Only
	if r.unattended() && len(m.Resumed) > 0 { // Only a person may widen the limit of a resume.
		r.Place.Limit = m.Resumed[len(m.Resumed)-1].Limit
	}
	if isScriptFile := m.Command == "run"; isScriptFile {
		return r.withRecordedScriptFile(m)
	}
	r.Runbook, r.Cluster = m.Runbook, m.Cluster
	r.Arguments = slices.Concat(m.Arguments, r.Arguments)
	repeated := lists.Map(m.Unconfirmed, func(flag string) string { return strings.TrimPrefix(flag, flagArg) })
	r.recordedArguments = slices.Concat(m.Arguments, repeated)
	return r
}

// hasUnreliableSitePaths reports whether a run began on another controller, or its site has moved since.
func hasUnreliableSitePaths(m journal.Meta) bool {
	return !m.BeganHere() || slices.ContainsFunc(m.Files, isMissingFile)
}

// withRecordedSite puts the files, variables and accepted problems of a recorded run before those of r.
func (r Request) withRecordedSite(m journal.Meta) Request {
	vars := lists.Map(slices.Sorted(maps.Keys(m.Vars)), func(name string) string { return name + "=" + m.Vars[name] })
	r.Vars = slices.Concat(vars, r.Vars)
	r.Files = slices.Concat(m.Files, r.Files)
	r.VarFiles = slices.Concat(m.VarFiles, r.VarFiles)
	r.Accept = lists.AppendNew(slices.Clone(m.Accept), r.Accept...)
	r.Lab = m.Lab
	r.guests = recordedGuests(m)
	return r
}

func (r Request) withRecordedScriptFile(m journal.Meta) Request {
	r.Script = Script{
		File:     cmp.Or(r.Script.File, m.Extra[extraScript]),
		Words:    slices.Concat(m.Arguments, r.Arguments),
		Cluster:  m.Cluster,
		HTTP:     m.Extra[extraHTTP] == "true",
		Stepwise: true, // as in every `pxrun run`
	}
	r.Arguments = nil // A script file gets its arguments as Words.
	if timeout, err := time.ParseDuration(m.Extra[extraTime]); err == nil {
		r.Script.Timeout = timeout
	}
	return r
}

// Absolute converts paths to absolute paths.
func Absolute(paths []string) ([]string, error) {
	var all []string
	for _, p := range paths {
		abs, err := filepath.Abs(p)
		if err != nil {
			return nil, err
		}
		all = append(all, abs)
	}
	return all, nil
}
