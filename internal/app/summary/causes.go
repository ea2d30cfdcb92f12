package summary

import (
	"cmp"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Cause is one reason why a run has stopped. Work and Hosts are empty if no task has failed.
type Cause struct {
	Work  string
	Hosts []string
	Text  string
}

func (c Cause) String() string {
	if len(c.Hosts) == 0 {
		return c.Text
	}
	return c.Work + " on " + humanize.Few(c.Hosts, 3) + ": " + c.Text
}

var stages = map[string]string{
	"drain": "the drain", "upgrade": "the installation", "major_install": "the installation", "downgrade": "the downgrade",
	"reboot": "the reboot", "node_healthy": "the health check", "release": "the return to service",
	"health": "the cluster's health check", "guests_running": "the guest check",
	"preflight": "the preflight check", "packages_download": "the download", "upgrade_check": "the version check",
}

// Stage names the work of a module in an upgrade; "" for other modules.
func Stage(module string) string { return stages[module] }

// Work names a task in a sentence. The tasks of an upgrade are named by what they do.
func Work(module, task string) string { return cmp.Or(stages[module], "the task "+task) }

func causesOf(end event.RunDone, runbook string) []Cause {
	if Succeeded(end.Status) {
		return nil
	}
	var causes []Cause
	var covered []string
	for _, r := range lists.Filter(end.Summary.Refused, isIncident) {
		causes = addCause(causes, Cause{Text: Gist(r.Saw)})
		covered = append(covered, Gist(strings.TrimPrefix(r.Error(), r.Host+": ")))
	}
	reason := end.Reason // older journals have the reason only with the tasks
	for _, step := range end.Summary.Steps {
		work := Work(step.Module, strings.TrimPrefix(step.Step, runbook+"/"))
		for _, h := range lists.Filter(step.Hosts, hasFailed) {
			text := Gist(strings.TrimPrefix(h.Error, h.Host+": "))
			follows := h.Code == reasons.NotPlanned && len(causes) > 0
			repeats := slices.ContainsFunc(covered, func(incident string) bool { return strings.HasSuffix(text, incident) })
			if !follows && !repeats {
				causes = addCause(causes, Cause{Work: work, Hosts: []string{h.Host}, Text: text})
			}
		}
		if step.Status == event.NotRun {
			reason = cmp.Or(reason, step.Reason)
		}
	}
	if back := end.Summary.Rollback; back != nil && back.Cause != "" {
		causes = withOriginalCause(causes, back.Cause)
	}
	if len(causes) == 0 && reason != "" {
		return []Cause{{Text: Gist(reason)}}
	}
	return causes
}

// withOriginalCause puts the cause of an automatic rollback first. The summary of a resumed rollback has no task with that error.
func withOriginalCause(causes []Cause, original string) []Cause {
	const compared = 80 // only the ends are equal, since the original names its task and host
	original = Gist(original)
	if len(causes) > 0 && strings.HasSuffix(original, causes[0].Text[max(len(causes[0].Text)-compared, 0):]) {
		return causes
	}
	return slices.Insert(causes, 0, Cause{Text: original})
}

func hasFailed(h event.HostSummary) bool {
	return h.Error != "" && !IsHandled(h.Status) && h.Status != event.Cancelled
}

func addCause(causes []Cause, c Cause) []Cause {
	i := slices.IndexFunc(causes, func(earlier Cause) bool { return earlier.Text == c.Text })
	if i < 0 {
		return append(causes, c)
	}
	causes[i].Work = cmp.Or(causes[i].Work, c.Work)
	causes[i].Hosts = lists.AppendNew(causes[i].Hosts, c.Hosts...)
	return causes
}

// sshOptions matches the options of the SSH commands that Proxmox VE quotes in its errors.
var sshOptions = lazy.Compile(`(?:/usr/bin/)?\bssh(?: -e none| -o '[^']*'| -o \w+=\S+)+`)

// Gist shortens an error to its first line, with what a refusal saw. A long line loses its middle, since errors end with their cause.
func Gist(text string) string {
	const head, tail = 180, 120
	first, rest, _ := strings.Cut(ansi.Strip(text), "\n")
	if saw, ok := strings.CutPrefix(rest, "  saw: "); ok {
		saw, _, _ = strings.Cut(saw, "\n")
		first += ": " + saw
	} else if strings.HasSuffix(first, ":") {
		next, _, _ := strings.Cut(rest, "\n")
		first = strings.TrimSpace(first + " " + strings.TrimSpace(next))
	}
	first = sshOptions.ReplaceAllString(strings.TrimRight(first, ": "), "ssh")
	if runes := []rune(first); len(runes) > head+tail {
		return string(runes[:head]) + "…" + string(runes[len(runes)-tail:])
	}
	return first
}
