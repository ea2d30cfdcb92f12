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
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/runbooks"
)

// Request says what to do, and on which site. The journal keeps it, without sensitive values, so that a run can be resumed.
type Request struct {
	// Files are the files and folders of the site; none means the current folder.
	Files    []string
	VarFiles []string
	// Vars and Arguments are NAME=VALUE; a later one wins.
	Vars, Arguments []string
	// ArgumentsInFile says that Arguments come from a schedule or a script, not from --arg.
	ArgumentsInFile bool `json:"-"`
	// ArgumentsSchedule names the schedule whose arguments come first in Arguments. It is also set if a person plans or
	// starts that schedule.
	ArgumentsSchedule string `json:"-"`
	// SpareArguments fill gaps in a resume: sensitive arguments, which are not recorded, and those that a node may have forged.
	SpareArguments []string
	// OnDoubt answers the questions of a resume.
	OnDoubt resume.Choice `json:",omitempty"`
	// Question limits OnDoubt to the doubts with this QuestionID; "" for any doubts.
	Question string `json:",omitempty"`
	// Unsaved are texts that an editor has not written yet, by path.
	Unsaved map[string][]byte
	// CheckUnused also validates the hooks and gates that none of the loaded runbooks uses.
	CheckUnused bool `json:"-"`
	// SecretsOf are the runbooks whose secrets are read; nil means all. See also NoRunbooks.
	SecretsOf []string
	// optionalNotify tolerates notify blocks whose secret cannot be read. withoutGates keeps the site's gates from blocking
	// the shutdown of a cluster.
	optionalNotify, withoutGates bool
	// guests are the guests that tags have selected. Selecting them reloads the site, and keptSecrets avoids a second
	// prompt for secrets.
	guests      taggedGuests
	keptSecrets *runbooks.KeptSecrets
	// timestamp is the value of timestamp() in the run. It is zero until a new run is prepared.
	timestamp time.Time

	// Runbook may be "" if the site has only one, or one with the name "site".
	Runbook               string
	Limit, Tags, SkipTags []string
	// Accept are the names of the problems that this command accepts, beside those of the site.
	Accept []string
	// Only limits the run to these tasks, written as TASK or TASK[KEY], and to the tasks that they need.
	Only        []string
	Parallelism int
	AutoApprove bool
	// Changelogs shows the changelogs of the package updates after the plan.
	Changelogs bool `json:",omitempty"`
	// Saved is the plan to apply exactly; nil for whatever the plan is now.
	Saved  *SavedPlan
	Script Script
	// inCombinedPlan is true if the plan is shown together with other clusters' plans.
	// combinedPlanApproved is true once they are all approved.
	inCombinedPlan, combinedPlanApproved bool
	// beforeApply says that the plan is made for a run that follows.
	beforeApply bool
	// Scripted tells Connect that the runbook is a Lua script, so that a lab cannot know its commands in advance.
	Scripted bool `json:"-"`
	// splitByCluster is true if Parts created the request, which then covers only Cluster.
	splitByCluster bool

	// Cluster is the cluster to run the runbook on; "" for its own.
	Cluster string
	// Schedule names the schedule that starts the run; "" if a person does.
	Schedule string
	// Firing begins the IDs of the scheduled run's messages, and Claim is the token of this process's claim. FailedBefore is
	// true if the previous scheduled run did not succeed.
	Firing, Claim string
	FailedBefore  bool
	// Takeover marks an automatic resume outside a schedule, such as after a reboot.
	Takeover bool
	// KeepSources refuses a resume if the site has changed since the approval; AcceptChanges lets AutoApprove cover that.
	KeepSources, AcceptChanges bool
	// BeginBy is the end of the schedule's window. Work on a host starts only if it is expected to finish by then. The time is
	// not recorded, so it does not bind a person who resumes.
	BeginBy time.Time
	// Tested binds a new run to the package versions of another cluster. The journal keeps them. May be nil.
	Tested *module.TestedPackages `json:"-"`
	// Starting is called with the run's id once the plan is approved. An error abandons the run. May be nil.
	Starting func(ctx context.Context, id string) error `json:"-"`
	// Locked is called after each attempt to take the run's first lease. other describes the run that holds the lease, or
	// is nil. Locked may be nil.
	Locked func(other *engine.LockedError) `json:"-"`
	// Superseded reports whether another controller has taken the run over. If so, its failure here is not notified. May be nil.
	Superseded func(ctx context.Context) bool `json:"-"`

	// Lab is recorded and passed to Connect, so that a run in a lab is never resumed or reverted on real hosts.
	Lab bool
	// Rehearsal marks a run of `pxrun rehearse` on a simulated copy of the cluster. It sends nothing to the outside.
	Rehearsal bool
}

// Script is the part of a Request that stands in for the runbook block of a file which the site does not declare.
type Script struct {
	File    string
	Words   []string // become its table args
	Cluster string
	HTTP    bool
	Timeout time.Duration
	// Stepwise makes no plan of the whole script: each change is shown and approved when the script comes to it.
	Stepwise bool
}

// unattended reports whether no person has started this process.
func (r Request) unattended() bool { return r.Schedule != "" || r.Takeover }

// hasClaim reports whether the scheduler runs the request under a claim on the board. Only the scheduler sets Superseded.
func (r Request) hasClaim() bool { return r.Superseded != nil }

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

// withRecordedSite puts the files, variables and accepted problems of a recorded run before those of r.
func (r Request) withRecordedSite(m journal.Meta) Request {
	vars := lists.Map(slices.Sorted(maps.Keys(m.Vars)), func(name string) string { return name + "=" + m.Vars[name] })
	r.Files, r.VarFiles, r.Vars, r.Lab = slices.Concat(m.Files, r.Files), slices.Concat(m.VarFiles, r.VarFiles), append(vars, r.Vars...), m.Lab
	r.Accept = lists.AppendNew(slices.Clone(m.Accept), r.Accept...)
	r.guests = recordedGuests(m)
	return r
}

// withRecordedRun returns the request of a recorded run, overridden by the values of r.
func (r Request) withRecordedRun(m journal.Meta) Request {
	// The user's -i normally adds to the recorded paths. It replaces them if the site has moved, or if the run began on
	// another controller: its paths are then merely those of the command that first fetched its record.
	if len(r.Files) > 0 && (!m.BeganHere() || slices.ContainsFunc(m.Files, isMissingFile)) {
		m.Files = nil
	}
	r = r.withRecordedSite(m)
	r.timestamp = recordedTimestamp(m)
	r.Limit, r.Tags, r.SkipTags, r.Only = m.Limit, m.Tags, m.SkipTags, m.Only
	if m.Command != "run" { // a runbook of the site; `pxrun run` executes a script file
		r.Runbook, r.Cluster, r.Arguments = m.Runbook, m.Cluster, slices.Concat(m.Arguments, r.Arguments)
		return r
	}
	r.Script = Script{
		File: cmp.Or(r.Script.File, m.Extra[extraScript]), Words: slices.Concat(m.Arguments, r.Arguments),
		Cluster: m.Cluster, HTTP: m.Extra[extraHTTP] == "true",
		Stepwise: true, // as in every `pxrun run`
	}
	r.Arguments = nil // a script file has no --arg; these values have just been added to its Words
	if d, err := time.ParseDuration(m.Extra[extraTime]); err == nil {
		r.Script.Timeout = d
	}
	return r
}

// meta returns the journal metadata that a resume needs to repeat this invocation.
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
		Command: command, Schedule: s.req.Schedule, Files: files, Folder: folder, Runbook: s.book.Name, VarFiles: varFiles, Limit: s.req.Limit, Tags: s.req.Tags,
		SkipTags: s.req.SkipTags, Arguments: s.publicArguments(), Withheld: s.withheld(), Version: s.c.Version, Controller: s.c.Owner, Lab: s.req.Lab, Vars: map[string]string{},
		Only: s.req.Only, Accept: s.req.Accept, LabID: labOf(s.net),
	}
	s.req.guests.recordIn(&m)
	s.req.recordTimestamp(&m)
	m.Urgent = s.urgent
	if s.book.Cluster != nil {
		m.Cluster = s.book.Cluster.Name
	}
	for _, v := range s.req.Vars {
		if name, value, _ := strings.Cut(v, "="); !sensitive(s.doc, v) {
			m.Vars[strings.TrimSpace(name)] = value
		}
	}
	return m, nil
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
