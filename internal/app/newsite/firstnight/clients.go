package firstnight

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

var shutdownEntry = lazy.Compile(`"([0-9]+)" *= *"shutdown"`)

// guestsToStop are the server and the clients to which the remedy of a refusal adds the policy shutdown.
func (c *chooser) guestsToStop(r *module.Refusal) (ids []int) {
	if checks.CheckOf(r.Problem) != infra.Check {
		return nil
	}
	for _, choice := range remedy.Preferred(r) {
		for _, match := range shutdownEntry.FindAllStringSubmatch(choice.Arguments, -1) {
			id, _ := strconv.Atoi(match[1]) // only digits
			if c.guests[id].policy != shutdown {
				ids = lists.AppendNew(ids, id)
			}
		}
	}
	return ids
}

// decideClients asks once for all guests that must stop together with a server.
func (c *chooser) decideClients(r *module.Refusal) error {
	ids := c.guestsToStop(r)
	blocked := slices.ContainsFunc(ids, func(id int) bool { return c.guests[id].policy == block })
	if len(ids) == 0 || blocked || c.declined[r.Problem] {
		return nil
	}
	labels := lists.Map(ids, c.label)
	policy, err := c.pick(r.Saw+"\nUpgrade policy for "+strings.Join(labels, ", ")+":", []string{shutdown, block}, effects)
	if policy != shutdown {
		c.declined[r.Problem] = true
		return err
	}
	for i, id := range ids {
		c.guests[id] = guestPolicy{policy: shutdown, comment: r.Saw}
		c.recordPolicy(labels[i], shutdown)
	}
	return nil
}
