package controller

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Error is an error with its class, which is one of the engine's exit codes. With a nil Cause the View has shown everything already.
type Error struct {
	Code  int
	Cause error
}

func (e *Error) Error() string {
	if e.Cause == nil {
		return fmt.Sprintf("exit %d", e.Code)
	}
	return e.Cause.Error()
}

// Unwrap gives the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Fail attaches an exit code to an error.
func Fail(code int, cause error) error { return &Error{code, cause} }

// Exit ends an operation with a code and says nothing more.
func Exit(code int) error {
	if code == engine.ExitDone {
		return nil
	}
	return &Error{Code: code}
}

// Invalid returns an error for invalid user input.
func Invalid(format string, args ...any) error {
	return Fail(engine.ExitInvalid, fmt.Errorf(format, args...))
}

// ProblemsError is a list of problems in files. The View has shown them.
type ProblemsError struct{ List diag.List }

func (e *ProblemsError) Error() string {
	return strings.TrimPrefix(e.List.Error(), "<nil>: ") // how HCL writes a problem that has no place
}

// ErrNoRunbook is a request without a runbook, for a site that has a cluster and no runbook of its own.
var ErrNoRunbook = errors.New("the files contain no runbook")

// AmbiguousError is a request without a runbook, for a site that has several.
type AmbiguousError struct{ Runbooks []string }

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("the files contain %d runbooks; specify one of them", len(e.Runbooks))
}

// ScriptError is why a script failed. Its run has reported that as a warning.
type ScriptError struct{ Cause error }

func (e *ScriptError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *ScriptError) Unwrap() error { return e.Cause }

// exitAfterReport returns only the exit code, because the run's report has already shown err. A failure to record the
// end of the run is returned with its message.
func exitAfterReport(code int, err error) error {
	if unrecorded, ok := errors.AsType[*engine.UnrecordedError](err); ok {
		return Fail(code, unrecorded)
	}
	return Exit(code)
}

// ExitCode classifies an error.
func ExitCode(err error) int {
	var (
		exit        *Error
		diagnostics *ProblemsError
		unreachable *transport.UnreachableError
	)
	switch {
	case err == nil:
		return engine.ExitDone
	case errors.As(err, &exit):
		return exit.Code
	case errors.As(err, &diagnostics):
		return engine.ExitInvalid
	case errors.Is(err, engine.ErrInterrupted):
		return engine.ExitInterrupted
	case errors.As(err, &unreachable):
		return engine.ExitUnreachable
	default:
		return engine.ExitCode(event.Summary{}, err)
	}
}

// WithJournalExitCode gives errors about runs their exit codes.
func WithJournalExitCode(err error) error {
	var missing *journal.NotFoundError
	var busy *journal.BusyError
	switch {
	case errors.As(err, &missing):
		return Fail(engine.ExitInvalid, err)
	case errors.As(err, &busy):
		return Fail(engine.ExitRefused, fmt.Errorf("%w\nSee: pxrun runs", err))
	default:
		return err
	}
}

// stateError explains a state folder that cannot be written before a run starts.
func stateError(err error) error {
	return fmt.Errorf(
		"cannot write to the state folder, so nothing was changed: %w\n"+
			"Fix: free up disk space, correct the folder's permissions, or choose another folder with --state-dir", err)
}
