package engine

import "github.com/pxrun/pxrun/internal/base/lists"

// If a plan fails because pve3 is down, pxrun advises the user to add --limit '!pve3'. This file collects the facts for that advice.

// Unreached returns:
//   - the sorted hosts to which pxrun could not connect;
//   - the tasks that need those hosts even with --limit, so that the advice would not help;
//   - whether the plan has other errors, which the user must fix as well.
func (p *Plan) Unreached() (hosts, tasksNeedingThem []string, hasOtherProblems bool) {
	for _, task := range p.Tasks {
		for _, h := range task.Hosts {
			if stopsRun := h.Error != "" && !task.Continue; !stopsRun {
				continue
			}
			hosts = append(hosts, h.hostsWithoutConnection()...)
			if failsEvenWithLimit := h.needsAll; failsEvenWithLimit {
				tasksNeedingThem = append(tasksNeedingThem, task.Step)
			}
			if causedByEarlierTask := h.Follows != ""; !h.Unreachable && !causedByEarlierTask {
				hasOtherProblems = true
			}
		}
	}
	return lists.SortedSet(hosts), tasksNeedingThem, hasOtherProblems
}

// hostsWithoutConnection normally returns the plan's own host, if that is unreachable. But a cluster-wide task that is planned
// for pve1 also reads the other nodes. If pve3 is down, h.Away then names pve3, and pve1 is not to blame.
func (h HostPlan) hostsWithoutConnection() (hosts []string) {
	hasOwnAdvice := len(h.Refused) > 0
	if h.Unreachable && len(h.Away) == 0 && !hasOwnAdvice {
		return []string{h.Host}
	}
	for _, other := range h.Away {
		hosts = append(hosts, other.Host)
	}
	return hosts
}
