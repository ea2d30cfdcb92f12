package provision

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
)

// findOtherDevices reports what a guest has beyond a task that lists all its interfaces and drives.
func (p *planning) findOtherDevices(g guest.Guest, have guestconf.Config) {
	if asked := finding.DevicesOf(p.ctx); asked != nil && p.OtherDevices != "ignore" {
		var others []string
		if asked.OfAllGuests && p.OtherDevices != "report" {
			others = guestconf.Undeclared(have, p.want, p.KnownOptions...)
		}
		if asked.OfAllGuests || p.OtherDevices == "report" || p.KnownVolumes != nil {
			others = append(others, guestconf.UnknownVolumes(have, p.KnownVolumes)...)
		}
		for _, other := range others {
			asked.Add(g.String() + " on " + g.Node + " has " + other)
		}
	}
	if p.OtherDevices != "report" {
		return
	}
	for _, other := range guestconf.Undeclared(have, p.want, p.KnownOptions...) {
		name, _, _ := strings.Cut(other, " (")
		p.t.Output().Found(finding.Finding{
			Subject: name + " of " + g.String(), State: finding.Overruled,
			Text: g.String() + " has " + other + ", which its task does not declare", Fix: "declare it in the task, or remove it from the guest",
		})
	}
}
