package event

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Buffered puts a queue and a goroutine before a sink for people, so that a slow terminal does not slow the run. When
// size events have waited for a second, further output lines and remote commands are counted and dropped; every other event is queued,
// which takes no more memory than the journal takes space.
// Close returns when all is told.
func Buffered(to Sink, size int) Flusher {
	b := &buffered{to: to, size: max(size, 1), done: make(chan struct{})}
	b.some = sync.NewCond(&b.mu)
	go b.drain()
	return b
}

// Flusher is a sink with a queue. Flush returns when the events handled so far have been passed on.
type Flusher interface {
	Sink
	Flush()
}

type buffered struct {
	to   Sink
	size int
	done chan struct{}

	mu             sync.Mutex
	some           *sync.Cond // something changed: the queue, or closed
	queue          []Event
	waiting        int            // events in the queue; a block of output counts as its lines
	dropped        map[string]int // output lines by host, since the last one told
	queued, passed int            // events, since the start
	stalled        bool           // the reader has not taken the full queue in time
	closed         bool
	err            error
}

func (b *buffered) Handle(_ context.Context, e Event) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.awaitSpace()
	if b.waiting >= b.size && !b.closed {
		switch e.Body.(type) {
		case Output:
			if b.dropped == nil {
				b.dropped = map[string]int{}
			}
			b.dropped[e.Host] += e.sequenceCount()
			return b.err
		case CommandRan, Waiting, Waited:
			return b.err
		}
	}
	if b.closed {
		return errors.New("sink is closed")
	}
	for host, n := range b.dropped { // in their place, never after the end of the run
		b.queue = append(b.queue, Event{Time: e.Time, Seq: b.queue[len(b.queue)-1].lastSeq(), Run: e.Run, Host: host, Body: Dropped{Lines: n}})
	}
	b.queue = append(b.queue, e)
	b.waiting += e.sequenceCount()
	b.queued += len(b.dropped) + 1
	b.dropped = nil
	b.some.Broadcast()
	return b.err
}

// awaitSpace gives the reader one second for each full queue, so that a burst of output costs a healthy one no lines. mu is held.
func (b *buffered) awaitSpace() {
	if b.waiting < b.size || b.stalled {
		return
	}
	late := false
	timer := time.AfterFunc(time.Second, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		late = true
		b.some.Broadcast()
	})
	defer timer.Stop()
	for b.waiting >= b.size && !late {
		b.some.Wait()
	}
	b.stalled = b.waiting >= b.size
}

func (b *buffered) Flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for upTo := b.queued; b.passed < upTo; {
		b.some.Wait()
	}
}

func (b *buffered) drain() {
	defer close(b.done)
	var spare []Event
	for {
		events, dropped, more := b.take(spare)
		for _, e := range events {
			b.tell(e)
		}
		for host, n := range dropped {
			b.tell(Event{Time: events[len(events)-1].Time, Seq: events[len(events)-1].lastSeq(), Run: events[0].Run, Host: host, Body: Dropped{Lines: n}})
		}
		b.mu.Lock()
		b.passed += len(events)
		b.some.Broadcast()
		b.mu.Unlock()
		if !more {
			return
		}
		clear(events)
		spare = events[:0]
	}
}

// take exchanges the queue for an empty one.
func (b *buffered) take(empty []Event) ([]Event, map[string]int, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queue) == 0 && !b.closed {
		b.some.Wait()
	}
	events, dropped := b.queue, b.dropped
	b.queue, b.dropped, b.waiting, b.stalled = empty, nil, 0, false
	b.some.Broadcast()
	return events, dropped, !b.closed
}

func (b *buffered) tell(e Event) {
	if err := b.to.Handle(context.Background(), e); err != nil {
		b.mu.Lock()
		if b.err == nil {
			b.err = err
		}
		b.mu.Unlock()
	}
}

func (b *buffered) Close() error {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return nil
	}
	b.closed = true
	b.some.Broadcast()
	b.mu.Unlock()
	<-b.done
	return errors.Join(b.err, b.to.Close())
}
