package lua

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua/pattern"
	lua "github.com/yuin/gopher-lua"
)

// Call is one run of a script.
type Call struct {
	// Limits bound it; what is 0 is as in DefaultLimits.
	Limits Limits
	// Seed makes math.random the same in the same run.
	Seed uint64
	// Print receives what the script prints, line by line. It must not block. nil drops it.
	Print func(line string)
	// API is what the script has beside Lua's own functions; nil for nothing.
	API *API
	// Globals are values that the script has beside Lua's own.
	Globals map[string]Value
	// Then is asked once the script's text has run: the function that it returns is called, without arguments. nil is none.
	Then func() *Function
}

// Result is how a script ended that did not fail.
type Result struct {
	// Values are what it returned.
	Values []Value
	// Verdict is what it said with pass, retry or fail; nil if nothing.
	Verdict *Verdict
	// LeftOut says that the script has no result, since it needs the answer to a request that a rehearsal left out.
	LeftOut bool
	// Steps and Memory are what it used of its limits.
	Steps, Memory int64
}

// session is one call: an interpreter, what it may do and what it has used. The script and everything that it calls run
// one at a time: who holds turn. A host function gives the turn away while it waits, so that the functions of a
// parallel go on meanwhile.
type session struct {
	script  *Script
	call    Call
	meter   *meter
	state   *lua.LState
	charges []lua.LValue // what instrument's chunk takes
	turn    turn
	omitted skippedRequests

	random     map[string]*rand.Rand // by the name of the scope
	patterns   map[string]*pattern.Pattern
	mixed      map[*lua.LTable]bool // tables with list items that are known to have named fields too
	emptyLists map[*lua.LTable]bool // see markList
	keepLists  bool                 // see exactValue
	loaded     map[string]lua.LValue
	loading    []string
	cause      error // the last error of a host function
	declares   bool  // the file only says what it has: hosts are not asked yet
	wide       bool  // a parallel is under way
	classes    map[string]*lua.LTable
	steps      map[*lua.LState]string // in which step each thread is
	outerSteps map[string]string      // the step around each step
	undos      undoState

	root   *replay.Scope                 // nil unless the script is a runbook
	scopes map[*lua.LState]*replay.Scope // in which scope each thread is
	waits  map[*lua.LState]int           // in how many calls of wait each thread is
	// explained says that the error under way comes from a call or from a step, and not from the code at hand.
	explained   bool
	lines       [][]byte // of the script
	onPurpose   bool     // the error under way comes from error, assert or fail
	guestChecks guestChecks
	order       *itemOrder // nil outside a parallel

	// loadedCode counts the functions of a runbook and its required files, by fingerprint. See step_skip.go.
	loadedCode map[uint32]int

	hosts     map[string]lua.LValue      // by name: a host is one value, so that it can be a key
	guests    map[lua.LValue]guestObject // by their tables
	guestMeta *lua.LTable
	yielded   []string // globals of the API that the script uses for itself
	uses      map[string]nameUse

	nilFields nilFields // see checkFilter

	preview  *preview.Tracker // nil unless changes are only planned
	unread   map[*lua.LTable]placeholder
	lastCall string // with its arguments: it tells a loop over many things from one that waits
}

// turn is a lock that may be held while the journal is sent to the nodes.
type turn chan struct{}

// Lock waits for the turn.
func (t turn) Lock() { t <- struct{}{} }

// Unlock gives the turn away.
func (t turn) Unlock() { <-t }

// Run runs the script in an interpreter of its own. The error is an *Error.
func (s *Script) Run(ctx context.Context, call Call) (Result, error) {
	if call.Then == nil {
		return s.perform(ctx, call, nil)
	}
	return s.perform(ctx, call, func(run *session) error {
		next := call.Then()
		if next == nil {
			return nil
		}
		run.state.SetTop(0)
		run.state.Push(next.f)
		return run.state.PCall(0, lua.MultRet, nil)
	})
}

// perform runs the script and then, if there is something, that.
func (s *Script) perform(ctx context.Context, call Call, then func(run *session) error) (Result, error) {
	call.Limits = call.Limits.withDefaults()
	ctx, cancel := context.WithTimeoutCause(ctx, call.Limits.Time, call.Limits.timeError())
	defer cancel()
	run := newSession(ctx, s, call)
	run.declares = then != nil
	defer run.meter.cancel(context.Canceled)
	run.turn.Lock()
	defer run.turn.Unlock()
	return run.tolerateSkippedRequests(run.run(then))
}

func newSession(ctx context.Context, script *Script, call Call) *session {
	s := &session{script: script, call: call, meter: newMeter(ctx, call.Limits), turn: make(turn, 1)}
	s.state = lua.NewState(lua.Options{
		CallStackSize:    call.Limits.Depth,
		RegistrySize:     256,
		RegistryMaxSize:  maxRegisters,
		RegistryGrowStep: 1024,
		SkipOpenLibs:     true,
	})
	s.hosts = map[string]lua.LValue{}
	s.waits = map[*lua.LState]int{}
	if s.root = replay.Of(ctx); s.root != nil {
		s.scopes = map[*lua.LState]*replay.Scope{s.state: s.root}
		s.loadedCode = map[uint32]int{}
	}
	s.open()
	if s.preview = preview.Of(ctx); s.preview != nil {
		s.watchGlobals()
	}
	if s.root != nil {
		s.noteLoaded(script.proto)
	}
	s.state.SetContext(s.meter)
	return s
}

// maxRegisters bounds the interpreter's own stack, in values of 16 bytes.
const maxRegisters = 32 << 10

// maxResults is how many values one call of a library function returns.
const maxResults = 8000

func (s *session) run(then func(run *session) error) (Result, error) {
	if err := s.setGlobals(); err != nil {
		return Result{}, err
	}
	defer s.recordGuestsAtFailure()
	return s.execute(s.script, then)
}

func (s *session) setGlobals() error {
	for _, name := range keysOf(s.call.Globals) {
		value, err := s.lua(s.state, s.call.Globals[name])
		if err != nil {
			return s.failure(s.script.Name, fmt.Errorf("%s: %w", name, err))
		}
		s.state.SetGlobal(name, value)
	}
	return nil
}

// execute runs a script in this session, and then, if that is given, something more.
func (s *session) execute(script *Script, then func(run *session) error) (Result, error) {
	main, err := s.load(script)
	if err == nil {
		s.state.Push(main)
		err = s.state.PCall(0, lua.MultRet, nil)
	}
	if err == nil && then != nil {
		s.declares = false
		err = then(s)
	}
	s.finishTracking(err != nil)
	result := Result{Steps: s.meter.steps, Memory: s.meter.memory}
	if err != nil {
		if raised, ok := errors.AsType[*lua.ApiError](err); ok && s.meter.over == nil {
			result.Verdict = verdictOf(raised.Object)
		}
		if result.Verdict == nil || result.Verdict.Outcome != Pass {
			s.abortScope(s.root)
		}
		if result.Verdict != nil {
			return result, nil
		}
		return result, s.failure(s.script.Name, err)
	}
	if s.meter.over != nil {
		return result, s.failure(s.script.Name, s.meter.over)
	}
	for i := 1; i <= s.state.GetTop(); i++ {
		value, err := s.value(s.state.Get(i))
		if err != nil {
			return result, s.failure(s.script.Name, err)
		}
		result.Values = append(result.Values, value)
	}
	return result, nil
}

// load makes a script's function in this session.
func (s *session) load(script *Script) (lua.LValue, error) {
	s.clearShadowedGlobals(script)
	s.addNameUses(script)
	s.state.Push(s.state.NewFunctionFromProto(script.proto))
	for _, f := range s.charges {
		s.state.Push(f)
	}
	if err := s.state.PCall(len(s.charges), 1, nil); err != nil {
		return nil, err
	}
	main := s.state.Get(-1)
	s.state.Pop(1)
	return main, nil
}

// must raises an error in the script.
func (s *session) must(l *lua.LState, err error) {
	if err != nil {
		l.RaiseError("%s", err.Error())
	}
}

// work charges steps, alloc bytes; both raise an error at the limit.
func (s *session) work(l *lua.LState, n int)    { s.must(l, s.meter.work(n)) }
func (s *session) alloc(l *lua.LState, n int64) { s.must(l, s.meter.alloc(n)) }

// stringCost is what a string costs beside its bytes.
const stringCost = 48

// text hands a new string to the script. Its bytes were charged.
func (s *session) text(l *lua.LState, text string) { l.Push(lua.LString(text)) }

// newText charges a new string and hands it over.
func (s *session) newText(l *lua.LState, text string) {
	s.alloc(l, int64(len(text))+stringCost)
	s.text(l, text)
}
