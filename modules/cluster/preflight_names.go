package cluster

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// unrepairable are the checks whose problems no update can have caused. They stop a rollback too.
var unrepairable = []string{checkRoot, checkCount, checkMajor, checkBackups}

// named is the problem as the catalogue names it.
func (p problem) named() checks.Problem {
	named := p.is
	if named.Check == "" {
		named = checks.Problem{Check: p.check, Node: p.host, Subject: p.subject}
	}
	named.Repairable = !slices.Contains(unrepairable, p.check)
	return named
}

func (p problem) warning() string {
	text := p.check + ": " + p.saw
	if p.cure != "" {
		text += "; " + p.cure
	}
	return text + " (" + p.named().Name() + ")"
}

// distinct leaves one problem of each name, and prefers one that refuses.
func distinct(found []problem) (out []problem) {
	index := map[string]int{}
	for _, p := range found {
		name := p.named().Name()
		at, again := index[name]
		switch {
		case !again:
			index[name] = len(out)
			out = append(out, p)
		case out[at].warn && !p.warn:
			out[at] = p
		case out[at].warn == p.warn:
			out[at].is.Parts = slices.Concat(out[at].is.Parts, p.is.Parts)
			if p.saw != out[at].saw && !p.warn {
				out[at].saw += "\n" + p.host + ": " + p.saw
			}
		}
	}
	return out
}

// nameLinks names each bad measurement of a link after the node that most such measurements involve.
func nameLinks(found []problem, links int) {
	for i, p := range found {
		alike := lists.Filter(found, func(other problem) bool { return other.check == p.check })
		pairs := lists.Map(alike, func(other problem) pve.LinkPair { return other.pair })
		switch {
		case p.is.Check != "":
		case p.check == checkLinks:
			found[i].is = lastIfAlone(p.pair.Problem(pairs, pve.LinkProblem), links)
		case p.check == checkRTT:
			found[i].is = p.pair.SlowProblem(pairs, p.rtt)
		case p.check == checkMTU:
			found[i].is = p.pair.Problem(pairs, mtuProblem)
		}
	}
}

// lastIfAlone makes a dead link unacceptable if its node has no other.
func lastIfAlone(p checks.Problem, links int) checks.Problem {
	if links < 2 {
		p.Level = pve.Worse
		p.Parts = nil
	}
	return p
}

func mtuProblem(node string, link int) checks.Problem {
	p := pve.LinkProblem(node, link)
	p.Check = checkMTU
	return p
}

func linkSetupProblem(node, fault string) checks.Problem {
	return checks.Problem{Check: "link_setup", Node: node, Subject: fault}
}

// unseenProblem names a member that another one does not see.
func (v siteView) unseenProblem(name string) checks.Problem {
	host := pve.HostOf(v.states, name)
	if slices.Contains(hostsOf(v.states), host) {
		return pve.MembershipProblem(host)
	}
	return pve.OfflineProblem(host)
}
