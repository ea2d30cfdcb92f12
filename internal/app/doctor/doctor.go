// Package doctor checks an installation of pxrun on this machine, and collects the fault report of a cluster.
package doctor

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/internal/app/scheduler"
)

// Installation is pxrun as one user runs it.
type Installation struct {
	Program, Version string
	Path             string // the variable PATH
	Home             string
	Agent            string // the socket of the SSH agent
	StateDir         string
	Flags            string          // what a suggested command needs to find StateDir
	Labs             func() []string // see journal.Store
}

// Finding has the form of the results of "schedule check".
type Finding = scheduler.Finding

func ok(subject, detail string) Finding {
	return Finding{Status: scheduler.CheckOK, Subject: subject, Detail: detail}
}

func warning(subject, detail, fix string) Finding {
	return Finding{Status: scheduler.CheckWarning, Subject: subject, Detail: detail, Fix: fix}
}

func failure(subject, detail, fix string) Finding {
	return Finding{Status: scheduler.CheckFailed, Subject: subject, Detail: detail, Fix: fix}
}

// Check runs all checks.
func (i Installation) Check(ctx context.Context) []Finding {
	all := slices.Concat(i.checkProgram(), i.checkState(), i.checkSSH(ctx), i.checkServices(ctx))
	if _, err := os.Stat("/etc/pve/local"); err == nil {
		all = append(all, ok("machine",
			"this is a Proxmox VE node; to upgrade its cluster from here, see docs/guides/unattended.md#run-pxrun-on-the-nodes"))
	}
	return all
}

func (i Installation) checkProgram() []Finding {
	all := []Finding{ok("program", i.Program+", version "+i.Version)}
	var copies []string
	for _, dir := range filepath.SplitList(i.Path) {
		file := filepath.Join(dir, "pxrun")
		if executable(file) && !slices.ContainsFunc(copies, func(seen string) bool { return sameFile(seen, file) }) {
			copies = append(copies, file)
		}
	}
	switch {
	case len(copies) == 0:
		all = append(all, warning("PATH", "pxrun was not found", "add "+filepath.Dir(i.Program)+" to PATH"))
	case len(copies) > 1:
		all = append(all, warning("PATH", copies[0]+" hides "+copies[1], "keep only one copy of pxrun: the copy that you update"))
	case !sameFile(copies[0], i.Program):
		all = append(all, warning("PATH", "typing pxrun starts another copy, "+copies[0], "keep only one copy of pxrun: the copy that you update"))
	}
	return all
}

func executable(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

func sameFile(a, b string) bool {
	x, _ := os.Stat(a) // SameFile is false for nil
	y, _ := os.Stat(b)
	return os.SameFile(x, y)
}
