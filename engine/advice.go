package engine

import (
	"errors"
	"strings"
)

// advisedError is an error whose refusals went through Task.Advise. It has a text of its own, since wrapped errors are already formatted.
type advisedError struct {
	text  string
	cause error
}

func (e *advisedError) Error() string { return e.text }

// Unwrap gives the cause.
func (e *advisedError) Unwrap() error { return e.cause }

// advise rewrites the fixes and overrides of the refusals in an error, once.
func (n *node) advise(err error) error {
	all := refusals(err)
	if _, done := errors.AsType[*advisedError](err); done || n.task.Advise == nil || len(all) == 0 {
		return err
	}
	text := err.Error()
	var pairs []string
	for _, r := range all {
		before := r.Error()
		if r.Fix != "" {
			r.Fix = n.task.Advise(r.Fix)
		}
		r.Override = n.task.Advise(r.Override)
		if after := r.Error(); after != before {
			pairs = append(pairs, before, after)
		}
	}
	if pairs == nil {
		return err
	}
	return &advisedError{strings.NewReplacer(pairs...).Replace(text), err}
}
