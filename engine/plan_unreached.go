package engine

import "slices"

// Unreached lists the hosts that could not be connected to, for the advice to exclude them with --limit. That advice does not
// help the steps that need those hosts in any case, nor a plan with other problems.
func (p *Plan) Unreached() (hosts, stepsNeedingThem []string, hasOtherProblems bool) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if h.Error == "" || t.Continue { // There is no error, or the run continues past it.
				continue
			}
			causedByEarlierTask := h.Follows != ""
			if !h.Unreachable && !causedByEarlierTask {
				hasOtherProblems = true
			}
			if h.Unreachable && len(h.Away) == 0 && len(h.Refused) == 0 { // a refusal has its own advice
				hosts = append(hosts, h.Host)
			}
			for _, a := range h.Away { // the other hosts that a cluster-wide task could not reach
				hosts = append(hosts, a.Host)
			}
			if h.needsAll {
				stepsNeedingThem = append(stepsNeedingThem, t.Step)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), stepsNeedingThem, hasOtherProblems
}
