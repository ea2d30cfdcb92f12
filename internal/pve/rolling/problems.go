package rolling

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
)

// VotesProblem is a cluster that has no quorum without a node.
func VotesProblem(node string) checks.Problem { return checks.Problem{Check: "votes", Node: node} }

// CephStopProblem is a Ceph that cannot spare a node.
func CephStopProblem(node string) checks.Problem {
	return checks.Problem{Check: "ceph_stop", Node: node}
}

// GuestProblem is a guest, given as "vm:104", that keeps its node from going down.
func GuestProblem(sid string) checks.Problem {
	return checks.Problem{Check: "guest", Subject: strings.Replace(sid, ":", "", 1)}
}

// Name is the name of the block's problem.
func (b Block) Name() string {
	p := checks.Problem{Check: "drain", Node: b.Node, Subject: string(b.Gate)}
	words := strings.Fields(b.Guest)
	switch {
	case b.Problem != "":
		return b.Problem
	case len(words) > 1:
		p = GuestProblem(words[0] + words[1])
	case b.Gate == VotesGate:
		p = VotesProblem(b.Node)
	case b.Gate == CephGate:
		p = CephStopProblem(b.Node)
	}
	return p.Name()
}

// AbsenceOf is the problem of a node that is out without the run's doing.
func (s *Situation) AbsenceOf(node string) checks.Problem {
	if p, known := s.Absent[node]; known {
		return p
	}
	return pve.MaintenanceProblem(node)
}

// nameAbsences names a block after the first of some absent nodes, and offers to accept them all.
func (m *sim) nameAbsences(b *Block, nodes ...string) *Block {
	problems := lists.Map(nodes, m.s.AbsenceOf)
	if len(problems) > 0 {
		b.Problem = problems[0].Name()
		b.Override = permit.Accept(lists.Map(lists.Filter(problems, checks.Problem.Advisable), checks.Problem.Name)...)
	}
	return b
}
