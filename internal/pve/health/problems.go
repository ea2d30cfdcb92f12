package health

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// The other shared names of problems are in problems.go of the packages pve and ceph.

// Problem names a file system that has too little room.
func (fs FileSystem) Problem(node string) checks.Problem {
	level := StorageUse{Total: fs.Total, Used: fs.Used}.level()
	return checks.Problem{Check: "disk", Node: node, Subject: fs.Mount, Level: level}
}

// ESPProblem names an EFI system partition that is too full for another kernel.
func ESPProblem(node, uuid string) checks.Problem {
	return checks.Problem{Check: "esp", Node: node, Subject: uuid}
}

// Problem names a storage that is too full. The name of a shared one has no node.
func (u StorageUse) Problem(storage string, shared bool) checks.Problem {
	p := checks.Problem{Check: checkStorageFull, Subject: storage, Level: u.level()}
	if !shared {
		p.Node = u.Node
	}
	return p
}

// host is the inventory's name of a member.
func (r *Report) host(name string) string { return pve.HostOf(r.states, name) }

// Offline gives the problem of each of the named members that is switched off.
func (r Report) Offline(names ...string) (all []checks.Problem) {
	for _, name := range names {
		if slices.ContainsFunc(r.Lost, func(l pve.Lost) bool { return !l.Answers && slices.Contains(l.Names, name) }) {
			all = append(all, pve.OfflineProblem(r.host(name)))
		}
	}
	return all
}

const checkStorageFull = "storage_full"

// Problems are the findings of health and maintenance, as WithPolicy leaves them.
func (r Report) Problems(policy checks.Policy) []pve.Finding {
	r = r.WithPolicy(policy)
	if r.Maintenance == nil {
		return r.Findings
	}
	return slices.Concat(r.Findings, r.Maintenance.Findings)
}

// WithPolicy gives each finding its Name, and sets Accepted where the policy excuses it. Call it before Folded.
func (r Report) WithPolicy(policy checks.Policy) Report {
	judge := func(f pve.Finding) pve.Finding {
		why, _ := policy.Excuses(f.Problem())
		f.Name = f.Problem().Name()
		f.Accepted = why.Text
		return f
	}
	r.Findings = lists.Map(r.Findings, judge)
	if r.Maintenance != nil {
		maintenance := *r.Maintenance
		maintenance.Findings = lists.Map(maintenance.Findings, judge)
		r.Maintenance = &maintenance
	}
	return r
}
