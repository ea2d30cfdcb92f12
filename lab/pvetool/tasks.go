package pvetool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
)

// ErrKilled ends a worker where it is, without a word, as a signal does.
var ErrKilled = errors.New("killed")

// Tasks runs the workers of one node and keeps their logs, as Proxmox does below /var/log/pve/tasks.
type Tasks struct {
	m *machine.Machine

	mu      sync.Mutex
	started int
}

// NewTasks keeps the tasks of a machine.
func NewTasks(m *machine.Machine) *Tasks { return &Tasks{m: m} }

// Task describes a worker.
type Task struct {
	Kind string // "qmigrate"
	ID   string // "100"; often empty
	// Hook says that the command has an exit hook: it exits 255 when its worker fails. Commands without one exit 0
	// whatever happened (reference §1.2).
	Hook bool
	// Warnings is set by the worker: the number of warnings, which do not make the task fail.
	Warnings int
}

// Run runs a worker in the foreground as the command line does: its output and errors all go to stdout, only what it died
// of goes to stderr in one line (reference §1.3). It returns the task's id and the exit status of the command.
func (t *Tasks) Run(ctx context.Context, p *machine.Proc, task *Task, worker func(context.Context, io.Writer) error) (upid string, code int) {
	ctx = context.WithValue(ctx, authorKey{}, machine.Entry{Ident: p.Name(), PID: p.PID()})
	upid, over := t.begin(ctx, task, func(machine.Signal) {})
	defer over()
	logged := &taskLog{t: t, name: LogPath(upid)}
	err := worker(ctx, io.MultiWriter(p.Stdout, logged))
	if ctx.Err() != nil || errors.Is(err, ErrKilled) {
		t.end(ctx, upid, task, logged.String(), errors.New("unexpected status"))
		return upid, ExitKilled // nobody reads the rest
	}
	t.end(ctx, upid, task, logged.String(), err)
	if err == nil {
		return upid, 0
	}
	fmt.Fprintln(p.Stderr, OneLine(err.Error()))
	if task.Hook {
		return upid, ExitDie
	}
	return upid, 0
}

// Background runs a worker that no command waits for, such as one of the HA manager. Its log is kept all the same.
func (t *Tasks) Background(ctx context.Context, task *Task, worker func(context.Context, io.Writer) error) (upid string, err error) {
	working, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	upid, over := t.begin(ctx, task, func(by machine.Signal) {
		if by == machine.SIGTERM {
			interrupt(by)
		}
	})
	defer over()
	logged := &taskLog{t: t, name: LogPath(upid)}
	err = worker(working, logged)
	if ctx.Err() == nil {
		t.end(ctx, upid, task, logged.String(), err)
	}
	return upid, err
}

type watcherKey struct{}

type watcher struct {
	m       *machine.Machine
	pid     int
	started func(upid string)
}

// OnTask returns a context in which started hears of each task that p itself begins. started must not block.
func OnTask(ctx context.Context, p *machine.Proc, started func(upid string)) context.Context {
	return context.WithValue(ctx, watcherKey{}, watcher{m: p.Machine, pid: p.PID(), started: started})
}

// Unnamed returns a context in which the watcher of OnTask hears that a task has begun, but not its ID.
func Unnamed(ctx context.Context, p *machine.Proc) context.Context {
	if w, ok := ctx.Value(watcherKey{}).(watcher); ok {
		return OnTask(ctx, p, func(string) { w.started("") })
	}
	return ctx
}

// taskLog is the log of a task that runs: whoever reads it finds all that was said so far.
type taskLog struct {
	t    *Tasks
	name string

	mu   sync.Mutex
	text strings.Builder
}

func (l *taskLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Write(p)
	l.t.write(l.name, []byte(l.text.String()), 0o640)
	return len(p), nil
}

func (l *taskLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

const (
	taskDir    = "/var/log/pve/tasks"
	taskIndex  = taskDir + "/index"
	taskActive = taskDir + "/active"
)

// begin makes a task id, with the number and the start of the process that works on it (reference §1.5), and notes the task
// as running. The process is there until over is called, or the power goes: the list of active tasks keeps what was cut off
// until its next update.
func (t *Tasks) begin(ctx context.Context, task *Task, signalled func(machine.Signal)) (upid string, over func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.started++
	pid, start := 1100+t.started, t.m.Uptime()
	over = func() {}
	title := fmt.Sprintf("task UPID:%s:0:0:0:%s:%s:root@pam:", t.m.Name(), task.Kind, task.ID) // its numbers are not known yet
	if worker, ok := t.m.Spawn([]string{title}, signalled); ok {
		pid, start, over = worker.PID(), worker.Started(), worker.End
	}
	upid = fmt.Sprintf("UPID:%s:%08X:%08X:%08X:%s:%s:root@pam:", t.m.Name(), pid, start.Milliseconds()/10, t.m.Now().Unix(), task.Kind, task.ID)
	t.updateActive(activeTask{upid: upid})
	t.log(ctx, 6, "<root@pam> starting task "+upid)
	t.write(LogPath(upid), nil, 0o640)
	if w, ok := ctx.Value(watcherKey{}).(watcher); ok && w.m == t.m && w.pid == machine.PID(ctx) {
		w.started(upid)
	}
	return upid, over
}

// end writes the task's log and its line in the index.
func (t *Tasks) end(ctx context.Context, upid string, task *Task, text string, err error) {
	status, last := "OK", "TASK OK"
	switch {
	case err != nil:
		status = OneLine(err.Error())
		last = "TASK ERROR: " + status
	case task.Warnings > 0:
		status = fmt.Sprintf("WARNINGS: %d", task.Warnings)
		last = "TASK " + status
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.write(LogPath(upid), []byte(text+last+"\n"), 0o640)
	if !t.m.Up() { // it is archived after the next boot
		return
	}
	t.updateActive(activeTask{upid: upid, end: t.ending(status)})
	priority := 6
	if err != nil {
		priority = 3
		t.log(ctx, priority, status)
	}
	t.log(ctx, priority, "<root@pam> end task "+upid+" "+status)
}

type authorKey struct{}

// ByDaemon returns a context whose background tasks appear in the journal under a daemon's name.
func ByDaemon(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, authorKey{}, machine.Entry{Ident: name, Unit: name + ".service"})
}

func (t *Tasks) log(ctx context.Context, priority int, text string) {
	e, _ := ctx.Value(authorKey{}).(machine.Entry)
	daemon, _ := t.m.Unit(e.Unit)
	e.Ident = cmp.Or(e.Ident, "pvesh")
	e.PID = cmp.Or(e.PID, daemon.MainPID, machine.PID(ctx))
	e.Priority, e.Text = priority, text
	t.m.Log(e)
}

// LogPath is where a task's log lies (reference §1.5).
func LogPath(upid string) string {
	start := strings.Split(upid, ":")[4]
	return taskDir + "/" + start[len(start)-1:] + "/" + upid
}

// write writes in the name of the daemon. A full disk loses the log, not the task.
func (t *Tasks) write(name string, data []byte, mode fs.FileMode) {
	v := t.m.FS.View
	if err := v.MkdirAll(path.Dir(name), 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return
	}
	_ = v.WriteFile(name, data, mode)
}

// OneLine is an error as it is printed last: line breaks become spaces.
func OneLine(text string) string {
	return strings.Join(strings.Split(strings.TrimSpace(text), "\n"), " ")
}
