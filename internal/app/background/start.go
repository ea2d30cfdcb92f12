// Package background runs a request in a process of its own, the worker. The worker plans and asks on the streams of its starter, and
// leaves them and the starter's session once the run has begun. The plan, the secrets and the connections never change hands.
package background

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// WorkerFlag is the flag of apply and resume that makes the process a worker.
const WorkerFlag = "detached-worker"

// Order is what a worker is to do. It may hold secrets, so it travels over a socket pair.
type Order struct {
	Request controller.Request
	// Resume continues the run that Run names, as Controller.Resume does. Otherwise the request is applied.
	Resume bool
	Run    string
	// Schedule, unless "", is run instead, as Scheduler.Run does with Force.
	Schedule string
	Force    bool
	// Owner is the name in leases and records; "" for the user of the process.
	Owner string
	// HandsOver makes a signal hand the run over instead of cancelling it: see controller.Interrupts.
	HandsOver bool
}

// Outcome says that a run has detached, or how the worker ended before that: refused, not approved, or with nothing to do.
type Outcome struct {
	Detached bool
	// Run may be "" unless Detached is set.
	Run string
	PID int
	// Exit is the worker's exit code. Error is redacted, and the worker has already written it to its streams.
	Exit  int
	Error string
	// Question is that of a refused resume, with secrets masked.
	Question *resume.DoubtError `json:",omitempty"`
}

// Launcher starts workers.
type Launcher struct {
	// Flags are flags of pxrun, such as --state-dir. Every user of the machine can read them.
	Flags   []string
	Environ []string
	// The worker uses these streams until it detaches. Each may be nil.
	In       io.Reader
	Out, Err io.Writer
}

// Start returns once the run has begun or the worker has ended. If ctx or this process ends first, the worker gives up.
func (l Launcher) Start(ctx context.Context, order Order) (Outcome, error) {
	text, err := json.Marshal(order)
	if err != nil {
		return Outcome{}, fmt.Errorf("encode the request: %w", err)
	}
	cmd, conn, err := l.spawn(context.WithoutCancel(ctx), order)
	if err != nil {
		return Outcome{}, fmt.Errorf("cannot start the background process: %w", err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.CloseWrite() })()
	var outcome Outcome
	if _, err = conn.Write(text); err == nil {
		err = json.NewDecoder(conn).Decode(&outcome)
	}
	if err == nil && outcome.Detached {
		go func() { _ = cmd.Wait() }() // reaps the worker, if this process outlives it
		return outcome, nil
	}
	ended := cmd.Wait()
	if err != nil {
		return Outcome{}, fmt.Errorf("the background process exited before it detached: %w\nSee: pxrun runs", errors.Join(context.Cause(ctx), ended))
	}
	return outcome, nil
}

func (l Launcher) spawn(ctx context.Context, order Order) (*exec.Cmd, *net.UnixConn, error) {
	program, err := runningProgram()
	if err != nil {
		return nil, nil, err
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = theirs.Close() }()
	conn, err := unixConn(ours)
	if err != nil {
		return nil, nil, err
	}
	command := "apply"
	if order.Resume {
		command = "resume"
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Args = append([]string{os.Args[0], command, "--" + WorkerFlag}, l.Flags...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = l.Environ, l.In, l.Out, l.Err, []*os.File{theirs}
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return cmd, conn, nil
}

// runningProgram is the program of this process. On Linux it stays the same when an upgrade replaces the file.
func runningProgram() (string, error) {
	const self = "/proc/self/exe"
	if _, err := os.Stat(self); err == nil {
		return self, nil
	}
	return os.Executable()
}

func socketPair() (a, b *os.File, err error) {
	syscall.ForkLock.RLock() // not every system has SOCK_CLOEXEC
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, err
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "worker"), os.NewFile(uintptr(fds[1]), "starter"), nil
}

// unixConn replaces f, which it closes, with a connection that child processes do not inherit.
func unixConn(f *os.File) (*net.UnixConn, error) {
	defer func() { _ = f.Close() }()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	local, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(errors.New("not a local socket"), conn.Close())
	}
	return local, nil
}
