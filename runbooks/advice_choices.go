package runbooks

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// policies say what a policy for guests does, and risks what a policy or an attribute may cost.
var (
	policies = map[string]string{
		"restart_container":  "restart the containers on another node",
		"migrate_with_disks": "migrate with the disks",
		"shutdown":           "shut the guests down",
		"leave":              "leave the guests on the node",
	}
	risks = map[string]string{
		"restart_container":  "containers are down while they are stopped, moved and started again",
		"migrate_with_disks": "copying the disks takes time, loads the network and needs space on the target",
		"shutdown":           "the guests stay down until their node is back",
		"leave":              "the guests go down when their node does",
		"may_stop":           "these guests may end up stopped",
		"overcommit":         "memory or space can run out, which can end guests",
		"allow_quorum_loss":  "while one node is down, no guest can be started or changed on the other",
		"tolerate":           "the run goes on with fewer nodes, so one more failure can stop guests",
		"allow_removals":     "these packages are removed",
		"abandon":            "the local disks of these guests are lost with the node",
	}
)

// choices offers each setting of a refusal that an argument of the outermost runbook can make.
func (a advice) choices(r *module.Refusal) (all []module.Choice) {
	a.flags = false
	add := func(advised, usualRisk string) {
		if advised != "" {
			all = append(all, module.Choice{Text: a.rewrite(advised), Override: usualRisk != ""})
		}
		for _, s := range a.settings(advised) {
			if argument := outermost(a.passed, s.argument); argument != "" {
				all = append(all, module.Choice{
					Text: cmp.Or(policies[s.policy()], "set "+argument), Override: usualRisk != "",
					Arguments: argument + "=" + argumentValue(a.withPresent(s.argument, s.value)),
					Risk:      cmp.Or(risks[s.policy()], risks[s.attribute], usualRisk),
				})
			}
		}
	}
	add(r.Fix, "")
	add(r.Override, "the cause stays, and this check no longer stops the run")
	return all
}

// firstWord matches a string, or the first value of a map. The entries after that one are in effect already.
var firstWord = lazy.Compile(`^(?:\{ "\w+" = )?"(\w+)"`)

// policy is the word that a setting gives to all guests or to one; "" if it is none of the policies.
func (s setting) policy() string {
	if m := firstWord.FindStringSubmatch(s.value); m != nil && policies[m[1]] != "" {
		return m[1]
	}
	return ""
}
