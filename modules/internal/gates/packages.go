package gates

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// RefuseObjection refuses an installation. No acceptance lifts that: its override is a choice of packages or a limit.
func RefuseObjection(host, gate string, o packages.Objection) *module.Refusal {
	if objectionProblem(host, o).RisksOutage() {
		o.Override = permit.Permission{}
	}
	r := o.Refusal(host, gate)
	r.Problem = objectionProblem(host, o).Name()
	return r
}

// objectionProblem gives a lack of space the name that status has for it.
func objectionProblem(host string, o packages.Objection) checks.Problem {
	switch {
	case o.ESP != "":
		return health.ESPProblem(host, o.ESP)
	case o.Disk.Mount != "":
		return health.FileSystem{Mount: o.Disk.Mount, Total: 100, Used: o.Disk.Percent}.Problem(host)
	}
	return checks.Problem{Check: "apt", Node: host, Subject: o.About}
}
