package lua

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// runningWait is one call of Lua's wait(), which polls a condition function until it returns a true value. If the function has set
// outer variables, its failed attempts are recorded as the wait's history. A resume first replays those, without pauses.
type runningWait struct {
	*session
	thread    *lua.LState
	condition *lua.LFunction
	timeout   time.Duration
	observed  *observation

	// In a recorded script, record holds the history, and timeoutCall records a timeout. Otherwise both are nil.
	record         *replay.Wait
	timeoutCall    *replay.Call
	timedOutBefore bool // the wait timed out in an earlier process, and the resume raises that error again
}

// waiting returns the implementation of Lua's wait(), which uses the clock of env.
func waiting(env Environment) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		options := args[1].(map[string]Value)
		w := &runningWait{session: s, thread: l, condition: args[0].(*Function).f, timeout: options["timeout"].(time.Duration)}
		w.loadRecord()
		observed, stopObserving := s.observe(l, observationOf(l))
		defer stopObserving()
		w.observed = observed
		defer func() { w.record.TellDryRun(observed.changedAt != "") }() // a Lua error is a panic
		holds := false
		for !holds && w.record.IsReplaying() {
			holds = w.poll()
		}
		if w.timedOutBefore {
			w.raiseTimeout()
		}
		deadline := env.Now().Add(w.timeout)
		if !holds && !w.poll() {
			w.keepPolling(env, deadline, max(options["every"].(time.Duration), 10*time.Millisecond))
		}
		w.endRecord(false)
		return 1
	}
}

// conditionText matches "wait(function() ... end" in a source line. A resume finds the wait's history by that text, so the user
// may edit the timeout after it. Waits with the same text, or without a match, are identified by their order.
var conditionText = lazy.Compile(`\bwait\b.*?\bend\b`)

func (w *runningWait) loadRecord() {
	if w.root == nil {
		return
	}
	scope := w.scopeOf(w.thread)
	source := w.currentLineKey(w.thread)
	w.timeoutCall = scope.NewCall([]string{"wait", source})
	w.timedOutBefore = w.timeoutCall.ReplayWait("wait") != ""
	file, line := w.currentLine(w.thread)
	w.record = scope.BeginWait(conditionText.FindString(source), fmt.Sprintf("%s:%d", file, line), w.timedOutBefore)
	w.record.KeepsHistory = w.record.IsReplaying()
}

func (w *runningWait) endRecord(timedOut bool) {
	if w.root == nil || !w.root.IsRecording() {
		return
	}
	w.record.KeepsHistory = w.record.KeepsHistory || w.observed.changedAt != ""
	w.record.End(timedOut)
}

// poll calls the condition once. If it holds, its value stays on the stack.
func (w *runningWait) poll() (holds bool) {
	l := w.thread
	w.waits[l]++
	defer func() { w.waits[l]-- }()
	return w.record.Attempt(func() bool {
		l.Push(w.condition)
		l.Call(0, 1)
		if lua.LVIsFalse(l.Get(-1)) {
			l.Pop(1)
			return false
		}
		return true
	})
}

// keepPolling continues after a failed attempt. It leaves the result of the wait on the stack, or raises an error.
func (w *runningWait) keepPolling(env Environment, deadline time.Time, every time.Duration) {
	l := w.thread
	for pause := min(every, 100*time.Millisecond); ; pause = min(pause*2, every) {
		if w.inCompletedStep(l) {
			w.scopeOf(l).Diverge(replay.Lost) // the record has no further attempt
			w.raiseDiverged(l)
		}
		if w.preview != nil && !w.preview.Waits() {
			w.noteGap(l, "waits for a condition that is not met yet")
			l.Push(lua.LTrue)
			return
		}
		left := deadline.Sub(env.Now())
		if left <= 0 {
			w.raiseTimeout()
		}
		if err := w.sleep(env, min(pause, left)); err != nil {
			w.raise(l, "wait", err)
		}
		if w.poll() {
			return
		}
	}
}

func (w *runningWait) raiseTimeout() {
	if w.root != nil && !w.timedOutBefore {
		w.endRecord(true)
		_ = w.timeoutCall.End(w.meter.ctx, replay.Outcome{Value: replay.TimedOut, Harmless: true}) // End only buffers this, so it cannot fail
	}
	w.explained = true
	w.thread.RaiseError("wait: timed out after %s", w.timeout)
}
