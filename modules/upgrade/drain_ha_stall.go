package upgrade

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The migration of a VM that writes memory faster than the network carries it never ends. This file cancels such a migration
// of the HA manager. On a node in maintenance mode, the manager would begin the next one in the same round (pve-ha-manager 5.2.0,
// Manager.pm, next_state_migrate_relocate and next_state_started). So a drain first suspends HA for the VM.

// migrationTask matches the title of the process that migrates a VM (pve-common 9.2.1, RESTEnvironment.pm, fork_worker).
func migrationTask(sid string) string {
	return "^task UPID:.*:qmigrate:" + strings.TrimPrefix(sid, "vm:") + ":"
}

// hasStalled reports whether a VM's migration has run for longer than limit. elapsed is the time since the manager ordered it.
// That may include a wait for a free worker, so the age of the process decides.
func hasStalled(ctx context.Context, t module.Target, sid string, svc ha.Service, elapsed, limit time.Duration) bool {
	if svc.State != "migrate" || elapsed < limit {
		return false
	}
	older := strconv.Itoa(int(limit.Seconds()))
	_, err := members.Exec(ctx, t, svc.Node, transport.Command{Argv: []string{"pgrep", "-O", older, "-f", migrationTask(sid)}})
	return err == nil
}

// cancelScript ends the task that matches $1, and waits for its cleanup. The API's stop would kill the task after five
// seconds, and leave the VM locked (pve-common 9.2.1, RESTEnvironment.pm, kill_process_group).
const cancelScript = `pkill -TERM -f "$1"
while pgrep -f "$1" >/dev/null; do sleep 1; done`

func cancelMigration(ctx context.Context, t module.Target, node, sid string) error {
	cancel := transport.Command{Script: cancelScript, Argv: []string{migrationTask(sid)}, Mutates: true, Timeout: 3 * time.Minute}
	return runOn(ctx, t, node, "cancel the migration of "+sid, cancel)
}

// findStalled returns a VM whose migration from the node has stalled, or nil.
func (f *evacuation) findStalled(ctx context.Context, t module.Target, s *ha.State) *guest.Guest {
	for _, sid := range slices.Sorted(maps.Keys(f.started)) {
		svc, _ := s.Service(sid)
		g, known := f.drain.w.Guest(guest.Named(ha.Guest{SID: sid}).ID)
		if known && svc.Node == f.node && hasStalled(ctx, t, sid, svc, s.Now.Sub(f.started[sid]), f.drain.args.Move) {
			return &g
		}
	}
	return nil
}

// endStall cancels a migration, and applies on_stall.
func (f *evacuation) endStall(ctx context.Context, t module.Target, g guest.Guest) error {
	if err := f.suspendAndCancel(ctx, t, g); err != nil {
		return err
	}
	if stayed, err := f.drain.runs(ctx, t, g); !stayed { // It may have arrived at the last moment.
		return err
	}
	m := mover{emptying: f.drain, guest: g}
	return m.stall(ctx, t, &moves.StallError{Guest: g.String(), After: f.drain.args.Move, Progress: "see its task log"})
}

// suspendAndCancel notes the suspension in the drain record, from which a release or the drain's last undo ends it.
func (f *evacuation) suspendAndCancel(ctx context.Context, t module.Target, g guest.Guest) error {
	l, err := readLedger(ctx, t, f.node)
	if l == nil {
		return errors.Join(err, errors.New(f.node+": cannot read "+ledgerFile))
	}
	suspended := map[string]string{g.SID(): g.Managed.State}
	maps.Copy(suspended, l.Ignored)
	l.Ignored = suspended
	if err := writeLedger(ctx, t, *l); err != nil {
		return err
	}
	if err := f.drain.planSuspendHA(g).Apply(ctx, t); err != nil {
		return err
	}
	return cancelMigration(ctx, t, f.node, g.SID())
}

// cancelAll keeps the migrations of a drain that has run out of time from outliving it.
func (f *evacuation) cancelAll(ctx context.Context, t module.Target) error {
	s, err := f.read(ctx, t)
	for _, g := range f.drain.w.Guests {
		if err != nil {
			break
		}
		if svc, _ := s.Service(g.SID()); svc.Node == f.node && svc.State == "migrate" && g.Managed.State == "started" {
			err = f.suspendAndCancel(ctx, t, g)
		}
	}
	return err
}
