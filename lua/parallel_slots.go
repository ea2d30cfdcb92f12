package lua

import (
	"context"
	"sync"

	lua "github.com/yuin/gopher-lua"
)

// An item of parallel() may need other items to finish first: a server stops after its clients. It then gives way, and does not
// count toward the limit meanwhile. Otherwise the items that it waits for might never begin.

// slots limits the items of a parallel() that run at once. It is guarded by session.turn.
type slots struct {
	changed *sync.Cond
	limit   int
	busy    int
	// addWorker starts a worker for the items that have not begun, if there are any.
	addWorker func()
	// A round ends when all items have finished or given way. due items may continue, but have no slot yet.
	round, waiting, due int
	// finished says that an item has finished in this round, and progressed that one did in the previous round.
	finished, progressed bool
}

// release frees a slot.
func (p *slots) release() {
	p.busy--
	if p.busy == 0 && p.due == 0 {
		p.round++
		p.due, p.waiting = p.waiting, 0
		p.progressed, p.finished = p.finished, false
	}
	p.changed.Broadcast()
}

func (p *slots) giveWay(ctx context.Context) (progressed bool) {
	defer context.AfterFunc(ctx, func() {
		p.changed.L.Lock()
		defer p.changed.L.Unlock()
		p.changed.Broadcast()
	})()
	round := p.round
	p.waiting++
	p.addWorker()
	p.release()
	for (p.round == round || p.busy >= p.limit) && ctx.Err() == nil {
		p.changed.Wait()
	}
	if p.round == round {
		p.waiting--
	} else {
		p.due--
	}
	p.busy++
	return p.progressed && ctx.Err() == nil
}

type giveWayKey struct{}

// GiveWay blocks until the other items of a parallel() have finished or given way too, or ctx ends. It reports whether an item has
// finished, so that it is worth looking again.
type GiveWay func(ctx context.Context) (progressed bool)

// GiveWayOf returns nil unless a host function is called by one of several items of a parallel().
func GiveWayOf(ctx context.Context) GiveWay {
	giveWay, _ := ctx.Value(giveWayKey{}).(GiveWay)
	return giveWay
}

// withGiveWay lets a method of a guest give way.
func (s *session) withGiveWay(l *lua.LState, f *Func) *Func {
	if s.order == nil || s.order.slots == nil || f.Computes {
		return f
	}
	giveWay := GiveWay(func(ctx context.Context) bool {
		s.turn.Lock()
		defer s.turn.Unlock()
		s.order.leave(l) // In a resume, the other items would wait for this call's recorded turn.
		return s.order.slots.giveWay(ctx)
	})
	wrapped := *f
	wrapped.Call = func(ctx context.Context, args []Value) ([]Value, error) {
		return f.Call(context.WithValue(ctx, giveWayKey{}, giveWay), args)
	}
	return &wrapped
}
