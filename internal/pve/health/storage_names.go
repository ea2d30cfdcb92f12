package health

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// shareProblem names a share as its storage if Proxmox VE has mounted it, else by its mount point.
func shareProblem(node, at string) checks.Problem {
	return pve.StorageProblem(node, strings.TrimPrefix(at, "/mnt/pve/"))
}

// nameDeadStorage gives the symptoms of a storage one name for each node, or one for all if it is dead on all.
func (r *Report) nameDeadStorage(s Storage) {
	var symptoms []*checks.Problem
	var deadOn []string
	for i := range r.Findings {
		p := &r.Findings[i].Fault
		if p.Check == "storage" && (p.Subject == s.ID || p.Subject == s.path) {
			symptoms = append(symptoms, p)
			deadOn = lists.AppendNew(deadOn, p.Node)
		}
	}
	names := pve.StorageProblems(s.ID, deadOn, s.users)
	for _, p := range symptoms {
		*p = lists.First(names, func(name checks.Problem) bool { return name.Node == "" || name.Node == p.Node })
	}
}
