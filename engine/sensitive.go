package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Secrets is the redactor of the run.
func (t *target) Secrets() *secret.Redactor { return t.e.cfg.Secrets }

// Sensitive implements module.Output.
func (t *target) Sensitive() bool { return t.n.task.Sensitive }

// conceal hides the text of an error of a sensitive task, which may quote output in any form. Refusals and connection
// failures stay: they say what must be fixed before the task can run.
func (n *node) conceal(err error) error {
	if err == nil || !n.task.Sensitive || len(refusals(err)) > 0 || len(awayOf(err)) > 0 {
		return err
	}
	return &concealedError{err}
}

type concealedError struct{ cause error }

func (e *concealedError) Unwrap() error { return e.cause }

func (e *concealedError) Error() string {
	const hidden = "the output is hidden because the task is sensitive. To see it, "
	if exit, ok := errors.AsType[*transport.ExitError](e.cause); ok {
		return fmt.Sprintf("exit %d; %srun the command on the host, or remove sensitive = true", exit.Exit, hidden)
	}
	if _, lost := errors.AsType[*transport.LostError](e.cause); lost {
		return "connection lost during a command, its outcome is not known"
	}
	what := "failed"
	switch {
	case errors.Is(e.cause, ErrInterrupted), errors.Is(e.cause, context.Canceled):
		return "interrupted"
	case errors.Is(e.cause, context.DeadlineExceeded):
		what = "timed out"
	}
	return what + "; " + hidden + "remove sensitive = true"
}

var errMaskedUndo = errors.New("the recorded command contained a secret, which was masked. The command cannot be run without the secret, so revert the change manually")

// hasMaskedSecret reports whether a secret in a command was masked when the command was written to the journal.
func hasMaskedSecret(c transport.Command) bool {
	return strings.Contains(c.Script+strings.Join(c.Argv, " ")+string(c.Stdin), secret.Masked)
}
