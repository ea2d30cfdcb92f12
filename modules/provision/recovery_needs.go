package provision

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// firewallTask and networkTask are the arguments of tasks on which guests may rest.
type (
	firewallTask interface {
		Protects() (guest int, protects bool)
	}
	networkTask interface{ BridgePorts() map[string][]string }
)

// dependant is a restored guest that is about to start. Its functions read, and are asked only after a setback.
type dependant struct {
	blueprint
	// want is what its task declares.
	want guestconf.Want
	// filtered reports whether its firewall is on, and links are those of its node.
	filtered func() bool
	links    func() interfaces.Links
}

// lacks is what the guest needs of a task that is left out; "" if nothing. Its disks and devices need no look here:
// without them it is not restored, or Proxmox VE does not start it.
func (d dependant) lacks(s module.Setback) string {
	if s.Host != "" && s.Host != d.Node {
		return ""
	}
	switch task := s.Args.(type) {
	case firewallTask:
		id, protects := task.Protects()
		if id == 0 && s.After != nil { // it takes the ID from the guest's task
			id = declaredID(*s.After)
		}
		ofCluster := id == 0 && d.filtered()
		// If the task is sound and only follows another, the rules in the guest's backup will do.
		own := id == d.ID && (s.After == nil || !d.filtered())
		if protects && (ofCluster || own) {
			return "its firewall"
		}
	case networkTask:
		for _, bridge := range d.Bridges {
			if ports := task.BridgePorts()[bridge]; len(ports) > 0 && !hasPorts(d.links(), bridge, ports) {
				return "the ports of its bridge " + bridge
			}
		}
	case guestArgs:
		if declaredID(s) == d.ID && d.networkDiffers() {
			return "its declared network"
		}
	}
	for _, v := range d.Volumes {
		if depends.Within(v.File, s.Paths) {
			return v.File
		}
	}
	return ""
}

// declaredID is the guest that a task declares, or 0.
func declaredID(s module.Setback) int {
	task, is := s.Args.(guestArgs)
	if !is {
		return 0
	}
	l, _ := task.declared("guest") // the ID is there in any case
	return l.ID
}

func (d dependant) networkDiffers() bool {
	edit, _ := guestconf.Compare(d.config, d.want, guestconf.Env{ID: d.ID}) // the restore has refused what cannot be
	return slices.ContainsFunc(edit.Fields, func(f guestconf.Field) bool {
		return strings.HasPrefix(f.Name, "net") || strings.HasPrefix(f.Name, "ipconfig")
	})
}

func hasPorts(links interfaces.Links, bridge string, ports []string) bool {
	var have []string
	for _, link := range links {
		if link.Master == bridge {
			have = append(append(have, link.Name), link.Altnames...)
		}
	}
	return lists.ContainsAll(have, ports)
}

// heldBySetback sets a guest aside that needs a task which is left out. What cannot be read counts against it.
func (r *recovery) heldBySetback(b blueprint) bool {
	d := dependant{
		blueprint: b,
		want:      r.of(b.ID).want,
		filtered:  func() bool { return r.hasFirewall(b.Guest) },
		links: func() interfaces.Links {
			read, _ := runOn(r.ctx, r.t, b.Node, transport.Command{Script: interfaces.LinksScript, Timeout: questionWait})
			links, _ := interfaces.ParseLinks(read.Stdout)
			return links
		},
	}
	for _, s := range r.t.Memory().SetbackLog().All() {
		if what := d.lacks(s); what != "" {
			saw := fmt.Sprintf("the guest needs %s, but %s was skipped", what, s.Subject)
			return r.setAside(b.Guest, r.refuse(saw, what, "fix that task, then run the recovery again"))
		}
	}
	return false
}

func (r *recovery) hasFirewall(g guest.Guest) bool {
	read, err := runOn(r.ctx, r.t, r.guests.From, transport.Command{
		Script:  `[ ! -e "$1" ] || cat "$1"`,
		Argv:    []string{fmt.Sprintf("/etc/pve/firewall/%d.fw", g.ID)},
		Timeout: questionWait,
	})
	return err != nil || firewallOn.MatchString(string(read.Stdout))
}

var firewallOn = lazy.Compile(`(?mi)^\s*enable:\s*[1-9]`)
