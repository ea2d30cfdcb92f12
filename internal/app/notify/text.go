package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Services limit the size of a message, so lists are shortened.
const maxItems = 6

// name is the runbook with its cluster.
func (t *tracker) name() string { return strings.TrimSuffix(t.Runbook+" on "+t.Cluster, " on ") }

// message names the run in the subject, and ends with the footer.
func (t *tracker) message(moment, what string, lines ...string) Message {
	return t.compose(moment, t.name()+" "+what, append(lines, t.footer()))
}

func (t *tracker) footer() string {
	return "Started by " + t.By + ". Details on that machine: pxrun runs show " + t.id + t.Flags
}

// compose marks the messages of a lab, and removes empty lines and control characters.
func (t *tracker) compose(moment, subject string, lines []string) Message {
	subject = "pxrun: " + subject
	body := strings.Join(lists.Without(lines, ""), "\n")
	if t.Lab {
		subject = "[lab] " + subject
		body = "(Lab run: no real machine is affected.) " + body
	}
	return Message{Event: moment, Run: t.id, Subject: report.Clean(subject), Body: report.Look{Lab: t.Lab, Place: t.Place}.Advice(report.Clean(body))}
}

func (t *tracker) started() Message {
	work := "The run has started"
	if t.opening.Tasks > 0 { // a script decides as it goes
		work = report.Count(t.opening.Tasks, "task") + " on " + humanize.Few(t.opening.Hosts, maxItems)
	}
	return t.message(event.MomentStarted, "started", work+". No action needed.")
}

func (t *tracker) paused(b event.Paused) Message {
	if b.Handover {
		moment := event.MomentPaused
		if b.Overdue {
			moment = event.MomentAttention
		}
		return t.message(moment, "is waiting: "+b.Reason, "The run is waiting: "+b.Reason+".",
			"The node stays out of service until somebody confirms that the work is done: "+b.Answer+t.SharedFlags,
			strings.Join(t.soFar.Lines(), "\n"))
	}
	question := b.Reason + ". "
	if b.Confirm {
		question = strings.TrimSpace(b.Reason) + "\n"
	}
	lines := []string{
		"The run is waiting: " + question + "To approve: " + b.Answer + t.SharedFlags,
		"To reject and stop the run: " + b.Answer + " --reject" + t.SharedFlags,
	}
	if !b.Until.IsZero() {
		lines = append(lines, "If nobody answers, the run stops on "+b.Until.Format("Mon 2 Jan 15:04 MST")+".")
	}
	return t.message(event.MomentPaused, "is waiting: "+summary.Gist(strings.TrimSpace(b.Reason)), append(lines, t.soFar.Lines()...)...)
}

func (t *tracker) handedOver() Message {
	return t.message(string(event.Failed), "was interrupted by a controller shutdown; resume the run",
		"The machine that runs pxrun is shutting down, and a node may be out of service. To continue now: pxrun resume "+t.id+t.SharedFlags,
		"If pxrun serve starts again on that machine within an hour, the run resumes automatically.")
}

// chore is something that a run leaves for a person. topic is for the subject.
type chore struct{ topic, text string }

func (t *tracker) chores(b event.RunDone) []chore {
	var reboots, files []chore
	if summary.Succeeded(b.Status) || b.Status == event.Deferred { // after a failure, resuming sees to them
		hosts := slices.Sorted(maps.Keys(t.rebootDue))
		for _, host := range hosts {
			reboots = append(reboots, chore{"reboot " + humanize.Few(hosts, 3),
				fmt.Sprintf("%s still needs a reboot: %s. Drain and reboot it, or let the runbook do so.", host, summary.Gist(t.rebootDue[host]))})
		}
		reboots = append(reboots, t.patchedChores()...)
	}
	for f, hosts := range t.kept {
		files = append(files, chore{"review kept configuration files", fmt.Sprintf(
			"%s was kept on %s, although its package ships a new version of this file. Compare the two versions on that host: %s",
			f.Path, humanize.Few(hosts, maxItems), shellescape.QuoteCommand([]string{"diff", f.Path, f.New}))})
	}
	slices.SortFunc(files, func(a, b chore) int { return cmp.Compare(a.text, b.text) })
	versions := t.leftOut()
	if len(versions) == 0 {
		versions = t.diverged()
	}
	for _, f := range b.Summary.Findings {
		if f.Code == reasons.HeldBack {
			versions = append(versions, chore{"updates are kept back", f.Statement()})
		}
	}
	return slices.Concat(reboots, versions, files)
}

// diverged are the differences in package versions that arose during the run, as after an upgrade by hand.
func (t *tracker) diverged() []chore {
	differ := map[string]string{}
	for _, task := range slices.Sorted(maps.Keys(t.found)) {
		maps.Copy(differ, t.found[task])
	}
	for _, expected := range t.expected {
		maps.DeleteFunc(differ, func(name, _ string) bool { return expected[name] != "" })
	}
	if len(differ) == 0 || len(t.expected) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(differ))
	return []chore{{"package versions differ", fmt.Sprintf("the nodes now differ in %s (%s: %s). "+
		"Check /var/log/apt/history.log to see who installed these versions, then upgrade again.",
		humanize.Few(names, maxItems), names[0], summary.Gist(differ[names[0]]))}}
}

// leftOut are the packages that dropped out of one host's set, as after a hold by hand, while other hosts get them.
func (t *tracker) leftOut() (chores []chore) {
	has := func(key event.TaskHost, name string) bool {
		return slices.ContainsFunc(t.packages.Sets[key], func(v module.Version) bool { return v.Package == name })
	}
	keys := slices.Collect(maps.Keys(t.shown))
	for key, shown := range t.shown {
		names := slices.DeleteFunc(slices.Clone(shown), func(name string) bool {
			return has(key, name) || !slices.ContainsFunc(keys, func(k event.TaskHost) bool { return k.Task == key.Task && has(k, name) })
		})
		if len(names) > 0 {
			chores = append(chores, chore{"package versions differ", fmt.Sprintf(
				"%s did not get these updates, unlike the other hosts: %s. Check on that host: apt-mark showhold", key.Host, humanize.Few(names, maxItems))})
		}
	}
	slices.SortFunc(chores, func(a, b chore) int { return cmp.Compare(a.text, b.text) })
	return chores
}

func capped(lines []string) []string {
	if len(lines) <= maxItems {
		return lines
	}
	return append(lines[:maxItems:maxItems], fmt.Sprintf("… and %d more.", len(lines)-maxItems))
}
