package fleet

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The classes of errors, for errors.Is. The text of every error is redacted and meant for people.
var (
	ErrNotFound = errors.New("not found")
	ErrInvalid  = errors.New("invalid request")
	// ErrConflict is an act that the present state does not allow.
	ErrConflict    = errors.New("refused")
	ErrBusy        = errors.New("too many operations are in progress")
	ErrUnreachable = errors.New("the cluster is unreachable")
	// ErrDoubt is the ErrConflict of a resume that needs an answer to RunDetail.ResumeQuestion.
	ErrDoubt = fmt.Errorf("%w: a choice is needed", ErrConflict)
)

var errClosed error = &classError{ErrBusy, "the server is shutting down"}

type classError struct {
	class error // may be nil
	text  string
}

func (e *classError) Error() string { return e.text }
func (e *classError) Unwrap() error { return e.class }

func fail(class error, format string, args ...any) error {
	return &classError{class, fmt.Sprintf(format, args...)}
}

// public classifies and redacts an error of another package.
func (f *Fleet) public(err error) error {
	if err == nil {
		return nil
	}
	if missing, ok := errors.AsType[*journal.NotFoundError](err); ok {
		return fail(ErrNotFound, "there is no run %q", missing.Prefix)
	}
	class := classOf(controller.ExitCode(err))
	if own, ok := errors.AsType[*classError](err); ok {
		class = own.class
	}
	return &classError{class, f.explain(err)}
}

func classOf(exit int) error {
	switch exit {
	case engine.ExitInvalid:
		return ErrInvalid
	case engine.ExitRefused:
		return ErrConflict
	case engine.ExitUnreachable:
		return ErrUnreachable
	}
	return nil
}

// explain is the redacted text of an error; "" for nil.
func (f *Fleet) explain(err error) string {
	if err == nil {
		return ""
	}
	return strings.TrimPrefix(f.redact(transport.Explain(err)), "<nil>: ") // a diagnostic without a place
}
