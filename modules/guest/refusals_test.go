package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/inventory"
)

func TestGuestsThatHAKeepsTogetherNeedOneTarget(t *testing.T) {
	rule := ha.Rule{ID: "pair", Type: ha.ResourceAffinity, Affinity: ha.Positive}
	rule.Resources = []string{"vm:100", "vm:101"}
	w := &world{Site: &guest.Site{HA: &ha.State{Rules: []ha.Rule{rule}}}}
	for _, id := range []int{100, 101} {
		g := guest.Parse(guest.VM, id, "pve1", "")
		g.Managed.State = "started"
		w.Guests = append(w.Guests, g)
	}
	for second, want := range map[inventory.NodeRef]string{"pve2": "", "pve3": "an HA rule keeps vm 101 together with this guest"} {
		args := &migrateArgs{Targets: map[string]inventory.NodeRef{"100": "pve2", "101": second}}
		_, err := w.withFollowers(canned.New(t).Target, w.Guests, args)
		testkit.Refused(t, err, want)
	}
}

func TestSomeMemberMustListTheGuests(t *testing.T) {
	for unread, want := range map[string]string{"configs@pve1": "", "configs": "with a readable /etc/pve"} {
		_, err := look(t.Context(), canned.New(t, canned.Unread(unread)).Target, "move guests")
		testkit.Refused(t, err, want)
	}
}
