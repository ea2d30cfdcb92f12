package lua

import (
	"sync"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// itemOrder lets the threads of a parallel go on in the order that the run has recorded. The session's turn guards it.
type itemOrder struct {
	// positions has the replay.Turn that each thread is in or is heading for.
	positions map[*lua.LState]int
	moved     *sync.Cond
}

func (o *itemOrder) move(thread *lua.LState, position int) {
	o.positions[thread] = position
	o.moved.Broadcast()
}

func (o *itemOrder) isNext(position int) bool {
	for _, other := range o.positions {
		if other < position {
			return false
		}
	}
	return true
}

// keepOrder precedes anything that lets other items run. The returned function follows it, and waits for the item's turn.
// The thread with the lowest position never waits here, so the script's time limit bounds that wait.
func (s *session) keepOrder(l *lua.LState, label string) (awaitTurn func()) {
	if s.order == nil || s.root == nil || s.waits[l] > 0 {
		return func() {}
	}
	turn := s.scopeOf(l).NextTurn(label)
	s.order.move(l, turn.Position)
	return func() {
		cause, explained := s.cause, s.explained // of an error that this thread is raising
		for !s.order.isNext(turn.Position) {
			s.order.moved.Wait()
		}
		s.cause, s.explained = cause, explained
		turn.Take()
	}
}

// leave ends a thread, so that no other waits for it.
func (o *itemOrder) leave(thread *lua.LState) { o.move(thread, replay.Unordered) }
