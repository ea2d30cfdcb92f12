package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// startOnceScript starts a guest unless the node's boot has already started it. It removes a backup lock from a
// stopped guest, because no backup can have survived the stop.
var startOnceScript = guest.StartFunc + guest.RunningFunc + awaitBootScript + `if running_guests | grep -qx "$3"; then
	[ "$1" = qm ] && qm status "$2" | grep -q prelaunch || exit 0 # a backup's QEMU does not run the guest
elif [ "$4" = backup ]; then
	"$1" unlock "$2"
fi
start_guest "$1" "$2"`

func (r clusterRestore) start(ctx context.Context, t module.Target, stage []guest.Guest) error {
	const atOnce = 4 // for each node
	starts := pool.New().WithErrors().WithMaxGoroutines(atOnce * len(r.up))
	begun := make([]bool, len(stage))
	var delay time.Duration
	for i, g := range stage {
		delay = max(delay, g.Startup.Up)
		starts.Go(func() error {
			err := r.startOne(ctx, t, g)
			begun[i] = err == nil
			return err
		})
	}
	failed := starts.Wait()
	err := t.WaitFor(ctx, module.Condition{Name: "the guests are running", Timeout: r.args.StartWithin, Check: func(ctx context.Context) error {
		now := readPowerNodes(ctx, t, r.up, powerReadTimeout)
		for i, g := range stage {
			if begun[i] && !now.runs(g) {
				return fmt.Errorf("%s is not running", g)
			}
		}
		return nil
	}})
	if err := onlyWarn(ctx, t, errors.Join(failed, err)); err != nil {
		return err
	}
	return t.Sleep(ctx, delay)
}

func (r clusterRestore) startOne(ctx context.Context, t module.Target, g guest.Guest) error {
	if r.usable(g.Node) {
		if err := awaitTests(ctx, t, g.Node, "the storages of "+g.String(), startTests(r.servers, g)); err != nil {
			return err
		}
	}
	if g.ByHA() && g.Lock == "backup" && r.usable(g.Node) {
		unlock := transport.Command{Argv: []string{g.Kind.Tool(), "unlock", strconv.Itoa(g.ID)}, Mutates: true, Timeout: time.Minute}
		if err := runOn(ctx, t, g.Node, "unlock "+g.String(), unlock); err != nil {
			return err
		}
	}
	if g.ByHA() && g.Managed.Service.State == "error" {
		if err := r.clearError(ctx, t, g); err != nil {
			return err
		}
	}
	if g.ByHA() {
		return setHAState(ctx, t, r.site.From, g.SID(), "started")
	}
	return runOn(ctx, t, g.Node, "start "+g.String(), transport.Command{
		Script: startOnceScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID(), g.Lock}, Mutates: true, Timeout: awaitBootLimit + r.args.StartWithin,
	})
}

// clearError takes a resource out of the state error, where HA puts it if its storage was late at the boot.
func (r clusterRestore) clearError(ctx context.Context, t module.Target, g guest.Guest) error {
	note := power.Append(power.Record{{Stop: module.WallTime(t).Unix(), Kind: power.HAState, Name: g.SID()}: false})
	if err := runOnEach(ctx, t, r.up, "write the shutdown record", note); err != nil {
		return err
	}
	if err := setHAState(ctx, t, r.site.From, g.SID(), "disabled"); err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{Name: g.String() + " has left the HA error state", Timeout: r.args.StartWithin, Check: func(ctx context.Context) error {
		now := readPowerView(ctx, t, []string{r.site.From}, powerReadTimeout)
		if again, _ := now.site.Guest(g.ID); !again.Managed.Known || again.Managed.Service.State == "error" {
			return errors.New("the HA manager has not processed the change yet")
		}
		return nil
	}})
}

// startsUnwanted reports whether the boot starts a guest that did not run, because the stop could not turn off its onboot.
func (r clusterRestore) startsUnwanted(g guest.Guest) bool {
	return g.OnBoot && !r.record.Has(power.Ran, g.SID())
}

const stopStrayScript = guest.RunningFunc + awaitBootScript + `running_guests | grep -qx "$3" || exit 0
exec "$1" shutdown "$2"`

func (r clusterRestore) restoreOnboot(ctx context.Context, t module.Target, g guest.Guest) error {
	if r.startsUnwanted(g) {
		return runOn(ctx, t, g.Node, "shut down "+g.String(), transport.Command{
			Script: stopStrayScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID()}, Mutates: true, Timeout: awaitBootLimit,
		})
	}
	return runOn(ctx, t, g.Node, "turn on onboot of "+g.String(), restoreOnbootCommand(g))
}
