package health

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// StorageConfigRead lets Local name a share as its storage, wherever it is mounted.
var StorageConfigRead = pve.StorageFile.Read("h_storage")

// shareProblem names a share as its storage, or else by its mount point.
func (l Local) shareProblem(at string) checks.Problem {
	all, _ := config.ParseSections(l.node.answers.Text(StorageConfigRead.Name))
	entry := lists.First(all, func(s config.Section) bool { return s.Values["path"] == at })
	return pve.StorageProblem(l.node.Host, cmp.Or(entry.ID, strings.TrimPrefix(at, "/mnt/pve/")))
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
