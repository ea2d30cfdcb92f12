package gates

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// RefuseObjection refuses an installation. The problem cannot be accepted: its override is a choice of packages or a limit.
func RefuseObjection(host, gate string, o packages.Objection) *module.Refusal {
	return permit.With(&module.Refusal{
		Host: host, Gate: gate, Saw: o.Saw, Want: o.Want, Look: o.Look, Fix: o.Fix,
		Problem: checks.Problem{Check: "apt", Node: host, Subject: o.About}.Name(),
	}, o.Override)
}
