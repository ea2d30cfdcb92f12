// Package firstnight chooses the upgrade settings of a new site, so that its first update with a reboot can run.
package firstnight

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Ask returns a person's answer in lower case.
type Ask func(question string) (string, error)

const (
	// mostPlans bounds the search: a policy for one guest can uncover the next problem.
	mostPlans  = 12
	quorumLoss = "allow_quorum_loss"
	auto       = "auto"
	byID       = "by_id"
	block      = "block"
	shutdown   = "shutdown"
	leave      = "leave"
)

var effects = map[string]string{
	auto:                 "each guest takes the way with the least downtime, and is shut down only if it cannot leave its node, or if that is much shorter",
	byID:                 "choose a policy for each of today's guests; a new guest of this kind blocks the upgrade",
	"restart_container":  "restarts on another node, and restarts again when it migrates back",
	"migrate_with_disks": "keeps running while its disks are copied to another node and back",
	shutdown:             "is shut down until its node is back",
	leave:                "stops when its node reboots, and is started afterwards",
	block:                "blocks every upgrade that needs a drain or a reboot",
}

var guestLabel = lazy.Compile(`(?:vm|ct) ([0-9]+)(?: \([^)]*\))?`)

type chooser struct {
	Settings
	ask Ask
	// tried are the policies that each guest has had, and notes the latest decision, both by label.
	tried  map[string][]string
	notes  map[string]string
	labels []string

	labelOf map[int]string
	// declined are the problems whose proposal was not taken.
	declined map[string]bool
}

// Choose adds settings until check finds no obstacle that a policy removes. It never accepts a problem. If ask is nil, every
// proposal is taken. The notes say what was chosen, and what is still in the way.
func Choose(check func(Settings) readiness.Readiness, ask Ask) (Settings, []string, error) {
	c := chooser{ask: ask, tried: map[string][]string{}, notes: map[string]string{}}
	c.labelOf, c.declined = map[int]string{}, map[string]bool{}
	c.Settings = Settings{guests: map[int]guestPolicy{}}
	answer := check(c.Settings)
	for range mostPlans {
		before := c.HCL()
		lasting := lists.Filter(answer.Problems, func(r *module.Refusal) bool { return !slices.Contains(answer.NeedNoPolicy, r.Problem) })
		if err := c.decide(lasting); err != nil {
			return Settings{}, nil, err
		}
		if c.HCL() == before {
			break
		}
		answer = check(c.Settings)
	}
	notes := lists.Map(c.labels, func(label string) string { return c.notes[label] })
	for _, id := range slices.Sorted(maps.Keys(answer.Shutdowns)) {
		note := "today, an upgrade with a reboot would shut down " + strings.ReplaceAll(answer.Shutdowns[id], "\n", ". ")
		notes = append(notes, note)
		c.shutdowns += "# - " + note + "\n"
	}
	if answer.State != readiness.Ready {
		notes = append(notes, strings.Split(answer.Text(), "\n")...)
	}
	return c.Settings, notes, nil
}

func (c *chooser) decide(problems module.Refusals) error {
	needsPolicy := slices.ContainsFunc(problems, func(r *module.Refusal) bool { return len(policiesFor(r)) > 0 })
	if needsPolicy && c.notes[auto] == "" {
		policy, err := c.pick("Some guests cannot migrate live\nUpgrade policy:", []string{auto, byID}, effects)
		c.addNote(auto, "upgrade policy "+policy+": "+effects[policy])
		if c.auto = policy == auto; c.auto || err != nil {
			return err // the next plan shows which guests auto refuses
		}
	}
	before := c.HCL()
	decided := map[string]bool{}
	routers := routerRefusals(problems)
	for _, r := range problems {
		if slices.ContainsFunc(remedy.Preferred(r), func(o module.Choice) bool { return o.Kind == quorumLoss }) {
			if err := c.decideQuorum(); err != nil {
				return err
			}
		}
		for _, match := range guestLabel.FindAllStringSubmatch(r.Guest, -1) {
			if decided[match[0]] || len(policiesFor(r)) == 0 {
				continue
			}
			decided[match[0]] = true
			id, _ := strconv.Atoi(match[1]) // only digits
			if err := c.decideGuest(cmp.Or(routers[id], r), match[0], id); err != nil {
				return err
			}
		}
	}
	if c.HCL() != before { // the new policies decide which servers go down
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(routers)) {
		if err := c.decideGuest(routers[id], c.label(id), id); err != nil {
			return err
		}
	}
	for _, r := range problems {
		if err := c.decideClients(r); err != nil {
			return err
		}
	}
	return nil
}

// policiesFor are those that a refusal offers for a single guest, in the plan's order: the least downtime first.
func policiesFor(r *module.Refusal) (policies []string) {
	for _, o := range slices.Concat(remedy.Preferred(r), r.Choices) {
		if remedy.IsGuestPolicy(o.Kind) && o.Kind != auto {
			policies = lists.AppendNew(policies, o.Kind)
		}
	}
	return policies
}

func (c *chooser) decideGuest(r *module.Refusal, label string, id int) error {
	offered := lists.Without(policiesFor(r), c.tried[label]...)
	if len(offered) == 0 || slices.Contains(c.tried[label], block) {
		return nil
	}
	offered = append(offered, block)
	reason := r.Saw
	if len(guestLabel.FindAllString(r.Guest, 2)) > 1 { // on a single node, one refusal lists all guests
		reason = label + ": running, and there is no other node to migrate to"
	}
	alternative := ""
	if r.Fix != "" {
		alternative = ". To do without this policy: " + r.Fix
	}
	reason += alternative
	policy, err := c.pick(reason+"\nUpgrade policy for "+label+":", offered, effects)
	if err != nil {
		return err
	}
	c.guests[id] = guestPolicy{policy: policy, comment: reason}
	c.labelOf[id] = label
	c.recordPolicy(label, policy)
	c.notes[label] += alternative
	return nil
}

func (c *chooser) label(id int) string { return cmp.Or(c.labelOf[id], fmt.Sprint("guest ", id)) }

func (c *chooser) recordPolicy(label, policy string) {
	c.tried[label] = append(c.tried[label], policy)
	c.addNote(label, fmt.Sprintf("upgrade policy of %s: %s. The guest %s", label, policy, effects[policy]))
}

func (c *chooser) decideQuorum() error {
	if c.notes[quorumLoss] != "" {
		return nil
	}
	outcomes := map[string]string{
		"allow": "while one node reboots, the other node keeps its guests running, but cannot start or change guests",
		block:   "no node is rebooted until you set up a QDevice",
	}
	answer, err := c.pick("Two nodes without a QDevice lose quorum when one of them reboots", []string{"allow", block}, outcomes)
	c.quorumLoss = answer == "allow"
	c.addNote(quorumLoss, fmt.Sprintf("%s = %t: %s", quorumLoss, c.quorumLoss, outcomes[answer]))
	return err
}

func (c *chooser) addNote(label, text string) {
	c.labels = lists.AppendNew(c.labels, label)
	c.notes[label] = text
}

// pick proposes the first option.
func (c *chooser) pick(subject string, options []string, meanings map[string]string) (string, error) {
	lines := []string{"", subject}
	for i, option := range options {
		lines = append(lines, fmt.Sprintf("  %d  %s: %s", i+1, option, meanings[option]))
	}
	prompt := fmt.Sprintf("Choose 1 to %d, or 'a' to accept all defaults [1]:", len(options))
	for question := strings.Join(append(lines, prompt), "\n"); c.ask != nil; question = prompt {
		answer, err := c.ask(question)
		n, _ := strconv.Atoi(cmp.Or(answer, "1"))
		switch {
		case err != nil:
			return "", err
		case answer == "a":
			c.ask = nil
		case slices.Contains(options, answer):
			return answer, nil
		case n >= 1 && n <= len(options):
			return options[n-1], nil
		}
	}
	return options[0], nil
}
