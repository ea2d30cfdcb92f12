package machine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// process is an entry of a machine's process table.
type process struct {
	pid, ppid int
	uid       int
	argv      []string
	env       map[string]string // as it was started
	dir       string            // likewise
	started   time.Duration     // of uptime
	cancel    context.CancelCauseFunc
	session   *Session
	sid       int          // 0 outside a session
	hide      func()       // of a process in a container: takes it off the table of the node
	killed    Signal       // set at the end, by end
	gap       atomic.Bool  // it has said that the lab lacks a part of it
	unwritten atomic.Int32 // errno of the first write to standard output that failed

	mu      sync.Mutex
	handler func(Signal) bool // a shell's traps; true: the signal was taken
}

// processes is the process table.
type processes struct {
	mu   sync.Mutex
	last int
	all  map[int]*process
}

// Process describes a running process.
type Process struct {
	PID, PPID, UID int
	Argv           []string
	// Started is the uptime at which it began.
	Started time.Duration
	env     map[string]string
	sid     int
	dir     string
	unit    string // of which it is the main process
}

type pidKey struct{}

// start enters a process. Its context ends when parent does, when it is killed, and with the power.
func (m *Machine) start(parent context.Context, argv []string, env map[string]string, uid int, dir string) (context.Context, *process) {
	ctx, cancel := context.WithCancelCause(parent)
	p := &process{uid: uid, dir: dir, argv: argv, env: env, started: m.Uptime(), cancel: cancel, session: sessionOf(parent)}
	if up, ok := parent.Value(pidKey{}).(int); ok {
		p.ppid = up
	} else {
		p.ppid = 1
	}
	p.hide = m.showOnNode(parent, p)
	m.procs.add(p)
	return context.WithValue(ctx, pidKey{}, p.pid), p
}

// add gives a process its ID, and that of its session: the ID of the session's first process.
func (t *processes) add(p *process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last++
	if t.last < 400 {
		t.last = 400 + t.last
	}
	p.pid = t.last
	t.all[p.pid] = p
	if s := p.session; s != nil && &s.m.procs == t {
		s.leader = cmp.Or(s.leader, p.pid)
		p.sid = s.leader
	}
}

func (t *processes) remove(p *process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, p.pid)
}

// end takes a process off the table and returns the exit status that its parent sees.
func (m *Machine) end(ctx context.Context, p *process, code int) int {
	m.procs.remove(p)
	if p.hide != nil {
		p.hide()
	}
	if sig, signalled := errors.AsType[Signal](context.Cause(ctx)); signalled {
		code = 128 + int(sig)
		p.killed = sig
	}
	p.cancel(nil)
	return code
}

// signal delivers a signal to a process: to its traps, or it ends it.
func (p *process) signal(s Signal) {
	p.mu.Lock()
	handler := p.handler
	p.mu.Unlock()
	if s != SIGKILL && handler != nil && handler(s) {
		return
	}
	if s.fatal() {
		p.cancel(s)
	}
}

// Kill sends a signal to a process and reports whether there is one.
func (m *Machine) Kill(pid int, s Signal) bool {
	m.procs.mu.Lock()
	p := m.procs.all[pid]
	m.procs.mu.Unlock()
	if p == nil {
		return false
	}
	p.signal(s)
	return true
}

// killAll ends every process, as the loss of power does.
func (m *Machine) killAll() {
	m.procs.mu.Lock()
	all := make([]*process, 0, len(m.procs.all))
	for _, p := range m.procs.all {
		all = append(all, p)
	}
	m.procs.mu.Unlock()
	for _, p := range all {
		p.cancel(SIGKILL)
	}
}

// Processes lists the running processes by PID, the daemons of active units included.
func (m *Machine) Processes() []Process { return m.ProcessesWith(func(Process) bool { return true }) }

func anyPID(int) bool { return true }

func initProcess() Process { return Process{PID: 1, Argv: []string{"/sbin/init"}} }

func (m *Machine) daemonsWith(matches func(Process) bool) []Process {
	list := append([]Process{initProcess()}, m.daemonProcesses(anyPID)...)
	return slices.DeleteFunc(list, func(p Process) bool { return !matches(p) })
}

// ProcessesWith lists those that match. A node may have thousands of others.
func (m *Machine) ProcessesWith(matches func(Process) bool) []Process {
	list := m.daemonsWith(matches)
	m.procs.mu.Lock()
	for _, p := range m.procs.all {
		if one := p.listed(); matches(one) {
			list = append(list, one)
		}
	}
	m.procs.mu.Unlock()
	slices.SortFunc(list, func(a, b Process) int { return a.PID - b.PID })
	return list
}

// Process finds one by its ID.
func (m *Machine) Process(pid int) (Process, bool) {
	m.procs.mu.Lock()
	if p := m.procs.all[pid]; p != nil {
		defer m.procs.mu.Unlock()
		return p.listed(), true
	}
	m.procs.mu.Unlock()
	if pid == 1 {
		return initProcess(), true
	}
	found := m.daemonProcesses(func(other int) bool { return other == pid })
	return append(found, Process{})[0], len(found) > 0
}

func (p *process) listed() Process {
	return Process{PID: p.pid, PPID: p.ppid, UID: p.uid, Argv: p.argv, Started: p.started, env: p.env, dir: p.dir, sid: p.sid}
}

// Command is the process's command line as ps shows it.
func (p Process) Command() string { return strings.Join(p.Argv, " ") }

// background runs f in a goroutine that Close waits for. Its context ends with the power, not with the caller's.
func (m *Machine) background(ctx context.Context, f func(context.Context)) {
	detached := context.WithoutCancel(ctx)
	m.wg.Go(func() { f(detached) })
}
