package lua

import (
	"errors"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// control are the functions that say how the script ends, what people are told, and that call the script back.
func control(env Environment) []Func {
	after := Param{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
		{Name: "after", Type: typeDuration, Optional: true, Doc: "how long to wait before the next attempt; by default the pause grows with each attempt"},
	}}
	return []Func{
		{
			Name: "pass", Doc: "Ends the script. The gate passes.", Example: `pass("lag 1s")`,
			Params:  []Param{{Name: "reading", Type: typeText, Optional: true, Default: "", Doc: "the result of the check, shown in the plan, journal and report"}},
			builtin: verdict(Pass),
		},
		{
			Name: "retry", Doc: "Ends the script. The gate does not pass yet, and pxrun runs the script again later.",
			Example: `retry("lag 40s", {after = "10s"})`,
			Params:  []Param{{Name: "reading", Type: typeText, Doc: "the current state, and the state that the gate waits for"}, after},
			builtin: verdict(Retry),
		},
		{
			Name: "fail", Doc: "Ends the script. The gate fails, and pxrun does not retry it.", Example: `fail("no replica answers")`,
			Params:  []Param{{Name: "reason", Type: typeText, Doc: "the current state, the expected state, and how to fix the problem"}},
			builtin: verdict(Fail),
		},
		{
			Name: "log", Doc: "Writes a line to the run's log, like print. Use -v to show the log.", Example: `log("lag of pve1 is 3s")`,
			Params: []Param{{Name: "text", Type: typeText, Doc: "the line"}},
			builtin: func(s *session, l *lua.LState, args []Value) int {
				text := args[0].(string)
				s.must(l, s.meter.print(len(text)+1))
				s.tell(l, text)
				return 0
			},
		},
		{
			Name: "parallel", Doc: "Calls a function for each item of a list in parallel, and waits for all calls. " +
				"Only one call executes Lua code at a time. While a call waits for a host, another call can change a shared variable. " +
				"After an error, no new calls start. In a runbook, a server's `shutdown` with running clients, or a `start` with an offline storage, " +
				"lets other calls go first.",
			Params: []Param{
				{Name: "items", Type: typeList, Doc: "the items to process, such as hosts()"},
				{Name: "fn", Type: typeFunction, Doc: "called with an item and its index; only the first return value is kept"},
				{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
					{Name: "limit", Type: typeNumber, Optional: true, Default: 8.0, Doc: "the maximum number of parallel calls, from 1 to 64"},
				}},
			},
			Returns: []Param{{Name: "results", Type: typeTable, Doc: "the results, at the same indexes as their items"}},
			Errors:  "a call fails (the first error is raised after all started calls have finished); `parallel` is called inside another `parallel` call",
			Example: `local names = parallel(hosts(), function(host) return host.name end, {limit = 4})`,
			builtin: parallel,
		},
		{
			Name: "wait", Doc: "Calls a function until it returns a value other than nil or false. The pause grows up to `every`.",
			Params: []Param{
				{Name: "fn", Type: typeFunction, Doc: "the condition"},
				{Name: "options", Type: typeTable, Optional: true, Doc: "the timeout and the interval", Fields: []Param{
					{Name: "timeout", Type: typeDuration, Optional: true, Default: time.Minute, Doc: "the maximum time to wait"},
					{Name: "every", Type: typeDuration, Optional: true, Default: 2 * time.Second, Doc: "the longest pause between calls; at least 10ms"},
				}},
			},
			Returns: []Param{{Name: "value", Type: typeAny, Doc: "the function's return value"}},
			Errors:  "the timeout expires; the function raises an error",
			Example: `local tries = 0 wait(function() tries = tries + 1 return tries == 2 end, {timeout = "5s", every = "10ms"})`,
			builtin: waiting(env),
		},
	}
}

func verdict(outcome Outcome) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		v := &Verdict{Outcome: outcome}
		v.Reading, _ = args[0].(string)
		if len(args) > 1 {
			v.After, _ = args[1].(map[string]Value)["after"].(time.Duration)
		}
		s.must(l, s.meter.print(len(v.Reading)))
		u := l.NewUserData()
		u.Value = verdictValue{v}
		s.onPurpose = true
		l.Error(u, 0)
		return 0
	}
}

// threadCost is what an interpreter of a parallel's function costs, in bytes.
const threadCost = 40_000

func parallel(s *session, l *lua.LState, args []Value) int {
	items, f := l.CheckTable(1), args[1].(*Function).f
	n := lengthOf(items)
	limit := int(args[2].(map[string]Value)["limit"].(float64))
	switch {
	case s.wide:
		l.RaiseError("parallel: cannot be nested in another parallel")
	case limit < 1 || limit > 64:
		l.RaiseError("parallel: limit: %d must be between 1 and 64", limit)
	}
	s.alloc(l, int64(n)*slotCost+tableCost+firstSlotCost+int64(min(limit, n))*threadCost)
	s.order = &itemOrder{positions: map[*lua.LState]int{}, moved: sync.NewCond(s.turn), setByWait: map[*lua.LState]map[sharedSlot]bool{}}
	defer func() { s.order = nil }()
	if s.root != nil {
		sharing := s.scopeOf(l).NextTurn("read of a value that a wait has set") // only its presence in the record matters
		if sharing.Position != replay.Unordered {
			s.endScript(l, errSharedByWait)
		}
		s.order.recordSharing = sync.OnceFunc(sharing.Take)
	}
	s.wide = true
	results := make([]lua.LValue, n)
	failed := s.each(l, n, limit, func(thread *lua.LState, i int) error {
		if s.root != nil {
			s.scopes[thread] = s.scopeOf(l).Item(i + 1)
			defer s.scopes[thread].Leave()
			defer delete(s.scopes, thread)
		}
		s.keepOrder(thread, "item")()
		_, stopObserving := s.observe(thread, observationOf(l))
		defer stopObserving()
		thread.Push(f)
		thread.Push(itemAt(items, i+1))
		thread.Push(lua.LNumber(i + 1))
		if err := thread.PCall(2, 1, nil); err != nil {
			return err
		}
		results[i] = thread.Get(-1)
		thread.SetTop(0)
		return nil
	})
	s.wide = false
	s.must(l, s.meter.over)
	if failed != nil {
		if raised, ok := errors.AsType[*lua.ApiError](failed); ok {
			l.Error(raised.Object, 0)
		}
		l.RaiseError("parallel: %s", failed)
	}
	table := noteCreation(l, l.CreateTable(n, 0))
	for i, v := range results {
		if v != lua.LNil {
			table.RawSetInt(i+1, v)
		}
	}
	l.Push(s.markList(table))
	return 1
}

// each calls f for 0 to n-1 on up to limit goroutines, each with an interpreter's thread of its own. All of them run Lua
// one at a time: who holds the turn. After an error nothing more is begun. Of several errors it returns that of the first
// item, whichever came first, and its cause is the session's.
func (s *session) each(l *lua.LState, n, limit int, f func(thread *lua.LState, i int) error) error {
	var workers sync.WaitGroup
	var failed, cause error
	next, first := 0, n
	p := &slots{changed: sync.NewCond(s.turn), limit: limit}
	if n > 1 {
		s.order.slots = p
	}
	mayBegin := func() bool { return next < n && failed == nil && s.meter.over == nil }
	p.addWorker = func() {
		if !mayBegin() {
			return
		}
		p.busy++
		thread, cancel := l.NewThread()
		cancel()
		thread.SetContext(s.meter)
		if step := s.steps[l]; step != "" {
			s.steps[thread] = step
		}
		s.order.move(thread, -1) // before every turn, until it has an item
		workers.Go(func() {
			s.turn.Lock()
			defer s.turn.Unlock()
			defer s.order.leave(thread)
			defer p.release()
			for mayBegin() {
				i := next
				next++
				if err := f(thread, i); err != nil && i < first {
					failed, first, cause = err, i, s.cause
				}
				p.finished = true
			}
		})
	}
	for range min(limit, n) {
		p.addWorker()
	}
	s.turn.Unlock()
	workers.Wait()
	s.turn.Lock()
	if failed != nil {
		s.cause = cause
	}
	return failed
}
