package permit

import "errors"

// nextStepError is a failure with advice that names attributes of the task, such as "raise shutdown_timeout".
type nextStepError struct {
	cause error
	next  Permission
}

func (e *nextStepError) Error() string { return e.cause.Error() + "\n  next: " + e.next.text }

// Unwrap returns the cause.
func (e *nextStepError) Unwrap() error { return e.cause }

// WithNextStep adds a line to an error that tells the user how to continue.
func WithNextStep(cause error, next Permission) error { return &nextStepError{cause, next} }

// NextSteps returns the advice that WithNextStep has added to an error, or to any error that it wraps or joins.
// The engine rewrites it for a built-in runbook, whose user sets flags instead of attributes.
func NextSteps(err error) (all []Permission) {
	for ; err != nil; err = errors.Unwrap(err) {
		switch e := err.(type) { //nolint:errorlint // errors.As would stop at the first match
		case *nextStepError:
			all = append(all, e.next)
		case interface{ Unwrap() []error }:
			for _, joined := range e.Unwrap() {
				all = append(all, NextSteps(joined)...)
			}
		}
	}
	return all
}
