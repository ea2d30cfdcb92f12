package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// haStartsEvery is the interval and the time limit of a check. With the notifier's delay, it must stay within a minute.
const haStartsEvery = 15 * time.Second

// HAStarts reports the guests that the HA manager fails to start. The manager retries for minutes before its status
// shows an error, so HAStarts reads the result of each guest's last start task instead.
type HAStarts struct {
	node   string
	guests []guest.Guest
	ticker *time.Ticker
}

// NewHAStarts prepares to watch some guests. It reads the HA manager's status on the given node.
func NewHAStarts(node string, guests ...guest.Guest) *HAStarts {
	return &HAStarts{node: node, guests: guests, ticker: time.NewTicker(haStartsEvery)}
}

// WatchHAServices watches the starts of some HA services, such as "vm:100", until stop is called.
func WatchHAServices(ctx context.Context, t Starter, node string, sids []string) (stop func()) {
	guests := lists.Map(sids, func(sid string) guest.Guest { return guest.Named(ha.Guest{SID: sid}) })
	return NewHAStarts(node, guests...).Watch(ctx, t)
}

// Watch checks the guests in the background until stop is called. All calls share one interval.
func (w *HAStarts) Watch(ctx context.Context, t Starter) (stop func()) {
	if len(w.guests) == 0 {
		return func() {}
	}
	stopped := make(chan struct{})
	var watcher conc.WaitGroup
	watcher.Go(func() {
		for anyDown := false; ; {
			select {
			case <-w.ticker.C:
				anyDown = w.checkGuests(ctx, t)
			case <-stopped:
				if anyDown { // the work may have ended because the guest is now running
					w.checkGuests(ctx, t)
				}
				return
			}
		}
	})
	return func() {
		close(stopped)
		watcher.Wait()
	}
}

// checkGuests records the state of the guests. It ignores failed reads, because the watched work verifies its own result.
func (w *HAStarts) checkGuests(ctx context.Context, t Starter) (anyDown bool) {
	ctx, cancel := context.WithTimeout(transport.Afresh(ctx), haStartsEvery)
	defer cancel()
	conn, err := t.Conn(ctx, w.node)
	if err != nil {
		return false
	}
	state, err := ha.Read(ctx, w.node, conn)
	if err != nil {
		return false
	}
	for _, g := range w.guests {
		service, _ := state.Service(g.SID())
		listed, _ := state.Guest(g.SID())
		g.Name = cmp.Or(g.Name, listed.Name)
		g.Node = service.Node
		g.Managed.Service = service
		switch {
		case service.Running:
			RecordRecovery(t, g.Node, g)
		case service.FailedOn != "" || slices.Contains([]string{"started", "error"}, service.State):
			anyDown = checkHAStart(ctx, t, g, state.Now) || anyDown
		}
	}
	return anyDown
}

// checkHAStart asks the node of a guest that the HA manager has not confirmed as running, and records the answer.
func checkHAStart(ctx context.Context, t Starter, g guest.Guest, now time.Time) (down bool) {
	conn, err := t.Conn(ctx, g.Node)
	if err != nil {
		return false
	}
	running, err := guest.Runs(ctx, conn, g)
	if err != nil {
		return false
	}
	if running {
		RecordRecovery(t, g.Node, g)
		return false
	}
	cause := recentStartFailure(ctx, conn, g, now)
	if node := g.Managed.Service.FailedOn; cause == nil && node != "" {
		cause = fmt.Errorf("the HA manager has failed to start the guest on %s", node)
	}
	if cause != nil {
		RecordFailedStart(t, g.Node, g, cause)
	}
	return cause != nil
}

// recentStartFailure returns the error of a guest's last start task, if that task has failed within the last minute.
func recentStartFailure(ctx context.Context, conn transport.Conn, g guest.Guest, now time.Time) error {
	r, err := conn.Run(ctx, transport.Command{Script: lastTaskScript, Argv: []string{strconv.Itoa(g.ID), "qmstart|vzstart"}})
	if task, _ := tasklog.ParseLast(string(r.Stdout)); err == nil && task.Failed() && now.Sub(task.End) < time.Minute {
		return errors.New(task.Result)
	}
	return nil
}
