package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
)

// slotPlan decides which changes of a group may be made beside each other.
type slotPlan struct {
	slots   []map[string]int // of each change, with how many may hold each
	held    map[string]int   // how many hold it now
	entered []bool
	// open has the group of each change that has not ended.
	open []string
}

func newSlotPlan(changes []module.Change) *slotPlan {
	w := &slotPlan{held: map[string]int{}, entered: make([]bool, len(changes))}
	for _, c := range changes {
		slots := c.Slots
		if len(slots) == 0 {
			slots = map[string]int{c.Host: 1}
		}
		w.slots = append(w.slots, slots)
		w.open = append(w.open, c.Group)
	}
	return w
}

// enter takes the slots of the first change that waits and fits, and returns its index; -1 if there is none.
// A group waits for the groups before it.
func (w *slotPlan) enter() int {
	current := cmp.Or(w.open...)
	for i := range w.slots {
		if w.entered[i] || w.open[i] != "" && w.open[i] != current || !fits(w.slots[i], w.held) {
			continue
		}
		w.entered[i] = true
		for name := range w.slots[i] {
			w.held[name]++
		}
		return i
	}
	return -1
}

func fits(slots, held map[string]int) bool {
	for name, most := range slots {
		if held[name] >= max(most, 1) {
			return false
		}
	}
	return true
}

// leave gives the slots of a change back.
func (w *slotPlan) leave(i int) {
	w.open[i] = ""
	for name := range w.slots[i] {
		w.held[name]--
	}
}

// slotQueue hands out the slots of a whole run, in the order of asking as far as they are free.
type slotQueue struct {
	mu     sync.Mutex
	claims []*waiter
}

type waiter struct {
	slots   map[string]int
	holds   bool
	granted chan struct{}
}

// ask queues for slots. leave gives them back, or gives up waiting.
func (q *slotQueue) ask(slots map[string]int) (granted <-chan struct{}, leave func()) {
	mine := &waiter{slots: slots, granted: make(chan struct{})}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.claims = append(q.claims, mine)
	q.grant()
	return mine.granted, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.claims = slices.DeleteFunc(q.claims, func(c *waiter) bool { return c == mine })
		q.grant()
	}
}

// grant lets in the claims that fit beside those that hold. Call it with mu held.
func (q *slotQueue) grant() {
	held := map[string]int{}
	count := func(c *waiter) {
		for name := range c.slots {
			held[name]++
		}
	}
	for _, c := range q.claims {
		if c.holds {
			count(c)
		}
	}
	for _, c := range q.claims {
		if !c.holds && fits(c.slots, held) {
			c.holds = true
			count(c)
			close(c.granted)
		}
	}
}

// occupy waits for the slots of a change. The groups of a rolling block have slots of their own: its course has
// decided how many hosts are worked on at once.
func (r *run) occupy(ctx context.Context, n *node, c module.Change) (leave func(), err error) {
	if len(c.Slots) == 0 || n.block != nil && c.Group != "" {
		return func() {}, nil
	}
	granted, leave := r.slots.ask(c.Slots)
	waiting, stop := r.stopper.untilStopped(ctx)
	defer stop()
	select {
	case <-granted:
	case <-waiting.Done():
	}
	if err := r.goOn(ctx); err != nil {
		leave()
		return nil, err
	}
	return leave, nil
}
