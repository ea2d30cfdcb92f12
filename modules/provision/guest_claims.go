package provision

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
)

func (l *lifecycle) claim(t module.Target) {
	o := module.ClaimGuest(t, l.ID)
	if o.SingleTask = true; !o.Ensure(l.Ensure) {
		return
	}
	o.Arguments(l.Life, "state", "pool")
	l.want.Claim(o)
	if id := strconv.Itoa(l.ID); l.Pool != "" {
		pool := module.Claim(t, "/pools/"+l.Pool, "pool "+l.Pool)
		pool.Advice = "add " + id + " to the \"guests\" argument of the pool's task, " +
			"and put the guest's task before the pool's task. Alternatively, remove the \"guests\" argument"
		pool.Part("vms", "a member", id, func(by claim.Claim) bool {
			return by.Part == "" && !slices.Contains(strings.Split(by.Value, ","), id)
		})
	}
}

// claimTagStyle keeps a later task from giving meaning to an order or a case of tags that Proxmox VE has just dropped.
func (p *planning) claimTagStyle() {
	parse := func(whole string) map[string]string { return config.ParseProperties(whole, "") }
	keeps := func(value string) bool { return value == "config" || config.Bool(value) }
	_, declared := p.want.Without("tags")
	tags := strings.Split(strings.ToLower(declared), ";")
	for part, dropped := range map[string]bool{"ordering": !slices.IsSorted(tags), "case-sensitive": declared != strings.ToLower(declared)} {
		key := "claim of tag-style " + part // one claim is enough for all guests
		if !dropped || keeps(parse(p.TagStyle)[part]) || module.Noted(p.t, key) || forecast.Of(p.t).Changes("datacenter/options") {
			continue
		}
		module.Note(p.t, key)
		o := module.Claim(p.t, "/cluster/options", "datacenter options")
		o.Same = func(_, a, b string) bool { return keeps(a) == keeps(b) }
		o.Fix = "put the datacenter task before the tasks that set guest tags"
		o.Property("tag-style", part, "", parse)
	}
}

// naturalKeys lets the plan find out whether the guest becomes a twin, also of a node.
func (p *planning) naturalKeys(then guestconf.Config, template bool) {
	t, w := p.t, p.guests
	o := module.ClaimGuest(t, p.ID)
	o.Name = p.gate
	o.Keys("guest", then.NaturalKeys(template), func() (all []claim.Thing) {
		for _, g := range w.Guests {
			keys := guestconf.Parse(g.Kind, w.texts[g.ID]).NaturalKeys(g.Template)
			all = append(all, claim.Thing{ID: module.ClaimGuest(t, g.ID).ID, Name: g.String(), Keys: keys})
		}
		for _, h := range t.Site().Hosts {
			if h.Node != nil {
				all = append(all, claim.Thing{ID: h.Name, Name: "node " + h.Name, Keys: guestconf.AddressKey(h.Address)})
			}
		}
		return all
	})
}

// leaveHeld takes out of the task what would undo a procedure in progress: a start, and onboot.
func (p *planning) leaveHeld(g guest.Guest) error {
	l := *p.lifecycle
	p.lifecycle = &l
	if _, d := p.nodeOf(g); l.State == stateRunning && !d.Running() {
		things := []held.Thing{held.Node(g.Node)}
		if _, restoring := p.earlier.restored[g.ID]; !restoring && !g.Unfinished { // a recovery may have left it stopped
			things = append(things, held.Recovered(g.ID))
		}
		if yes, err := held.Back(p.ctx, p.t, "the start of "+g.String(), things...); err != nil {
			return err
		} else if yes {
			l.State = ""
		}
	}
	if rest, declared := l.want.Without("onboot"); config.Bool(declared) && !g.OnBoot {
		if yes, err := held.Back(p.ctx, p.t, "onboot of "+g.String(), held.Onboot(g.SID())); err != nil {
			return err
		} else if yes {
			l.want = rest
		}
	}
	return nil
}

// leaveMarked takes out of the task what is done last for a restored guest: the start, and the options of its mark.
func (p *planning) leaveMarked() {
	p.State = ""
	for _, key := range []string{"onboot", "protection", "description"} {
		p.want, _ = p.want.Without(key)
	}
}
