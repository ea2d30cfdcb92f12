package guest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// What the HA manager does with guests. Each of these runs in its name, as a task of the node.

// serviceOf reads "vm:100" or "ct:201".
func serviceOf(sid string) (*kind, int, error) {
	name, number, _ := strings.Cut(sid, ":")
	id, err := parseID(number)
	switch {
	case err != nil:
	case name == vm.sid:
		return vm, id, nil
	case name == ct.sid:
		return ct, id, nil
	}
	return nil, 0, fmt.Errorf("unable to parse service id '%s'", sid)
}

// service finds the host and the guest of a call.
func (w *World) service(ctx context.Context, node, sid string) (*actor, *kind, int, error) {
	k, id, err := serviceOf(sid)
	if err != nil {
		return nil, nil, 0, err
	}
	h := w.Host(node)
	if h == nil {
		return nil, nil, 0, fmt.Errorf("no such cluster node '%s'", node)
	}
	return h.byDaemon(ctx), k, id, nil
}

// Running reports whether a guest runs on a node.
func (w *World) Running(node, sid string) bool {
	a, _, id, err := w.service(context.Background(), node, sid)
	return err == nil && a.runs(id)
}

// Start starts a guest whose config lies on the node. One that runs already is no error.
func (w *World) Start(ctx context.Context, node, sid string) error {
	a, k, id, err := w.service(ctx, node, sid)
	if err != nil || a.runs(id) {
		return err
	}
	return a.startInTask(ctx, k, id)
}

func (a *actor) startInTask(ctx context.Context, k *kind, id int) error {
	_, err := a.node.Tasks().Background(ctx, &pvetool.Task{Kind: k.task + "start", ID: strconv.Itoa(id)}, worker(func(ctx context.Context, say func(string)) error {
		return a.launch(ctx, k, id, startOptions{}, say)
	}))
	return err
}

// haShutdown is the HA manager's timeout, whatever the guest's config says (pve-ha-manager 5.2.0, Resources/PVEVM.pm and PVECT.pm).
const haShutdown = time.Minute

// Shutdown shuts a guest down. After the timeout a machine is stopped by force and a container keeps running. A timeout of 0 is a hard
// stop, a negative one is the default.
func (w *World) Shutdown(ctx context.Context, node, sid string, timeout time.Duration) error {
	a, k, id, err := w.service(ctx, node, sid)
	if err != nil || !a.runs(id) {
		return err
	}
	name := k.task + "shutdown"
	if timeout == 0 {
		name = k.task + "stop"
	}
	if timeout < 0 {
		timeout = haShutdown
	}
	_, err = a.node.Tasks().Background(ctx, &pvetool.Task{Kind: name, ID: strconv.Itoa(id)}, worker(func(ctx context.Context, say func(string)) error {
		unlock, err := a.lockFile(ctx, k, id) // a reboot under way ends first
		if err != nil {
			return err
		}
		defer unlock()
		conf, err := a.load(k, id)
		if err != nil {
			return err
		}
		if err := locked(k, conf); err != nil { // pve-container, Status.pm, vm_shutdown; qemu-server, _do_vm_stop
			return err
		}
		return a.powerDown(ctx, k, id, timeout, k == vm, say)
	}))
	return err
}

// Migrate moves a guest with its local disks. A container, or a VM that is relocated, is first shut down in a task of
// its own; the LRM of the target starts it.
func (w *World) Migrate(ctx context.Context, node, sid, target string, online bool) error {
	a, k, id, err := w.service(ctx, node, sid)
	if err != nil {
		return err
	}
	if err := a.identityRefusal(k, id, target); err != nil { // before the guest stops (pve-ha-manager, assert_migration_target)
		return err
	}
	if k == ct || !online {
		online = false
		_ = w.Shutdown(ctx, node, sid, haShutdown) // its task has the error, and the migration is refused
	}
	// The HA manager sets force and with-local-disks for machines (reference §5.5).
	m := &migration{actor: a, k: k, id: id, target: target, online: online, force: true, withDisks: true, timeout: haShutdown}
	if err := m.refusal(func(string) {}); err != nil {
		return err
	}
	_, err = a.node.Tasks().Background(ctx, &pvetool.Task{Kind: k.migrateTask(), ID: strconv.Itoa(id)}, worker(m.do))
	return err
}
