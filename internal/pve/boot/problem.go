package boot

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// Problem names a finding about a node's next boot.
func Problem(host string, f major.Finding) checks.Problem {
	if program, ok := strings.CutPrefix(f.Name, unreadPrefix); ok {
		return forms.Problem(host, program)
	}
	p := checks.Problem{Check: "next_boot", Node: host, Subject: f.Name}
	if f.Kind == major.Blocker {
		p.Level = pve.Worse
	}
	if unit, ok := strings.CutPrefix(f.Name, "service:"); ok { // a site may do without the service
		p.Causes = []checks.Problem{pve.UnitProblem(host, unit)}
	}
	return p
}
