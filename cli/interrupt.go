package cli

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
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
	return listen(ctx, s, func(ctx context.Context, signals <-chan os.Signal) {
		select {
		case <-signals:
		case <-ctx.Done():
		}
	})
}

// twoStage starts to listen for interrupts. One that the engine does not take ends the context: a third one, or one that
// comes while the run is closed.
func twoStage(ctx context.Context, s Streams) (context.Context, *controller.Interrupts, func()) {
	i := controller.NewInterrupts()
	ctx, stop := listen(ctx, s, func(ctx context.Context, signals <-chan os.Signal) {
		var taken <-chan time.Time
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
					return
				}
				if !handsOver {
					i.C <- struct{}{}
					taken = time.After(reactWithin)
				}
			case <-taken:
				if len(i.C) > 0 {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, i, stop
}

// reactWithin is how long an interrupt may go without an effect.
const reactWithin = time.Second

// listen returns a context that ends when await has heard enough signals.
func listen(parent context.Context, s Streams, await func(context.Context, <-chan os.Signal)) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals, over := make(chan os.Signal, 3), make(chan struct{})
	stop := s.Signals(signals)
	var listening sync.WaitGroup
	listening.Go(func() {
		if await(ctx, signals); ctx.Err() == nil {
			cancel(errInterrupted)
			s.offerToQuit(signals, over)
		}
	})
	return ctx, sync.OnceFunc(func() {
		stop()
		cancel(nil)
		close(over)
		listening.Wait()
	})
}

// offerToQuit answers a person whose interrupt has not ended the command yet. Whatever it waits for, the next Ctrl-C ends
// it. Those that came before the offer do not count.
func (s Streams) offerToQuit(signals <-chan os.Signal, over <-chan struct{}) {
	if s.quit == nil || s.remark == nil {
		return
	}
	var telling sync.WaitGroup
	defer telling.Wait()
	for offer := time.After(reactWithin); ; {
		select {
		case <-offer:
			offer = nil
			telling.Go(func() { s.remark("Interrupted: cleaning up. Interrupt again to quit immediately.") }) // the output may be stalled
		case sig := <-signals:
			if offer == nil && sig == os.Interrupt {
				s.quit()
			}
		case <-over:
			return
		}
	}
}
