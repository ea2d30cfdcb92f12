package interfaces

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// For a guest with the tag 10 on a bridge vmbr0 that is not VLAN-aware, Proxmox VE makes the bridge vmbr0v10, and gives it
// the VLAN 10 of each port of vmbr0 as an uplink. They are in no file: a reload leaves them as they are, and so does the
// guest's end.
var taggedBridge = lazy.Compile(`^(.+)v\d+$`)

// taggedOf is the bridge for one of whose tags a bridge was made; "" if its name does not say so.
func taggedOf(bridge string) string {
	if m := taggedBridge.FindStringSubmatch(bridge); m != nil {
		return m[1]
	}
	return ""
}

// strandedUplinks are the uplinks of such bridges that the change takes away, or leaves on a port that it takes away.
func (c Change) strandedUplinks() (stranded Links) {
	for _, l := range c.Links {
		old, known := c.Old.Get(taggedOf(l.Master))
		parent, tag := vlanOf(l.Name, l.Parent, "")
		if !known || tag == 0 {
			continue
		}
		isParent := func(port string) bool { return c.Links.own(port) == c.Links.own(parent) }
		now, _ := c.New.Get(old.Name)
		_, was := c.Old.up().Get(l.Name)
		_, stays := c.New.Get(l.Name)
		taken := slices.ContainsFunc(c.New.up(), func(i Interface) bool {
			return i.Name != l.Master && slices.Contains(i.Ports, l.Name)
		})
		if slices.ContainsFunc(old.Ports, isParent) && !slices.ContainsFunc(now.Ports, isParent) || was && !stays || taken {
			stranded = append(stranded, l)
		}
	}
	return stranded
}

// tagProblems names the running guests that lose their uplink, unless a known problem of their bridge does.
func (c Change) tagProblems(known []module.Diagnosis) (problems []module.Diagnosis) {
	for _, l := range c.strandedUplinks() {
		bridge, guests := taggedOf(l.Master), c.guestsOn(l.Master)
		if len(guests) == 0 || slices.ContainsFunc(known, func(p module.Diagnosis) bool { return p.Allow == "guests:"+bridge }) {
			continue
		}
		problems = append(problems, module.Diagnosis{
			Saw: fmt.Sprintf("the uplink %s of %s would not be updated by this change of %s; running guests use it: %s",
				l.Name, l.Master, bridge, strings.Join(guests, ", ")),
			Want: "running guests keep their network", Allow: "guests:" + bridge,
			Fix: "migrate or stop the guests first, then run `ip link del " + l.Name + "`; a new uplink is created when the guests start again",
		})
	}
	return problems
}

// IdleUplinks warns of stranded uplinks without guests. The next guest with the tag adds a second one to their bridge.
func (c Change) IdleUplinks() (texts []string) {
	for _, l := range c.strandedUplinks() {
		if len(c.guestsOn(l.Master)) == 0 {
			texts = append(texts, fmt.Sprintf("%s remains in %s from earlier guests, and may form a loop with the uplink of "+
				"the next guest: run `ip link del %[1]s`", l.Name, l.Master))
		}
	}
	return texts
}
