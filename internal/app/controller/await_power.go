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

// A run can be interrupted while a node reboots. If that node hangs, the resume switches its power off and on through
// its management controller (BMC), as the run would have done. powercycle.Granted finds the run's permission for that.

// minRebootWait is the shortest time that a rebooting node gets to respond.
const minRebootWait = 20 * time.Second

// powerCycleHungNodes power-cycles the nodes that have not returned from a reboot, if the interrupted run was allowed
// to do so. cut lists the interrupted changes; the wait for a power-cycled node starts again. The result has messages
// for the journal.
func (s *session) powerCycleHungNodes(ctx context.Context, run string, cut []event.Unfinished) (messages []string, _ error) {
	hosts := &powerCycleHosts{s: s}
	defer hosts.close()
	for i, unfinished := range cut {
		h, known := s.doc.Site.Host(unfinished.Change.Host)
		if !known || unfinished.Change.Action != module.Reboot {
			continue
		}
		power, untilPowerCycle := powercycle.Granted(ctx, hosts, run, h.Name)
		if power == nil {
			continue
		}
		if err := s.awaitNode(ctx, h, max(untilPowerCycle, minRebootWait), "was rebooting", unfinished.Since, s.notBack); err != nil {
			return messages, err
		}
		if _, err := hosts.Conn(ctx, h.Name); err == nil {
			_ = power.Revoke(ctx, hosts) // it expires in any case
			continue
		}
		if err := power.Cycle(ctx, hosts); err != nil {
			s.warn(h.Name + ": cannot power-cycle the node: " + err.Error())
			continue
		}
		s.c.View.Info("Power-cycling " + h.Name + ".")
		messages = append(messages, h.Name+": did not respond after its reboot, so it was power-cycled through its BMC at "+power.Address())
		cut[i].Since = s.c.Now()
	}
	return messages, nil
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
