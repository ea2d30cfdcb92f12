package lua

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"weak"

	lua "github.com/yuin/gopher-lua"
)

// A resume must know whether a function has changed anything outside itself, as step("count", function() total = 3 end) does.
// This file observes that while the function runs. Each table and captured variable that the function creates is its own, and an
// assignment to anything else is an outer change. An object whose creation was not noted counts as outer, which is the safe side.
//
// Fields are assigned by functions of the session, such as store, which call noteAssignment. The interpreter assigns variables
// itself, and has no hook for that. But it calls Done of its context before each instruction, so an observation takes the place of
// the thread's context. Code that is not observed, such as a gate, pays nothing.

// observation watches one step, wait or item of parallel().
type observation struct {
	*meter
	session *session
	thread  *lua.LState
	outer   *observation // the observation around this one, or nil

	changedAt string                      // the place of the first outer change, or ""
	guests    map[int]bool                // the IDs of the outer guests whose methods were called
	functions map[*lua.FunctionProto]bool // the Lua functions that have run
	usedGuess bool                        // in a plan, the code has used the result of a change that was skipped

	// creators is shared with the observations around and inside this one. Its keys are weak pointers, because the meter
	// refunds the strings of tables that have been freed.
	creators map[any]*observation

	frame    reflect.Value  // the thread's field currentFrame
	function *lua.LFunction // the function of the previous instruction
	previous int            // the index of that instruction
}

// maxCreators bounds the memory of an observation to about 25 MiB. Further objects count as outer.
const maxCreators = 1 << 18

// observe begins to watch a thread. The caller must defer stop.
func (s *session) observe(l *lua.LState, outer *observation) (o *observation, stop func()) {
	o = &observation{
		meter: s.meter, session: s, thread: l, outer: outer,
		guests: map[int]bool{}, functions: map[*lua.FunctionProto]bool{}, creators: map[any]*observation{},
		frame: reflect.ValueOf(l).Elem().FieldByName("currentFrame"),
	}
	if outer != nil {
		o.creators = outer.creators
	}
	if isRunbook := s.root != nil; !isRunbook {
		return o, func() {}
	}
	return o, swapContext(l, o)
}

func swapContext(l *lua.LState, ctx context.Context) (restore func()) {
	before := l.Context()
	l.SetContext(ctx)
	return func() { l.SetContext(before) }
}

// observationOf returns the innermost observation of a thread, or nil.
func observationOf(l *lua.LState) *observation {
	o, _ := l.Context().(*observation)
	return o
}

// The indexes of two fields in the interpreter's call frame, which gopher-lua does not export.
var frameFunction, framePosition = frameField("Fn"), frameField("Pc")

func frameField(name string) int {
	frame, _ := reflect.TypeFor[lua.LState]().FieldByName("currentFrame")
	field, _ := frame.Type.Elem().FieldByName(name)
	return field.Index[0]
}

// Done is called before each instruction.
func (o *observation) Done() <-chan struct{} {
	frame := o.frame.Elem()
	if f := (*lua.LFunction)(frame.Field(frameFunction).UnsafePointer()); !f.IsG { // NewThread calls Done from Go
		if f == o.function {
			o.afterInstruction(f.Proto.Code[o.previous:])
		} else {
			o.noteFunction(f.Proto)
		}
		o.function, o.previous = f, int(frame.Field(framePosition).Int())-1
		o.beforeInstruction(f.Proto.Code[o.previous])
	}
	return o.meter.Done()
}

// operands splits an instruction. Their meanings are listed in gopher-lua's opcode.go.
func operands(instruction uint32) (opcode, a, b, c int) {
	return int(instruction >> opcodeShift), int(instruction >> 18 & 0xff), int(instruction & 0x1ff), int(instruction >> 9 & 0x1ff)
}

// operand returns the register or the constant that an operand stands for.
func (o *observation) operand(n int) lua.LValue {
	if n >= 0x100 {
		return o.function.Proto.Constants[n-0x100]
	}
	return o.thread.Get(n + 1)
}

// beforeInstruction notes the assignments that the interpreter makes itself.
func (o *observation) beforeInstruction(instruction uint32) {
	l, f := o.thread, o.function
	switch opcode, a, b, c := operands(instruction); opcode {
	case lua.OP_SETUPVAL:
		if noteChange(o, f.Upvalues[b]) {
			o.noteSharing(sharedSlot{owner: f.Upvalues[b]}, f.Upvalues[b].Value(), o.operand(a))
		}
	case lua.OP_SETGLOBAL:
		noteAssignment(l, f.Env, f.Proto.Constants[instruction&wideOperand], o.operand(a))
	case lua.OP_SETTABLE, lua.OP_SETTABLEKS: // a field in a constructor, or `function t.name()`
		t, isTable := o.operand(a).(*lua.LTable)
		if !isTable || l.GetMetaField(t, "__newindex") != lua.LNil {
			t = f.Env // the assignment may reach any table
		}
		noteAssignment(l, t, o.operand(b), o.operand(c))
	default:
		if order := o.session.order; order != nil && len(order.setByWait) > 0 {
			o.checkSharedRead(instruction)
		}
	}
}

// afterInstruction notes what the instruction at the start of code has created.
func (o *observation) afterInstruction(code []uint32) {
	switch opcode, a, _, _ := operands(code[0]); opcode {
	case lua.OP_NEWTABLE:
		noteCreation(o.thread, o.operand(a).(*lua.LTable))
	case lua.OP_CLOSURE: // One word follows for each captured variable. OP_MOVE means a local of the running function.
		for i, variable := range o.operand(a).(*lua.LFunction).Upvalues {
			if code[1+i]>>opcodeShift == uint32(lua.OP_MOVE) {
				noteCreation(o.thread, variable)
			}
		}
	}
}

func (o *observation) noteFunction(p *lua.FunctionProto) {
	for ; o != nil && !o.functions[p]; o = o.outer {
		o.functions[p] = true
	}
}

// noteCreation makes a new object the own of the running code, and returns the object.
func noteCreation[T any](l *lua.LState, object *T) *T {
	if o := observationOf(l); o != nil && len(o.creators) < maxCreators {
		o.creators[weak.Make(object)] = o
	}
	return object
}

// strangersTo returns those of o and the observations around it for which an object is outer.
func strangersTo[T any](o *observation, object *T) (strangers []*observation) {
	if o == nil {
		return nil
	}
	for creator := o.creators[weak.Make(object)]; o != nil && !o.encloses(creator); o = o.outer {
		strangers = append(strangers, o)
	}
	return strangers
}

func (o *observation) encloses(inner *observation) bool {
	for inner != nil && inner != o {
		inner = inner.outer
	}
	return inner == o
}

// noteChange must be called when the script changes an object. It reports whether the object is outer for o, which may be nil.
func noteChange[T any](o *observation, object *T) bool {
	strangers := strangersTo(o, object)
	for _, stranger := range strangers {
		if stranger.changedAt == "" {
			file, line := o.session.currentLine(o.thread)
			stranger.changedAt = placeOf(file, line)
		}
	}
	return len(strangers) > 0
}

func placeOf(file string, line int) string {
	return fmt.Sprintf("line %d of %s", line, filepath.Base(file))
}

// noteAssignment must be called before t[key] = value. An assignment of the present value counts too.
func noteAssignment(l *lua.LState, t *lua.LTable, key, value lua.LValue) {
	if o := observationOf(l); o != nil && noteChange(o, t) {
		o.noteSharing(sharedSlot{t, key}, t.RawGet(key), value)
	}
}

// noteGuest must be called before a method updates the fields of a guest. That is not an outer change, because a resume restores
// those fields from the record. It reports whether the guest is outer.
func (s *session) noteGuest(l *lua.LState, guest *lua.LTable) bool {
	strangers := strangersTo(observationOf(l), guest)
	for _, stranger := range strangers {
		stranger.guests[s.guestID(guest)] = true
	}
	return len(strangers) > 0
}

func (s *session) guestID(guest lua.LValue) int {
	id, _ := s.guests[guest].Fields()["id"].(int)
	return id
}
