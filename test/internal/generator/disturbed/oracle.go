package disturbed

import (
	"fmt"
	"slices"
	"strings"
)

// Inspect is the shell script whose output ParseState reads.
const Inspect = `cat /srv/log; echo ---; cd /srv/work; for f in *; do echo $f $(cat $f); done`

// Action is a line of a host's log: a command, its argument, and the content that the command has found in its file.
type Action struct{ Name, Argument, Found string }

// State is the log and the files of a host.
type State struct {
	Log   []Action
	Files map[string]string
}

// ParseState reads the output of Inspect.
func ParseState(output string) State {
	state := State{Files: map[string]string{}}
	log, files, _ := strings.Cut(output, "---\n")
	for line := range strings.Lines(log) {
		words := append(strings.Fields(line), "", "")
		state.Log = append(state.Log, Action{words[0], words[1], words[2]})
	}
	for line := range strings.Lines(files) {
		name, content, _ := strings.Cut(strings.TrimSpace(line), " ")
		state.Files[name] = content
	}
	return state
}

// last is the newest action whose name has a prefix, or the zero value.
func (s State) last(prefix string) Action {
	for _, a := range slices.Backward(s.Log) {
		if strings.HasPrefix(a.Name, prefix) {
			return a
		}
	}
	return Action{}
}

// Resume is what was observed of one resume on one host.
type Resume struct {
	Host          string
	Before, After State
	// Announced describes the work of which pxrun has said that it runs again.
	Announced []string
	Succeeded bool
	// Continued and StartedOver are the person's answer to a question.
	Continued, StartedOver bool
}

// Fault is a broken promise.
type Fault struct{ Promise, Detail string }

// The promises that Judge checks.
const (
	unannounced = "repeated unannounced"
	needless    = "repeated without a cause"
	staleAnswer = "acted on a wrong answer"
	unprepared  = "retried without its preparation"
	notInEffect = "exit 0 without the work"
)

// MayAsk reports whether there is any reason for a question.
func (p Program) MayAsk() bool {
	interfered := slices.Contains([]Disturbance{ChangeValue, RevertWork, ReplaceGuest, EditFinished}, p.Disturbance)
	// Any command before a block that cleaned up may have prepared the block.
	return interfered || p.cleansUp() || (p.Disturbance == EditFailed && p.failingHost != Hosts[0])
}

// MayStop reports whether the disturbance can make it impossible to finish the run.
func (p Program) MayStop() bool {
	return p.Disturbance == ReplaceGuest || p.Disturbance == RunNewer || p.target.is(asserted)
}

func (p Program) cleansUp() bool { return p.failure.is(enclosed, prepared, loose, undone) }

// Judge lists the promises that a resume has broken on a host.
func (p Program) Judge(r Resume) []Fault {
	var faults []Fault
	for i := len(r.Before.Log); i < len(r.After.Log); i++ {
		a := r.After.Log[i]
		for _, promise := range []string{p.judgeRepetition(r, a, r.After.Log[:i]), p.judgeAction(r, a)} {
			if promise != "" {
				faults = append(faults, Fault{promise, fmt.Sprint(r.Host, " ", a)})
			}
		}
	}
	if !r.Succeeded {
		return faults
	}
	for _, u := range append(slices.Clone(p.units), p.failure) {
		if !p.isInEffect(r, u) {
			faults = append(faults, Fault{notInEffect, fmt.Sprint(r.Host, " ", u.name, " ", u.kind)})
		}
	}
	for _, name := range []string{"midway", "ending"} {
		if r.After.last(name).Name == "" {
			faults = append(faults, Fault{notInEffect, r.Host + " " + name})
		}
	}
	return faults
}

func (p Program) unitOf(a Action) unit {
	for _, u := range append(slices.Clone(p.units), p.failure) {
		if strings.HasPrefix(a.Name, u.name) {
			return u
		}
	}
	return unit{}
}

func (p Program) judgeRepetition(r Resume, a Action, earlier []Action) string {
	same := func(other Action) bool { return other.Name == a.Name && other.Argument == a.Argument }
	switch {
	case !slices.ContainsFunc(earlier, same):
		return ""
	case slices.ContainsFunc(earlier[len(r.Before.Log):], same):
		return needless
	case p.failure.is(undone) && a.Name == p.failure.name+"start" && r.Host == p.failingHost:
		return "" // the earlier line is from the undo
	case !p.mayRepeat(r, a):
		return needless
	case !p.isAnnounced(r, a):
		return unannounced
	}
	return ""
}

// mayRepeat reports whether anything has happened that can justify repeating an action.
func (p Program) mayRepeat(r Resume, a Action) bool {
	switch {
	case r.StartedOver:
		return true
	case p.cleansUp() && p.unitOf(a) == p.failure && r.Host == p.failingHost:
		return true
	case p.Disturbance == RevertWork && r.Host != p.disturbedHost:
		return false
	case p.Disturbance == RevertWork, p.Disturbance == EditFinished, p.Disturbance == EditFailed:
		ops := flatten(p.operations(Form{}))
		position := func(prefix string) int {
			return slices.IndexFunc(ops, func(op operation) bool { return strings.HasPrefix(op.name, prefix) })
		}
		return position(a.Name) >= position(p.target.name)
	}
	return false
}

// isAnnounced accepts the name of the command, or that of a step or block around the command.
func (p Program) isAnnounced(r Resume, a Action) bool {
	announced := strings.Join(r.Announced, "\n")
	return slices.ContainsFunc(flatten(p.operations(Form{})), func(op operation) bool {
		covers := slices.ContainsFunc(flatten([]operation{op}), func(inner operation) bool { return inner.name == a.Name })
		return covers && op.name != "" && strings.Contains(announced, op.name)
	})
}

// judgeAction compares what a command was told with what the command has found on the host.
func (p Program) judgeAction(r Resume, a Action) string {
	u := p.unitOf(a)
	switch {
	case u.is(argument, branch, asserted) && a.Argument != a.Found:
		return staleAnswer
	case u.is(overwritten) && a.Name == u.name+"use" && a.Argument != "old":
		return staleAnswer
	case p.cleansUp() && a.Name == u.name+"work" && a.Found != "down":
		accepted := r.Continued && u.is(prepared, loose)
		if !accepted {
			return unprepared
		}
	}
	return ""
}

func (p Program) isInEffect(r Resume, u unit) bool {
	version, file := p.version(u, Form{Edited: true}), r.After.Files[u.name]
	// The choice to continue leaves the disturbed work as it is.
	waived := r.Continued && u == p.target
	isCurrent := func(value string) bool { return value == version || (waived && value != "") }
	switch u.kind {
	case action:
		return isCurrent(r.After.last(u.name).Argument)
	case config:
		return isCurrent(file) && isCurrent(r.After.last(u.name).Found)
	case guarded:
		return file == version || (waived && r.After.last(u.name).Name != "")
	case argument, branch, asserted, overwritten:
		return r.After.last(u.name+"use").Name != ""
	default:
		return file == "up" && isCurrent(r.After.last(u.name+"work").Argument)
	}
}
