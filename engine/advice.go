package engine

import (
	"errors"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// advisedError is an error whose advice was rewritten by Task.Advise. It stores the new message, because the messages
// of wrapped errors are already formatted and still contain the old advice.
type advisedError struct {
	text  string
	cause error
}

func (e *advisedError) Error() string { return e.text }

// Unwrap gives the cause.
func (e *advisedError) Unwrap() error { return e.cause }

// nextStepLine matches the line of an error message that tells the user how to continue.
var nextStepLine = lazy.Compile(`(?m)^ +next: .*`)

// rewriteAdvice adapts a module's advice to the runbook that uses the module. It passes the error's "next:" line, and
// the fix and override of each refusal, through the task's Advise functions. An error is rewritten only once.
func (n *node) rewriteAdvice(err error) error {
	all := refusals(err)
	for _, r := range all {
		if r.Choices == nil && n.task.Choices != nil {
			r.Choices = new(n.task.Choices(r))
		}
	}
	if _, done := errors.AsType[*advisedError](err); done || n.task.Advise == nil || err == nil {
		return err
	}
	text := err.Error()
	var pairs []string
	for _, r := range all {
		before := r.Error()
		if n.task.AdviseFix != nil {
			r.Fix = n.task.AdviseFix(r)
		} else if r.Fix != "" {
			r.Fix = n.task.Advise(r.Fix)
		}
		if n.task.AdviseOverride != nil {
			r.Override = n.task.AdviseOverride(r)
		} else {
			r.Override = n.task.Advise(r.Override)
		}
		if after := r.Error(); after != before {
			pairs = append(pairs, before, after)
		}
	}
	for _, line := range nextStepLine.FindAllString(text, -1) {
		if after := n.task.Advise(line); after != line {
			pairs = append(pairs, line, after)
		}
	}
	if pairs == nil {
		return err
	}
	return &advisedError{strings.NewReplacer(pairs...).Replace(text), err}
}

// rewriteTableAdvice rewrites the columns "fix" and "override" in place, so that a table gives the same advice as its refusals.
func (n *node) rewriteTableAdvice(s *module.Showing) {
	if s == nil || n.task.Advise == nil {
		return
	}
	for _, table := range s.Tables {
		for i, column := range table.Columns {
			if column.Name != "fix" && column.Name != "override" {
				continue
			}
			for _, row := range table.Rows {
				row[i] = n.task.Advise(row[i])
			}
		}
	}
}
