// Package notify tells people about runs: over the services that shoutrrr knows, at the moments that a site asks for. It is a sink of
// events; what it sends was redacted before.
package notify

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nicholas-fedor/shoutrrr"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/secret"
	"github.com/sourcegraph/conc"
)

// Target is where to tell, and of what.
type Target struct {
	Name string
	URL  secret.String
	On   []string
}

// Sender sends one message. Send is shoutrrr's.
type Sender func(ctx context.Context, url secret.String, title, body string) error

const (
	// sendWithin bounds one message, closeWithin what is still to be sent when the run is over.
	sendWithin  = 15 * time.Second
	closeWithin = 30 * time.Second
	backlog     = 64
)

// Send sends a message with shoutrrr. The URL is not in the error: it mostly holds a token.
func Send(ctx context.Context, url secret.String, title, body string) error {
	router, err := shoutrrr.CreateSender(url.Reveal())
	if err != nil {
		return errInvalidURL
	}
	router.Timeout = sendWithin
	if at := url.Reveal(); strings.HasPrefix(at, "generic") && !strings.Contains(strings.ToLower(at), "template=") {
		body = title + "\n" + body // a webhook without a template gets the text alone
	}
	done := make(chan error, 1)
	var sending conc.WaitGroup
	sending.Go(func() { done <- errors.Join(router.Send(body, &types.Params{"title": title})...) })
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	sending.Wait() // it ends by the router's own limit
	if err == nil {
		return nil
	}
	return errors.New(address.ReplaceAllString(strings.ReplaceAll(err.Error(), url.Reveal(), "(url)"), "(url)"))
}

// address is the address that a service makes of its URL: it holds the same token, in its path or behind it.
var address = regexp.MustCompile(`https?://[^\s"]+`)

// Options are what a Sink is made of.
type Options struct {
	Targets []Target
	Send    Sender
	Run     Run
	// Superseded is asked before a failure is sent: whoever has taken the run over reports its end. May be nil.
	Superseded func(ctx context.Context) bool
	// Trouble is told of messages that could not be sent.
	Trouble func(text string)
}

// Sink tells the targets. It is an event.Sink.
type Sink struct {
	o       Options
	cancel  context.CancelFunc
	queues  []chan Message // one for each target, so that one that hangs does not hold up the others
	sending conc.WaitGroup
	run     *tracker
	failure []Message // held until Close, since Superseded may take its time
}

// New makes a sink. Close must be called.
func New(o Options) *Sink {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sink{o: o, cancel: cancel, run: newTracker(o.Run)}
	for _, t := range o.Targets {
		queue := make(chan Message, backlog)
		s.queues = append(s.queues, queue)
		s.sending.Go(func() {
			for m := range queue {
				if err := Deliver(ctx, o.Send, []Target{t}, m); err != nil {
					o.Trouble(err.Error())
				}
			}
		})
	}
	return s
}

// Handle takes an event. It never waits: who is slow to be told does not slow the run.
func (s *Sink) Handle(_ context.Context, e event.Event) error {
	alternatives := s.run.messages(e, s.o.Targets)
	if done, ok := e.Body.(event.RunDone); ok && Failure(done.Status) && s.o.Superseded != nil {
		s.failure = alternatives
		return nil
	}
	s.enqueue(alternatives)
	return nil
}

func (s *Sink) enqueue(alternatives []Message) {
	for i, t := range s.o.Targets {
		first := slices.IndexFunc(alternatives, func(m Message) bool { return wants(s.o.Targets, t, m.Moment) })
		if first < 0 {
			continue
		}
		select {
		case s.queues[i] <- alternatives[first]:
		default:
			s.o.Trouble(fmt.Sprintf("notify %q: too many messages wait; one was left out: %s", t.Name, alternatives[first].Subject))
		}
	}
}

// Close sends what waits, for a while.
func (s *Sink) Close() error {
	asking, cancel := context.WithTimeout(context.Background(), sendWithin)
	defer cancel()
	if s.failure != nil && !s.o.Superseded(asking) {
		s.enqueue(s.failure)
	}
	for _, queue := range s.queues {
		close(queue)
	}
	timer := time.AfterFunc(closeWithin, s.cancel)
	defer timer.Stop()
	s.sending.Wait()
	s.cancel()
	return nil
}
