package rollbacks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// A failed upgrade ends with advice. Suppose that pve1 was upgraded, and pve2 then failed and was rolled back
// automatically. Outcome says "the update was rolled back on pve2, and the cluster is healthy", and Ways suggests the
// command that rolls back pve1 too.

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

// Way is a suggested command, with the sentence that introduces it.
type Way struct{ Lead, Command string }

func (w Way) String() string { return w.Lead + " " + w.Command }

// Ways returns the commands to suggest after a failed run. resume is the usual suggestion, or empty if a resume would
// be refused. flags are the command-line flags that select the site. r may be nil.
func (r *Report) Ways(run, flags string, resume Way) []Way {
	suggestions := []Way{resume}
	if r != nil {
		suggestions = []Way{r.suggestNextStep(flags, resume), r.suggestRollback(run, flags)}
	}
	return slices.DeleteFunc(suggestions, func(s Way) bool { return s.Command == "" })
}

// suggestNextStep says how to continue from where the run has stopped. It is empty if nothing needs to be done.
func (r *Report) suggestNextStep(flags string, resume Way) Way {
	switch r.State {
	case Started, Failed:
		return Way{"To finish the rollback, fix the cause of the failure, then run:", resume.Command}
	case Refused:
		return Way{"To continue the upgrade, fix the cause of the failure, then run:", resume.Command}
	case DoneWithProblems:
		return Way{"To see the remaining problems:", strings.TrimSpace("pxrun status " + strings.TrimSpace(flags))}
	case Healthy:
		return Way{}
	default: // the run has not tried a rollback
		return resume
	}
}

// suggestRollback says how to roll back the hosts that still have the update. It is empty if there are none, or if the
// run's own rollback is unfinished.
func (r *Report) suggestRollback(run, flags string) Way {
	hosts := strings.Join(r.Ahead, ", ")
	if hosts == "" {
		return Way{}
	}
	command := Command + " --arg run=" + run + r.Flags + flags
	switch r.State {
	case Started, Failed:
		return Way{}
	case Refused:
		return Way{"To roll back the update on " + hosts + ", fix the cause of the refusal, then run:", command}
	case DoneWithProblems, Healthy:
		return Way{"The update is still installed on " + hosts + ". To roll it back there too:", command}
	default:
		return Way{"If the update is the cause, roll it back on " + hosts + ":", command}
	}
}

// IncidentFix is the advice for an incident that an update may have caused. The incident's message appends a colon and a rollback
// command that names no run.
const IncidentFix = "find out whether the update is the cause. If so, roll it back"

var incidentCommand = lazy.Compile(IncidentFix + ": " + Command + `(?: --cluster [\w-]+)?`)

// WithoutCommand removes the rollback command that follows IncidentFix in a text. It is for reports that end with the more exact
// command from Ways, which names the run.
func WithoutCommand(text string) string { return incidentCommand.ReplaceAllString(text, IncidentFix) }

// PolicyNote is the sentence by which a plan says where inherited guest policies come from.
func PolicyNote(source string, arguments []string) string {
	return "Guest policies from " + source + ": " + strings.Join(slices.Sorted(slices.Values(arguments)), ", ") + "."
}
