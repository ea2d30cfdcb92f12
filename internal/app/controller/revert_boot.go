package controller

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// secureNextBoots is a step of `pxrun release`, before the chosen undos return drained nodes to service. If a node's next
// boot would use a kernel that is known to be bad, it tries to correct the boot loader's default. It refuses a node that stays at
// risk, unless the user accepts that problem. A node that does not answer keeps its drain record, so the next release checks it.
func (s *session) secureNextBoots(ctx context.Context, chosen []event.Pending) error {
	var refusals module.Refusals
	for _, h := range s.doc.Site.Hosts {
		if h.Node == nil || !slices.Contains(subjectsOf(chosen), h.Name) {
			continue
		}
		conn, err := s.net.Conn(ctx, h.Name)
		if err != nil {
			continue
		}
		policy := s.c.AcceptedProblems(s.doc, Request{Cluster: h.Cluster, Accept: s.req.Accept})
		accepted := func(problem string) bool { return policy.Allows(checks.Parse(problem, h.Name)) }
		err = upgrade.SecureNextBoot(ctx, conn, h.Name, accepted, func(text string) { s.c.View.Info(h.Name + ": " + text) })
		own, refused := errors.AsType[module.Refusals](err)
		if err != nil && !refused {
			return err
		}
		refusals = append(refusals, own...)
	}
	if len(refusals) > 0 {
		return Fail(engine.ExitRefused, refusals)
	}
	return nil
}
