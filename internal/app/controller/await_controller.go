package controller

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// controllerWithin is how long an automatic resume waits for the node that the dead controller ran on.
const controllerWithin = 10 * time.Minute

// awaitController makes an automatic resume wait for the node on which the run's last process ran.
//
// Suppose that pxrun runs on pve1 and has drained pve2 when pve1 loses power. Another controller takes the run over. Its
// gates would find pve1 down and end the run with pve2 still drained, although pve1 may be back in a minute.
func (s *session) awaitController(ctx context.Context, m journal.Meta, past event.History) error {
	owner := m.Controller
	if len(m.Resumed) > 0 {
		owner = m.Resumed[len(m.Resumed)-1].Controller
	}
	name, _, _ := strings.Cut(machineOf(owner), ".") // root@pve1.example.com gives pve1
	h, known := s.doc.Site.Host(name)
	// If the run itself has rebooted that node, awaitRecovery has already waited for it.
	interrupted := goesOn(past)
	awaited := slices.ContainsFunc(interrupted, func(u event.Unfinished) bool {
		return u.Change.Host == name && u.Change.Action == module.Reboot
	})
	ranOnNode := known && m.Cluster != "" && h.Cluster == m.Cluster
	if !s.req.unattended() || awaited || !ranOnNode {
		return nil
	}
	return s.awaitNode(ctx, h, controllerWithin, "was the controller", past.Last, s.notBack)
}
