package provision

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// usedIDsFile has an ID or a range of IDs on each line. Proxmox VE 9.3 adds an ID before it creates a guest, so a creation that
// fails uses its ID up too (pve-guest-common, GuestID.pm).
const usedIDsFile = "/etc/pve/virtual-guest/used-guest-ids"

// idRule says which IDs a new or restored guest may have, by the option next-id. The zero value allows all.
type idRule struct {
	enforced, unique bool
	first, last      int
	used             [][2]int
}

func parseIDRule(option string) idRule {
	parts := config.ParseProperties(option, "")
	if !config.Bool(parts["enforce"]) { // the option then only steers the IDs that Proxmox VE proposes
		return idRule{}
	}
	lower, _ := strconv.Atoi(parts["lower"]) // 0 if it is not set
	upper, _ := strconv.Atoi(parts["upper"])
	return idRule{enforced: true, unique: config.Bool(parts["unique"]), first: max(lower, 100), last: cmp.Or(upper, 1_000_000) - 1}
}

// parseUsedIDs skips invalid lines, as Proxmox VE does.
func parseUsedIDs(text string) (ranges [][2]int) {
	for line := range strings.FieldsSeq(text) {
		from, to, _ := strings.Cut(line, "-")
		first, badFirst := strconv.Atoi(from)
		last, badLast := strconv.Atoi(cmp.Or(to, from))
		if badFirst == nil && badLast == nil {
			ranges = append(ranges, [2]int{first, last})
		}
	}
	return ranges
}

// readIDRule asks a node only if the used IDs count.
func readIDRule(ctx context.Context, t module.Target, node, option string) (idRule, error) {
	rule := parseIDRule(option)
	if !rule.unique {
		return rule, nil
	}
	r, err := runOn(ctx, t, node, transport.Command{Script: `[ ! -e "$1" ] || cat "$1"`, Argv: []string{usedIDsFile}})
	rule.used = parseUsedIDs(r.Out())
	return rule, err
}

// usedFrom is the start of a range of used IDs that includes id; 0 if there is none.
func (r idRule) usedFrom(id int) int {
	for _, used := range r.used {
		if used[0] <= id && id <= used[1] {
			return used[0]
		}
	}
	return 0
}

// forbids says why an ID is not allowed; "" if it is.
func (r idRule) forbids(id int) string {
	switch {
	case r.enforced && (id < r.first || id > r.last):
		return fmt.Sprintf("the datacenter's next-id allows only the IDs %d to %d, not %d", r.first, r.last, id)
	case r.usedFrom(id) != 0:
		return fmt.Sprintf("the datacenter's next-id allows no ID twice, and %d was used before", id)
	}
	return ""
}

// highest is the last allowed ID that is not taken, and so the one that other guests get last; 0 if there is none.
func (r idRule) highest(taken func(id int) bool) int {
	for id := r.last; id >= r.first; id-- {
		if from := r.usedFrom(id); from != 0 {
			id = from
		} else if !taken(id) {
			return id
		}
	}
	return 0
}

const (
	wantAllowedID = "an ID that Proxmox VE accepts for a new guest"
	lookAtIDRule  = "grep next-id /etc/pve/datacenter.cfg"
)

// checkIDRule refuses a guest whose ID Proxmox VE would reject.
func (p *planning) checkIDRule() error {
	option := p.NextID
	if p.earlier.nextID != nil {
		option = *p.earlier.nextID
	}
	if !parseIDRule(option).enforced {
		return nil
	}
	rule, err := module.Remember(p.t, "ID rule "+p.From+" "+option, module.UntilWrite, func() (idRule, error) {
		return readIDRule(p.ctx, p.t, p.From, option)
	})
	why := rule.forbids(p.ID)
	if err != nil || why == "" {
		return err
	}
	if coming := forecast.Of(p.t).MayAdd(forecast.CallsAPI, "a next-id that allows the ID", anySetup); coming != "" {
		p.forecast = cmp.Or(p.forecast, coming)
		return nil
	}
	r := p.refuse(why, wantAllowedID, "first turn off enforce in the next_id of a datacenter task")
	if p.restore == nil {
		r.Fix = "use another id, or " + r.Fix
	}
	r.Look = lookAtIDRule
	return r
}
