package lua

import (
	"sync"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// Lua's parallel() calls a function for each item of a list, in threads that switch whenever one waits for a host. If
// the threads append to a shared list, its order depends on which host answered first. A resume replays the answers
// from the journal without waiting, and must build the same list. So the order in which the threads continued is
// recorded, and this file enforces it.

// itemOrder tracks which thread continues next. It is guarded by session.turn, the lock that a thread holds to run Lua code.
type itemOrder struct {
	// positions has, for each thread, the position of its current or next operation in the recorded order. That is -1 until the
	// thread has an item, and replay.Unordered (last) for an operation that was not recorded.
	positions map[*lua.LState]int
	moved     *sync.Cond
	slots     *slots // nil for a single item

	// setByWait has the slots that the running wait of each thread has set; see parallel_sharing.go. recordSharing notes in the
	// journal that another thread has read one.
	setByWait     map[*lua.LState]map[sharedSlot]bool
	recordSharing func()
}

func (o *itemOrder) move(thread *lua.LState, position int) {
	o.positions[thread] = position
	o.moved.Broadcast()
}

// isReplaying reports whether a thread's current operation was recorded before a resume.
func (o *itemOrder) isReplaying(thread *lua.LState) bool {
	return o.positions[thread] >= 0 && o.positions[thread] != replay.Unordered
}

func (o *itemOrder) isNext(position int) bool {
	for _, other := range o.positions {
		if other < position {
			return false
		}
	}
	return true
}

// keepOrder must be called before an operation that lets other threads run. Call the returned function afterwards: it
// blocks until this thread is next in the order. The thread with the lowest position never blocks here, so the script's
// time limit bounds the wait.
func (s *session) keepOrder(l *lua.LState, label string) (awaitTurn func()) {
	// No order is kept outside parallel(), in a script that is not recorded, or inside wait().
	if s.order == nil || s.root == nil || s.waits[l] > 0 {
		return func() {}
	}
	turn := s.scopeOf(l).NextTurn(label)
	s.order.move(l, turn.Position)
	return func() {
		cause, explained := s.cause, s.explained // other threads may overwrite this thread's error state
		for !s.order.isNext(turn.Position) {
			s.order.moved.Wait()
		}
		s.cause, s.explained = cause, explained
		turn.Take()
		delete(s.order.setByWait, l) // the thread's wait has ended, at the same point in each pass
	}
}

// leave ends a thread, so that no other waits for it.
func (o *itemOrder) leave(thread *lua.LState) { o.move(thread, replay.Unordered) }
