package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/controller"
)

func notifySignals(to chan<- os.Signal) (stop func()) {
	signal.Notify(to, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(to, syscall.SIGHUP)
	}
	return func() { signal.Stop(to) }
}

// repeatedHangup reports whether a signal must not count after earlier ones. A closed terminal sends SIGHUP twice, by the shell and by the
// kernel, and systemd sends one after SIGTERM: none of them asks to stop at once.
func repeatedHangup(sig os.Signal, earlier int) bool { return sig == syscall.SIGHUP && earlier > 0 }

// errInterrupted is the cause of a context that a signal ended.
var errInterrupted = engine.ErrInterrupted

// interruptible returns a context that the first SIGINT, SIGTERM or SIGHUP ends: for commands that change nothing.
func interruptible(ctx context.Context, s Streams) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 1)
	stop := s.Signals(signals)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-signals:
			cancel(errInterrupted)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		stop()
		cancel(nil)
		<-done
	}
}

// twoStage starts to listen for interrupts. A third one ends the context, for whatever does not listen to the engine.
func twoStage(ctx context.Context, s Streams) (context.Context, *controller.Interrupts, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 3)
	stop := s.Signals(signals)
	i := controller.NewInterrupts()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; ; {
			select {
			case sig := <-signals:
				restarts := i.ExpectsRestart.Load()
				if repeatedHangup(sig, n) || restarts && sig == syscall.SIGHUP {
					continue
				}
				handsOver := i.HandsOver.Load() || restarts && sig == syscall.SIGTERM
				if handsOver {
					i.HandOver()
				}
				if n++; n > 2 || !i.Working() {
					cancel(errInterrupted)
					return
				}
				if !handsOver {
					i.C <- struct{}{}
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, i, func() {
		stop()
		cancel(nil)
		<-done
	}
}
