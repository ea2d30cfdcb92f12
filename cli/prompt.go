package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// How long questions stay open. The first is for those whose context has no deadline.
const (
	answerWithin = 24 * time.Hour
	secretWithin = 10 * time.Minute
)

// errNobody is the answer to a question when no person is there.
var errNobody = errors.New("cannot ask for input: standard input is not a terminal")

// confirm asks a yes/no question. Anything but yes is no.
func (a *app) confirm(ctx context.Context, question string) (bool, error) {
	return isYes(a.ask(ctx, question+" [y/N]"))
}

func isYes(answer string, err error) (bool, error) {
	return err == nil && (answer == "y" || answer == "yes"), err
}

// ask asks a question and returns the answer in small letters.
func (a *app) ask(ctx context.Context, question string) (string, error) {
	return a.askAfter(ctx, func() error { return nil }, question)
}

// askAfter is ask with a step that precedes the question, once the terminal is free for it.
func (a *app) askAfter(ctx context.Context, prepare func() error, question string) (answer string, err error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, answerWithin, errors.New("no answer within a day"))
		defer cancel()
	}
	err = a.converse(ctx, func(screen io.Writer) error {
		if err := prepare(); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(screen, "%s ", question); err != nil {
			return err
		}
		line, err := a.readLine(ctx)
		if answer = strings.ToLower(strings.TrimSpace(line)); err != nil {
			_, _ = fmt.Fprintln(screen)
		}
		return err
	})
	return answer, err
}

// readLine reads a line from the terminal, or gives up when ctx ends. A read that has begun cannot be interrupted: its line
// goes to whoever asks next.
func (a *app) readLine(ctx context.Context) (string, error) {
	if a.typed == nil {
		if err := awaitLine(ctx, a.In); err != nil {
			return "", err
		}
		typed := make(chan typedLine, 1)
		a.typed = typed
		go func() {
			line, err := bufio.NewReader(a.In).ReadString('\n')
			if errors.Is(err, io.EOF) && line != "" {
				err = nil
			}
			typed <- typedLine{line, err}
		}()
	}
	select {
	case got := <-a.typed:
		a.typed = nil
		return got.line, got.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// typedLine is a line from the terminal.
type typedLine struct {
	line string
	err  error
}

// askSecret asks for something that must not be shown. After an interrupt at one such question, no other is asked.
func (a *app) askSecret(ctx context.Context, question string) (line string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, secretWithin, errors.New("no answer within 10 minutes"))
	defer cancel()
	err = a.converse(ctx, func(screen io.Writer) (err error) {
		if a.console.interrupted.Load() {
			return errInterrupted
		}
		ctx, stop := ctx, func() {}
		if _, system := a.In.(*os.File); system { // a signal that ended the process would leave the echo off
			ctx, stop = interruptible(ctx, Streams{Signals: a.Signals})
		}
		defer stop()
		line, err = a.ReadSecret(func() error {
			if _, err := fmt.Fprintf(screen, "%s ", report.Clean(strings.TrimSpace(question))); err != nil {
				return err
			}
			return awaitLine(ctx, a.In)
		})
		_, _ = fmt.Fprintln(screen)
		a.console.interrupted.Store(errors.Is(err, errInterrupted))
		return err
	})
	if err == nil {
		a.secrets.Add(secret.New(line))
	}
	return line, err
}
