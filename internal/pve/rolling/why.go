package rolling

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// looked bounds how many nodes a message tells about.
const looked = 6

// blocks says why a guest can go nowhere: what keeps it everywhere, or what each node lacks.
func (m *sim) blocks(v *mover) []Block {
	if v.stuck != nil {
		var out []Block
		hopeless := slices.ContainsFunc(v.stuck.Reasons, func(r guest.Reason) bool { return r.Code == guest.LocalPath }) // a restart does not help either
		for _, r := range v.stuck.Reasons {
			if v.r.everywhere(r) && !(hopeless && r.Code == guest.NeedsRestart) {
				out = append(out, blockOf(r))
			}
		}
		return out
	}
	var told []string
	first := Block{Gate: GuestGate, Want: "a node that can run the guest", Look: fmt.Sprintf("%s config %d; pvesh get /cluster/resources", v.r.Kind.Tool(), v.r.ID)}
	short, others := int64(-1), 0
	for to := range m.places {
		p := &m.places[to]
		if to == v.r.at {
			continue
		}
		first.unreadTarget = first.unreadTarget || p.isUnreadTarget()
		why, lacks := m.lacks(v, to, &first)
		if lacks > 0 && (short < 0 || lacks < short) {
			short = lacks
		}
		if len(told) >= looked {
			others++
			continue
		}
		told = append(told, p.name+": "+why)
	}
	if others > 0 {
		told = append(told, fmt.Sprintf("and %d other nodes", others))
	}
	if len(told) == 0 {
		told = append(told, "there is no other node")
	}
	first.Saw = "no node can run the guest: " + strings.Join(told, "; ")
	if short > 0 {
		first.Gate, first.Code, first.ShortBytes = MemoryGate, guest.MemoryShort, short
		first.Saw = fmt.Sprintf("it needs %s of memory, and %s", guest.FormatBytes(v.r.Memory), first.Saw)
		first.Want, first.Fix = "a node with capacity for the guest's configured memory", "stop guests, add memory, or lower the argument \"reserve\""
		first.Override, first.moveBy, first.stayBy = permit.Set("overcommit", true), "", Shutdown
		first.drive = ""
	}
	return []Block{first}
}

// lacks says what a node lacks for a guest; short is how much memory, if that is all.
func (m *sim) lacks(v *mover, to int, first *Block) (why string, short int64) {
	p := &m.places[to]
	switch {
	case p.unfit != "":
		return prose.WithoutSubject(p.unfit, p.name), 0
	case p.out:
		return "will be out of service at that time", 0
	case p.drained:
		return "is out of service: it was drained, and not returned to service", 0
	}
	move, known := v.no[to]
	if !known {
		move = m.ask(v.r, to, v.policy.Options())
	}
	if !move.Can() {
		all := lists.Map(move.Reasons, blockOf)
		sortByWeight(all)
		if first.Code == "" || all[0].weight() < first.weight() { // the advice is for the node that lacks the least
			b := v.r.withOffers(all[0], all)
			first.drive = b.drive
			first.Code, first.Fix, first.Override = b.Code, b.Fix, b.Override
			first.moveBy, first.stayBy = b.moveBy, b.stayBy
		}
		return prose.WithoutSubject(all[0].Saw, p.name), 0
	}
	return p.memoryLeft(), v.r.Memory - p.free
}

// memoryLeft says how much memory a node has for further guests.
func (p *place) memoryLeft() string {
	if p.free < 0 {
		return "overcommitted by " + guest.FormatBytes(-p.free)
	}
	return "only " + guest.FormatBytes(p.free) + " free"
}
