package engine

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// A module's errors carry advice: a refusal has a fix and an override, and other errors may have a "next:" line. The module
// words that advice for a user who writes the task. The user of a built-in runbook cannot edit the task, and needs advice
// about the runbook's own settings: "set this attribute of the task" becomes "pass this --arg to the runbook".
//
// A fix removes a problem, and an override continues despite it. The tasks of built-in runbooks translate them with
// AdviseFix and AdviseOverride, which get a whole refusal, with its advice in structured form (permit.Permission).
//
// A blocked plan or a failed run ends with a remedy: the ways to continue, which remedy.Merge builds from all refusals and
// errors.

// advisedError is an error whose advice was rewritten. It stores the new message, because the messages
// of wrapped errors are already formatted and still contain the old advice.
type advisedError struct {
	text  string
	cause error
}

func (e *advisedError) Error() string { return e.text }

// Unwrap gives the cause.
func (e *advisedError) Unwrap() error { return e.cause }

// rewriteAdvice adapts a module's advice to the runbook that uses the module. It passes the error's "next:" line, and
// the fix and override of each refusal, through the task's Advise functions. An error is rewritten only once.
func (n *node) rewriteAdvice(err error) error {
	all := refusals(err)
	n.addWebChoices(all)
	if _, done := errors.AsType[*advisedError](err); done || err == nil {
		return err
	}
	text := err.Error()
	// The refusals are part of the message, so their old texts are replaced with the new ones there too.
	var oldAndNew []string
	for _, r := range all {
		before := r.Error()
		n.rewriteRefusal(r)
		if after := r.Error(); after != before {
			oldAndNew = append(oldAndNew, before, after)
		}
	}
	if n.rewritesAdvice() {
		oldAndNew = append(oldAndNew, n.rewriteNextSteps(err)...)
	}
	if oldAndNew == nil {
		return err
	}
	return &advisedError{strings.NewReplacer(oldAndNew...).Replace(text), err}
}

// addWebChoices gives each refusal the options that a web page offers for it. It needs the advice as the module has worded it.
func (n *node) addWebChoices(all module.Refusals) {
	for _, r := range all {
		if r.Choices == nil && n.task.Choices != nil {
			r.Choices = n.task.Choices(r)
		}
	}
}

func (n *node) rewritesAdvice() bool { return n.task.AdviseFix != nil }

// rewriteRefusal changes the fix and the override in place.
func (n *node) rewriteRefusal(r *module.Refusal) {
	if n.task.AdviseFix != nil {
		r.Fix = n.task.AdviseFix(r)
	}
	if n.keepRestrictions != nil {
		if fix := n.keepRestrictions(r.Fix); fix != r.Fix { // hosts may share a refusal
			r.Fix = fix
		}
	}
	if n.task.AdviseOverride != nil {
		r.Override = n.task.AdviseOverride(r)
	}
}

// rewriteText returns the runbook's wording of advice that is not part of a refusal.
func (n *node) rewriteText(advice permit.Permission) string {
	// AdviseFix takes only refusals, so wrap the advice in one.
	return n.task.AdviseFix(module.WithFix(&module.Refusal{}, advice))
}

// rewriteNextSteps returns the old and the new text of each next step in an error, as strings.NewReplacer takes them.
func (n *node) rewriteNextSteps(err error) (oldAndNew []string) {
	for _, step := range permit.NextSteps(err) {
		if after := n.rewriteText(step); after != step.String() {
			oldAndNew = append(oldAndNew, step.String(), after)
		}
	}
	return oldAndNew
}

// rewriteTableAdvice rewrites the columns "fix" and "override" of the tables that a module shows in a plan, so that they give
// the same advice as its refusals.
func (n *node) rewriteTableAdvice(s *module.Showing) {
	if s == nil || !n.rewritesAdvice() {
		return
	}
	// A cell has only text. The table's data may have the structured advice from which that text was made.
	values := map[string]permit.Permission{}
	if data, ok := s.Data.(permit.Tabulated); ok {
		for _, advice := range data.AdviceInTables() {
			values[advice.String()] = advice
		}
	}
	for _, table := range s.Tables {
		for i, column := range table.Columns {
			if column.Name != "fix" && column.Name != "override" {
				continue
			}
			for _, row := range table.Rows {
				row[i] = n.rewriteText(cmp.Or(values[row[i]], permit.Text(row[i])))
			}
		}
	}
}

// addRemedy adds the accepted problems to a plan, and the remedy: the ways to continue if the plan is blocked.
func (e *Engine) addRemedy(p *Plan) {
	refused, failures := p.obstacles()
	p.Accepted = e.accepted.list()
	in := e.invocation()
	in.Resume += e.cfg.Place.Flags(false)
	p.Remedy = remedy.Merge(refused, failures, in)
}

// obstacles are the refusals and errors that block a plan, without those that follow from another.
func (p *Plan) obstacles() (refused module.Refusals, failures []remedy.Obstacle) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			switch {
			case !h.hasError(), t.Continue, h.Follows != "": // There is no error, the run continues past it, or an earlier task has caused it.
			case len(h.Refused) > 0:
				refused = append(refused, h.Refused...)
			case len(h.Away) > 0: // The task could not reach these other hosts.
				for _, away := range h.Away {
					failures = append(failures, failureOn(away.Host, away.Error))
				}
			default:
				failures = append(failures, failureOn(h.Host, h.Error))
			}
		}
	}
	for _, b := range p.Blocks {
		switch {
		case b.Error == "", b.leftOut: // There is no error, or the run continues without the block.
		case len(b.Refused) > 0:
			refused = append(refused, b.Refused...)
		default:
			failures = append(failures, failureOn("", b.Error))
		}
	}
	return refused, failures
}

// remedyOfRun returns the advice on how to continue after a failure: the remedy of the blocked plan, or else how to
// resume. It returns nil for a rollback, a recovery and an urgent shutdown, which give their own advice.
func (e *Engine) remedyOfRun(s event.Summary, status event.Status, err error) *remedy.Remedy {
	if !isFailure(status) || s.Rollback.Outcome() != "" || s.Recovery != nil {
		return nil
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok && blocked.remedy != nil {
		return blocked.remedy
	}
	if e.cfg.Urgent {
		return nil
	}
	var failures []remedy.Obstacle
	for _, step := range s.Steps {
		for _, h := range step.Hosts {
			if h.Error != "" && (h.Status == event.Failed || h.Status == event.Unreachable) {
				failures = append(failures, failureOn(h.Host, h.Error))
			}
		}
	}
	in := e.invocation()
	in.Resume += e.cfg.Place.Flags(true)
	in.Again = "" // Advise a resume, not a repetition of the command.
	return remedy.Merge(slices.Concat(s.Refused, refusals(err)), failures, in)
}

// failureOn keeps the first line of an error. The report has shown all of it.
func failureOn(host, text string) remedy.Obstacle {
	first, _, _ := strings.Cut(strings.TrimPrefix(text, host+": "), "\n")
	return remedy.Obstacle{Host: host, Saw: first}
}
