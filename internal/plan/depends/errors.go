package depends

import "errors"

// A module wraps an error of its plan with these functions to tell the engine what the failure depends on. The text of
// the error stays the same.

// OnAll marks the error of unreachable hosts that a task needs even if --limit leaves them out.
func OnAll(err error) error { return onAllError{err} }

// IsOnAll reports whether an error was marked with OnAll.
func IsOnAll(err error) bool { return errors.As(err, new(onAllError)) }

type onAllError struct{ error }

func (e onAllError) Unwrap() error { return e.error }

// Later marks the error of a read that an earlier task of the plan may fix. The read is then postponed to the run.
func Later(err error) error { return laterError{err} }

// IsLater reports whether an error was marked with Later.
func IsLater(err error) bool { return errors.As(err, new(laterError)) }

type laterError struct{ error }

func (e laterError) Unwrap() error { return e.error }
