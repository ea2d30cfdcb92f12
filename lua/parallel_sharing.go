package lua

import (
	"errors"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// A resume replays the attempts of a wait() without their original timing. So if the wait's function sets a variable that another
// item of parallel() reads meanwhile, that item may find a different value there than in the first run:
//
//	wait(function() alias = list ... alias = nil ... end) -- one item
//	if alias then table.insert(alias, guest) end          -- another item; a resume could lose this write to list
//
// This file observes such reads, in the first run and in the replay, so that the resume can refuse. Only tables and functions count,
// because a write or a call can go through them.

var errSharedByWait = errors.New("the run cannot be resumed: an item of parallel may change a variable outside itself, " +
	"through a shared value that the function of a wait sets. pxrun cannot replay that. " +
	"Check what the run has left unfinished, such as stopped guests, and start a new run")

// sharedSlot is a field of a table, or a captured variable. For a table, a nil key stands for a loop over its fields.
type sharedSlot struct {
	owner any
	key   lua.LValue
}

// noteSharing notes an assignment to an outer slot, if a wait makes it in an item of parallel().
func (o *observation) noteSharing(slot sharedSlot, before, after lua.LValue) {
	order := o.session.order
	if order == nil || o.session.waits[o.thread] == 0 || !slices.ContainsFunc([]lua.LValue{before, after}, isTableOrFunction) {
		return
	}
	if order.setByWait[o.thread] == nil {
		order.setByWait[o.thread] = map[sharedSlot]bool{}
	}
	order.setByWait[o.thread][slot] = true
	order.setByWait[o.thread][sharedSlot{owner: slot.owner}] = true
}

func isTableOrFunction(v lua.LValue) bool { return is[*lua.LTable](v) || is[*lua.LFunction](v) }

// checkSharedRead acts if an instruction reads what a running wait of another item has set.
func (o *observation) checkSharedRead(instruction uint32) {
	var read sharedSlot
	switch opcode, a, b, c := operands(instruction); opcode {
	case lua.OP_GETUPVAL:
		read.owner = o.function.Upvalues[b]
	case lua.OP_GETGLOBAL:
		read = sharedSlot{o.function.Env, o.function.Proto.Constants[instruction&wideOperand]}
	case lua.OP_GETTABLE, lua.OP_GETTABLEKS, lua.OP_SELF:
		read = sharedSlot{o.operand(b), o.operand(c)}
	case lua.OP_TFORLOOP:
		read.owner = o.operand(a + 1)
	default:
		return
	}
	order := o.session.order
	for thread, slots := range order.setByWait {
		switch {
		case thread == o.thread || !slots[read]:
		case order.isReplaying(o.thread):
			_ = o.end(errSharedByWait) // Done then stops the script
		default:
			order.recordSharing()
		}
	}
}
