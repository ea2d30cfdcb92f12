package notify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/sourcegraph/conc"
)

// Message is one notification. Moment decides who gets it.
type Message struct {
	Event, Subject, Body string
	// ID is the same whichever controller makes the message. Only an Outbox needs it, Claim and Expires: see outbox.Item.
	ID, Claim string
	Expires   time.Time
	// Run or Schedule is what the message is about, and selects the page that it links to. Both may be "".
	Run, Schedule string
}

const (
	attempts   = 3
	firstPause = 250 * time.Millisecond // four times as long before each further attempt
)

var (
	errInvalidURL = errors.New("the URL cannot be used")
	errNoURL      = errors.New("cannot read the secret that contains the URL")
)

// Recipients are the targets that hear of a moment.
func Recipients(all []Target, moment string) []Target {
	return lists.Filter(all, func(t Target) bool { return wants(all, t, moment) })
}

// Approvers are the targets that receive a request for approval. ask has the names from an approval block, if any.
func Approvers(all []Target, ask []string) []Target {
	if len(ask) == 0 {
		return Recipients(all, event.MomentPaused)
	}
	return lists.Filter(all, func(t Target) bool { return slices.Contains(ask, t.Name) })
}

// wants reports whether t hears of a moment. Moments that must not go unnoticed go with failures unless a target asks for them.
func wants(all []Target, t Target, moment string) bool {
	important := []string{string(event.Deferred), event.MomentMissed, event.MomentAttention, event.MomentDrift, event.MomentPaused}
	if !routed(all, moment) && slices.Contains(important, moment) {
		moment = string(event.Failed)
	}
	return slices.Contains(t.On, moment)
}

func routed(all []Target, moment string) bool {
	return slices.ContainsFunc(all, func(t Target) bool { return slices.Contains(t.On, moment) })
}

// EventsFor are those that t hears of.
func EventsFor(all []Target, t Target) []string {
	return slices.DeleteFunc(event.Moments(), func(moment string) bool { return !wants(all, t, moment) })
}

// Deliver sends a message to all targets at once, so that one that hangs does not hold up the others.
func Deliver(ctx context.Context, send Sender, to []Target, m Message) error {
	failed := make([]error, len(to))
	var sending conc.WaitGroup
	for i, t := range to {
		sending.Go(func() {
			if err := t.Deliver(ctx, send, m); err != nil {
				failed[i] = fmt.Errorf("notify %q: the message (%s) was not sent: %w", t.Name, m.Event, err)
			}
		})
	}
	sending.Wait()
	return errors.Join(failed...)
}

// Deliver sends a message, and retries a quick failure. It keeps the pause that the service asks for, if there is time.
// A recipient that has the message does not get it again.
func (t Target) Deliver(ctx context.Context, send Sender, m Message) error {
	ctx, _ = withProgress(ctx, "")
	return t.attempt(ctx, send, m)
}

func (t Target) attempt(ctx context.Context, send Sender, m Message) error {
	if t.URL.Empty() {
		return t.missingURL()
	}
	progressOf(ctx).moment = m.Event
	within := sendWithin
	if t.UsesRelay() {
		within = relayWithin
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for attempt, pause := 1, firstPause; ; attempt, pause = attempt+1, 4*pause {
		err := send(ctx, t.URL, m.Subject, m.Body)
		if err == nil || attempt == attempts || refused(err) {
			return err
		}
		wait := max(pause, retryAfter(err))
		if end, _ := ctx.Deadline(); time.Until(end) <= wait {
			return err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return err
		}
	}
}

func (t Target) missingURL() error {
	if t.Unreadable == "" {
		return errNoURL
	}
	return fmt.Errorf("%w. %s", errNoURL, t.Unreadable)
}
