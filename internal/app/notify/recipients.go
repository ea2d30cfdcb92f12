package notify

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// refusal is a failure that an immediate second attempt would not change.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refused(err error) bool {
	_, ok := errors.AsType[refusal](err)
	return ok || errors.Is(err, errInvalidURL)
}

// errPartly says that a message has gone as far as it can: some recipients have it, and the others are refused.
var errPartly = errors.New("the other recipients received the message")

// progress is what the attempts at one message share. It travels in the context, since a Sender is given only texts.
type progress struct {
	id      string // lets a service recognize a repetition
	reached string // digests of the recipients that have the message
	moment  string // the message's Event
}

type progressKey struct{}

func withProgress(ctx context.Context, reached string) (context.Context, *progress) {
	p := &progress{id: rand.Text(), reached: reached}
	return context.WithValue(ctx, progressKey{}, p), p
}

func progressOf(ctx context.Context) *progress {
	if p, ok := ctx.Value(progressKey{}).(*progress); ok {
		return p
	}
	return &progress{id: rand.Text()}
}

// digest stands for a recipient, which is a part of a secret URL.
func digest(recipient string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(recipient))) }

// each sends to every recipient that does not have the message yet. One that fails does not stop the others.
func (c *call) each(recipients []string, send func(to string) error) error {
	var causes []string
	final := true
	for _, to := range recipients {
		if slices.Contains(strings.Fields(c.progress.reached), digest(to)) {
			continue
		}
		if err := send(to); err != nil {
			causes, final = append(causes, fmt.Sprintf("to %q: %v", to, err)), final && refused(err)
		} else {
			c.progress.reached = strings.TrimSpace(c.progress.reached + " " + digest(to))
		}
	}
	err := errors.New(strings.Join(causes, "; "))
	switch {
	case len(causes) == 0:
		return nil
	case !final:
		return err
	case c.progress.reached != "":
		return refusal{fmt.Errorf("%w; %w", err, errPartly)}
	}
	return refusal{err}
}

// entries are the members of a list in a URL, without the spaces and empty ones that people leave between commas.
func entries(list []string) (clean []string) {
	for _, entry := range list {
		if entry = strings.TrimSpace(entry); entry != "" {
			clean = append(clean, entry)
		}
	}
	return clean
}
