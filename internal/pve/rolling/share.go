package rolling

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// An HA rule that keeps three guests apart on three nodes leaves none of them a target. If the site accepts that two guests share
// a node, the drain disables the rule until its node is back.

// SharedNodeProblem is an HA rule that must be disabled for a drain.
func SharedNodeProblem(rule string) checks.Problem {
	return checks.Problem{Check: "shared_node", Subject: rule}
}

// withRulesEnabled is the HA state after the drained nodes have returned, so that a resumed run sees the obstacles of its later nodes.
func (s *Situation) withRulesEnabled() *ha.State {
	if len(s.DisabledRules) == 0 {
		return s.Site.HA
	}
	state := *s.Site.HA
	state.Rules = lists.Map(state.Rules, func(r ha.Rule) ha.Rule {
		r.Disabled = r.Disabled && s.DisabledRules[r.ID] == ""
		return r
	})
	return &state
}

// share moves a guest for which the HA manager has no target to the node of a guest that a rule keeps it apart from. noTarget is the
// obstacle if that is not possible. The rule stays disabled in m.ha.
func (m *sim) share(l *leaving, noTarget Block) {
	rules, to, why := m.findRulesToDisable(l)
	if to < 0 || m.s.Policies.Permanent { // Without the node, the rule could not be enabled again.
		m.fall(l, []Block{noTarget})
		return
	}
	const returns = true // even without failback, because the rule applies again
	move, blocks := m.judgeHAMove(l, to, returns)
	unaccepted := lists.Filter(rules, func(rule string) bool {
		return !m.s.Accepted.Allows(SharedNodeProblem(rule)) && m.s.DisabledRules[rule] != l.plan.From
	})
	switch {
	case len(unaccepted) > 0 && len(blocks) > 0: // An acceptance would not be enough.
		m.fall(l, []Block{noTarget})
	case len(unaccepted) > 0:
		m.fall(l, []Block{offerSharing(noTarget, unaccepted)})
	case len(blocks) > 0:
		m.fall(l, blocks)
	default:
		m.ha.rules = m.ha.rules.Without(rules...)
		l.plan.DisablesRules = rules
		l.plan.Notes = append(l.plan.Notes,
			"it shares a node with another guest of HA rule "+strings.Join(rules, " and ")+", which is disabled until "+l.plan.From+" returns to service")
		m.give(l, to, move, why+"; the HA manager decides")
	}
}

// findRulesToDisable finds rules without which the HA manager has a target for a guest. One accepted rule is best. to is -1 if there are none.
func (m *sim) findRulesToDisable(l *leaving) (rules []string, to int, why string) {
	inForce := m.ha.rules
	defer func() { m.ha.rules = inForce }()
	all := inForce.Separating(m.guests[l.i].SID())
	allowed := lists.Filter(all, func(rule string) bool {
		return m.s.Accepted.WouldAllow(SharedNodeProblem(rule)) || m.s.DisabledRules[rule] == l.plan.From
	})
	alone := func(rule string) []string { return []string{rule} }
	for _, rules := range slices.Concat(lists.Map(allowed, alone), [][]string{allowed}, lists.Map(all, alone), [][]string{all}) {
		m.ha.rules = inForce.Without(rules...)
		if to, why := m.ha.choose(m, l.i, -1); to >= 0 {
			return rules, to, why
		}
	}
	return nil, -1, ""
}

func offerSharing(b Block, rules []string) Block {
	problems := lists.Map(rules, func(rule string) string { return SharedNodeProblem(rule).Name() })
	b.Problem, b.Override, b.stayBy = problems[0], permit.Accept(problems...), ""
	b.Want = "a node that the HA rules allow, or permission for two guests of the rule to share a node during the drain"
	b.Fix = `change the HA rules, or give the rule's guests the policy "shutdown"`
	return b
}

// sharingAlone keeps a node from going beside others if its drain may disable a rule. More than two of the rule's guests could share a
// node, and the first node to return would enable the rule too early. The rule may be disabled already.
func (m *sim) sharingAlone(nodes []int) *Block {
	if m.s.Site.HA == nil {
		return nil
	}
	out := lists.Without(m.without(nodes), m.foreign...)
	for _, rule := range m.s.Site.HA.Rules {
		if !rule.Separates() || !m.s.Accepted.WouldAllow(SharedNodeProblem(rule.ID)) {
			continue
		}
		for _, sid := range rule.Resources {
			i, managed := m.ha.index[sid]
			if !managed {
				continue
			}
			r := &m.guests[i]
			if homes := lists.Common(out, []string{m.places[r.at].name, r.Managed.Service.MaintenanceNode}); len(homes) > 0 && len(out) > 1 {
				return &Block{Gate: HAGate, Saw: homes[0] + " must be the only node out of service: its drain may disable HA rule " + rule.ID}
			}
		}
	}
	return nil
}
