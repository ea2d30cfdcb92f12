package notify

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/sourcegraph/conc"
)

const (
	// closeWithin bounds sending when the run is over.
	closeWithin = 45 * time.Second
	// retryEvery is how often a run looks for messages that are due again.
	retryEvery = 20 * time.Second
	flushPoll  = 50 * time.Millisecond
)

// Options are what a Sink is made of.
type Options struct {
	Outbox *Outbox
	Run    Run
	// Superseded is asked before a failure is sent: whoever has taken the run over reports its end. May be nil.
	Superseded func(ctx context.Context) bool
}

// Sink sends the messages of a run, and those that earlier runs have left in the outbox. It is an event.Sink.
type Sink struct {
	o       Options
	run     *tracker
	flush   func()
	cancel  context.CancelFunc
	closed  chan struct{}
	sending conc.WaitGroup
	// share says that other controllers may go on with the run, and must know what was sent.
	share atomic.Bool
	// flushing counts the flushes in the background.
	flushing atomic.Int32
	// end is held until Close, when the nodes know that the run is over: nobody continues a run whose end was reported.
	end    []Message
	failed bool
	// mu guards the events that run has seen, and outageDue. It is never held while sending.
	mu        sync.Mutex
	outageDue bool
}

// New makes a sink. Close must be called.
func New(o Options) *Sink {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sink{o: o, run: newTracker(o.Run), cancel: cancel, closed: make(chan struct{})}
	s.flush = func() {
		s.flushing.Add(1)
		defer s.flushing.Add(-1)
		o.Outbox.flush(ctx, s.share.Load())
	}
	s.share.Store(s.run.shared())
	s.withdraw()
	s.sending.Go(func() {
		tick := time.NewTicker(retryEvery)
		defer tick.Stop()
		for first := len(o.Run.Past) > 0; ; first = false {
			if first || o.Outbox.Due() {
				s.flush()
			}
			select {
			case <-tick.C:
			case <-s.closed:
				return
			}
		}
	})
	return s
}

// Handle takes an event. It does not wait for the network: a slow service does not slow the run.
func (s *Sink) Handle(_ context.Context, e event.Event) error {
	s.mu.Lock()
	alternatives := s.run.messages(e, s.o.Outbox.Targets)
	switch e.Body.(type) {
	case module.Downtime, module.Census, event.UndoDone:
		s.watchOutages()
	}
	s.mu.Unlock()
	s.share.Store(s.run.shared())
	if done, ok := e.Body.(event.RunDone); ok {
		s.end, s.failed = alternatives, Failure(done.Status)
		return nil
	}
	if a, ok := e.Body.(module.Alert); ok && !a.MayPass {
		s.sending.Go(func() { s.postUnlessEnded(a, alternatives) })
		return nil
	}
	s.post(alternatives)
	return nil
}

// Send stores a message for some targets and tries to deliver it. It waits for that, so that a script with many messages
// does not overflow the outbox. What fails is reported as trouble, and stays there.
func (s *Sink) Send(ctx context.Context, m Message, to []Target) {
	s.o.Outbox.Post(s.o.Outbox.Items(m, to)...)
	for s.flushing.Load() > 0 && ctx.Err() == nil { // another flush holds the blocks that it sends to
		<-time.After(flushPoll)
	}
	s.o.Outbox.flush(ctx, s.share.Load())
}

// post stores a message, withdraws the questions that were answered, and starts sending.
func (s *Sink) post(alternatives []Message) {
	withdrawn := s.withdraw()
	items := s.o.Outbox.route(alternatives)
	if len(items) > 0 {
		s.o.Outbox.Post(items...)
	}
	if len(items) > 0 || withdrawn {
		s.sending.Go(s.flush)
	}
}

func (s *Sink) withdraw() bool {
	answered := s.run.answered
	s.run.answered = nil
	for _, id := range answered {
		s.o.Outbox.withdraw(id)
	}
	return len(answered) > 0
}

// Close sends what waits, for a while. The rest stays in the outbox.
func (s *Sink) Close() error {
	asking, cancel := context.WithTimeout(context.Background(), sendWithin)
	defer cancel()
	if s.failed && s.o.Superseded != nil && s.o.Superseded(asking) {
		s.end = nil
	}
	close(s.closed)
	s.post(s.end)
	timer := time.AfterFunc(closeWithin, s.cancel)
	defer timer.Stop()
	s.sending.Wait()
	s.cancel()
	return nil
}

// Replay gives the messages of a run that is over and whose controller may have died before it sent them. r.Past are all
// its events. Questions and alerts are left out. Add the items to the shared box, which drops those that were delivered.
func (o *Outbox) Replay(r Run) []outbox.Item {
	last := 0
	for i, e := range r.Past {
		if _, begins := e.Body.(event.RunStarted); begins {
			last = i
		}
	}
	events := r.Past[last:]
	r.Past = r.Past[:last]
	t := newTracker(r)
	var items []outbox.Item
	for _, e := range events {
		alternatives := t.messages(e, o.Targets)
		switch e.Body.(type) {
		case event.Paused, module.Alert:
		case event.RunDone:
			items = append(items, o.route(alternatives)...)
		default:
			if t.scheduled() { // the start of a person's run is not noted where others see it
				items = append(items, o.route(alternatives)...)
			}
		}
	}
	return items
}
