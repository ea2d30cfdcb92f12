package health

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// StorageConfigRead lets Local name a share as its storage, wherever it is mounted.
var StorageConfigRead = pve.StorageFile.Read("h_storage")

// shareProblem names a share as its storage, or else by its mount point.
func (l Local) shareProblem(at string) checks.Problem {
	all, _ := config.ParseSections(l.node.answers.Text(StorageConfigRead.Name))
	entry := lists.First(all, func(s config.Section) bool { return s.Values["path"] == at })
	return pve.StorageProblem(l.node.Host, cmp.Or(entry.ID, strings.TrimPrefix(at, "/mnt/pve/")))
}

// NameDeadStorage gives the symptoms of a storage one name for each node, or one for all if it is dead on all its users. It returns
// the nodes with symptoms.
func NameDeadStorage(found []pve.Finding, entry config.Section, users []string) (deadOn []string) {
	var symptoms []*checks.Problem
	for i := range found {
		p := &found[i].Fault
		if p.Check == "storage" && (p.Subject == entry.ID || p.Subject == entry.Values["path"]) {
			symptoms = append(symptoms, p)
			deadOn = lists.AppendNew(deadOn, p.Node)
		}
	}
	names := pve.StorageProblems(entry.ID, deadOn, len(lists.SortedSet(users, deadOn)))
	for _, p := range symptoms {
		*p = lists.First(names, func(name checks.Problem) bool { return name.Node == "" || name.Node == p.Node })
	}
	return deadOn
}

// UnusableStorages judges the node's list of storages, or the error that came instead. A finding's Subject is the storage, or
// "unread" if none can be blamed.
func (l Local) UnusableStorages(states []storage.State, unlisted error) (found []pve.Finding) {
	const hangs = "pvesm status does not respond: a storage hangs"
	add := func(id, saw string) {
		found = append(found, pve.Finding{
			Severity: pve.Critical, Node: l.node.Host, Check: "storage", Subject: id, Fault: pve.StorageProblem(l.node.Host, id),
			Saw: saw, Look: "pvesm status", Remedy: "fix the storage, or disable it",
		})
	}
	if storage.TimedOut(unlisted) {
		for _, f := range l.Findings() {
			if f.Check == CheckShares {
				add(f.Problem().Subject, hangs)
			}
		}
		if len(found) == 0 {
			add(subjectUnread, hangs)
		}
	} else if unlisted != nil {
		add(subjectUnread, unlisted.Error())
	}
	for _, s := range states {
		if s.Status == "inactive" {
			add(s.ID, "storage "+s.ID+" is inactive")
		}
	}
	return found
}
