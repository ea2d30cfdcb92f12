package background

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"golang.org/x/sys/unix"
)

// starterFD is the worker's end of the socket pair.
const starterFD = 3

// Worker is this process, if a Launcher has started it.
type Worker struct {
	Order
	conn     *net.UnixConn
	watching sync.WaitGroup

	mu                  sync.Mutex
	detached, abandoned bool
}

// Accept reads the order. interrupt is called if the starter gives up or dies before the run has detached. The caller must call Finish.
func Accept(interrupt context.CancelCauseFunc) (*Worker, error) {
	if _, err := unix.Getsockname(starterFD); err != nil {
		return nil, controller.Invalid("--%s is internal: use --detach", WorkerFlag)
	}
	conn, err := unixConn(os.NewFile(starterFD, "starter"))
	if err != nil {
		return nil, err
	}
	w := &Worker{conn: conn}
	if err = json.NewDecoder(conn).Decode(&w.Order); err == nil && w.Request.Saved != nil {
		err = w.Request.Saved.Parse()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the request: %w", err), conn.Close())
	}
	_ = os.WriteFile("/proc/self/comm", []byte("pxrun"), 0o600) // else ps on Linux shows "exe"
	w.watching.Go(func() {
		_, _ = io.Copy(io.Discard, conn)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.abandoned = !w.detached; w.abandoned {
			interrupt(engine.ErrInterrupted)
		}
	})
	return w, nil
}

// Detach leaves the starter's session and streams, and lets Start return. lastOutput is called while the streams are still there.
func (w *Worker) Detach(run *journal.Run, lastOutput func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.abandoned {
		return engine.ErrInterrupted
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = null.Close() }()
	log, err := os.OpenFile(filepath.Join(run.Dir(), journal.StderrLog), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	if _, err := unix.Setsid(); err != nil {
		return fmt.Errorf("start a session: %w", err)
	}
	lastOutput()
	for fd, f := range []*os.File{null, null, log} {
		if err := unix.Dup2(int(f.Fd()), fd); err != nil {
			return fmt.Errorf("redirect descriptor %d: %w", fd, err)
		}
	}
	w.detached = true
	w.report(Outcome{Detached: true, Run: run.ID()})
	return nil
}

// Detached reports whether the starter's streams are gone.
func (w *Worker) Detached() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.detached
}

// Finish reports the end to a starter that still waits.
func (w *Worker) Finish(outcome Outcome) {
	if !w.Detached() {
		w.report(outcome)
	}
	w.watching.Wait()
}

// report ignores a starter that has gone: the journal has the outcome too.
func (w *Worker) report(outcome Outcome) {
	outcome.PID = os.Getpid()
	_ = json.NewEncoder(w.conn).Encode(outcome)
	_ = w.conn.Close()
}
