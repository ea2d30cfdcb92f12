package controller

import (
	"context"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/powercycle"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A run reboots pve2 and is interrupted, and pve2 hangs in its boot. If the site allows it, the run would have switched
// the node off and on through its management controller (BMC). It has left a grant for that: the permission for one power
// cycle, with the time at which it is due. The resume uses that grant in the run's place.

// minRebootWait is the shortest time that a rebooting node gets to respond.
const minRebootWait = 20 * time.Second

// powerCycleHungNodes uses the grant of each interrupted reboot whose node hangs, and returns messages for the journal. After a
// power cycle it sets the change's Since to now, so that the caller's wait for the node starts again.
func (s *session) powerCycleHungNodes(ctx context.Context, run string, interrupted []event.Unfinished) (messages []string, _ error) {
	hosts := &powerCycleHosts{s: s}
	defer hosts.close()
	for i, unfinished := range interrupted {
		node, known := s.doc.Site.Host(unfinished.Change.Host)
		if !known || unfinished.Change.Action != module.Reboot {
			continue
		}
		grant, dueIn := powercycle.Granted(ctx, hosts, run, node.Name)
		if grant == nil {
			continue
		}
		// This waits until the node is back or the time is up. It fails only if ctx is cancelled.
		if err := s.awaitNode(ctx, node, max(dueIn, minRebootWait), "was rebooting", unfinished.Since, s.notBack); err != nil {
			return messages, err
		}
		if cycled := s.powerCycleIfUnreachable(ctx, hosts, node.Name, grant); cycled {
			messages = append(messages,
				node.Name+": did not respond after its reboot, so it was power-cycled through its BMC at "+grant.Address())
			interrupted[i].Since = s.c.Now()
		}
	}
	return messages, nil
}

func (s *session) powerCycleIfUnreachable(ctx context.Context, hosts *powerCycleHosts, node string, grant *powercycle.Switch) bool {
	if _, err := hosts.Conn(ctx, node); err == nil {
		_ = grant.Revoke(ctx, hosts) // the grant expires in any case
		return false
	}
	if err := grant.Cycle(ctx, hosts); err != nil {
		s.warn(node + ": cannot power-cycle the node: " + err.Error())
		return false
	}
	s.c.View.Info("Power-cycling " + node + ".")
	return true
}

// powerCycleHosts implements powercycle.Hosts for use before the engine has connected.
type powerCycleHosts struct {
	s    *session
	mu   sync.Mutex
	open []transport.Conn
}

func (d *powerCycleHosts) Site() *inventory.Site { return d.s.doc.Site }

func (d *powerCycleHosts) Conn(ctx context.Context, host string) (transport.Conn, error) {
	h, _ := d.Site().Host(host)
	conn, err := d.s.net.Open(ctx, h)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.open = append(d.open, conn)
	}
	return conn, err
}

func (d *powerCycleHosts) close() {
	for _, conn := range d.open {
		_ = conn.Close() // every command has answered
	}
}
