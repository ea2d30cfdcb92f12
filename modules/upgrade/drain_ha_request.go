package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The HA manager learns a round later than the cluster that a node is back, and longer after a change of its master.
// Until then, ha-manager refuses to enable the node's maintenance mode (pve-ha-manager 5.2.7, CLI/ha_manager.pm), and
// older versions drop the request. "disable" is refused only for a node that the manager does not list at all.

// maintenance asks to "enable" or "disable" the node's maintenance mode, as soon as the HA manager takes that request.
// seen is the caller's recent reading, or nil.
func (f *evacuation) maintenance(ctx context.Context, t module.Target, verb string, seen *ha.State) error {
	argv := []string{"ha-manager", "crm-command", "node-maintenance", verb, f.node}
	obstacle := func(ctx context.Context) (err error) {
		s := seen
		if seen = nil; s == nil {
			s, err = f.read(ctx, t)
		}
		if err != nil {
			return err
		}
		return takesRequest(s.Manager, f.node, verb)
	}
	request := func(waiting context.Context) error {
		if err := obstacle(waiting); err != nil {
			return err
		}
		_, err := members.Run(ctx, t, f.actor, strings.Join(argv, " "), transport.Command{Argv: argv, Timeout: time.Minute})
		if err != nil && obstacle(transport.Afresh(waiting)) == nil { // Otherwise the node's state has changed since the reading.
			return module.Fatal(err)
		}
		return err
	}
	return t.WaitFor(ctx, module.Condition{Name: "the HA manager sees " + f.node, Check: request, Timeout: takeUpWithin, Every: 2 * time.Second})
}

// takesRequest returns nil if the HA manager would act on a request to "enable" or "disable" a node's maintenance mode.
func takesRequest(m *ha.Manager, node, verb string) error {
	state := m.Nodes[node]
	isRequested := state == "maintenance" && slices.Contains(m.Maintenance, node)
	if state == "online" || isRequested || (verb == "disable" && state != "") {
		return nil
	}
	return fmt.Errorf("the HA manager reports %s as %s (check: ha-manager status)", node, cmp.Or(state, "not tracked"))
}
