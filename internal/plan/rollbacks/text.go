package rollbacks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// This file has the sentences and the suggested commands with which a failed upgrade ends. They depend on the Report of
// the run's automatic rollback, if there was one. Report.Ahead lists the hosts that still have the update.

// Outcome says what has become of the run's own rollback; "" if there was none. r may be nil.
func (r *Report) Outcome() string {
	if r == nil {
		return ""
	}
	hosts := strings.Join(r.Hosts, ", ")
	return map[State]string{
		Started:          "the rollback of " + hosts + " was interrupted",
		Refused:          "the rollback of " + hosts + " was refused",
		Failed:           "the rollback of " + hosts + " failed",
		DoneWithProblems: "the update was rolled back on " + hosts + ", but the cluster needs attention",
		Healthy:          "the update was rolled back on " + hosts + ", and the cluster is healthy",
	}[r.State]
}

// LeftWhole reports whether the run's automatic rollback has left the cluster healthy. r may be nil.
func (r *Report) LeftWhole() bool { return r != nil && r.State == Healthy }

// Suggestion is a suggested command, with the sentence that introduces it.
type Suggestion struct{ Lead, Command string }

func (w Suggestion) String() string { return w.Lead + " " + w.Command }

// IncidentFix is the fix of an incident that a rollback can end. The general command follows it, after a colon.
const IncidentFix = "find out whether the update is the cause. If so, roll it back"

var incidentCommand = lazy.Compile(IncidentFix + ": " + Command + `(?: --cluster [\w-]+)?`)

// WithoutCommand removes the general rollback command after IncidentFix from a text. It is for reports that end with
// the exact command for their run.
func WithoutCommand(text string) string { return incidentCommand.ReplaceAllString(text, IncidentFix) }

// Ways returns the commands to suggest after a failed run. resume is the usual suggestion, or empty if a resume would
// be refused. flags are the command-line flags that select the site. r may be nil.
func (r *Report) Ways(run, flags string, resume Suggestion) []Suggestion {
	return slices.DeleteFunc(r.allWays(run, flags, resume), func(w Suggestion) bool { return w.Command == "" })
}

func (r *Report) allWays(run, flags string, resume Suggestion) []Suggestion {
	if r == nil {
		return []Suggestion{resume}
	}
	var ways []Suggestion
	stillUpgraded := strings.Join(r.StillUpgraded, ", ")
	rollbackLead := "If the update is the cause, roll it back on " + stillUpgraded + ":"
	switch r.State {
	case Started, Failed:
		return []Suggestion{{"To finish the rollback, fix the cause of the failure, then run:", resume.Command}}
	case DoneWithProblems:
		ways = []Suggestion{{"To see the remaining problems:", strings.TrimSpace("pxrun status " + strings.TrimSpace(flags))}}
		fallthrough
	case Healthy:
		rollbackLead = "The update is still installed on " + stillUpgraded + ". To roll it back there too:"
	case Refused:
		rollbackLead = "To roll back the update on " + stillUpgraded + ", fix the cause of the refusal, then run:"
		ways = []Suggestion{{"To continue the upgrade, fix the cause of the failure, then run:", resume.Command}}
	default: // the run has not tried a rollback
		ways = []Suggestion{resume}
	}
	if stillUpgraded != "" {
		ways = append(ways, Suggestion{rollbackLead, Command + " --arg run=" + run + r.Flags + flags})
	}
	return ways
}

// PolicyNote is the sentence by which a plan says where inherited guest policies come from.
func PolicyNote(source string, arguments []string) string {
	return "Guest policies from " + source + ": " + strings.Join(slices.Sorted(slices.Values(arguments)), ", ") + "."
}
