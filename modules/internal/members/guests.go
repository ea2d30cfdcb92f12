package members

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Guests is what the earlier tasks of a plan do to guests, for tasks that refer to one.
type Guests struct {
	// Added are the guests that they create, as those will be.
	Added map[int]guest.Guest
	// Removed are the guests that they destroy, and do not create again.
	Removed map[int]bool
	// Status is "running" or "stopped" for the guests that they start or stop.
	Status map[int]string
	// Moved has the nodes to which they, or the HA manager because of them, migrate guests.
	Moved map[int]string

	earlier forecast.Earlier
}

// ForeseeGuests reads the changes guest/ID, guest/ID/start and guest/ID/stop of earlier tasks.
func ForeseeGuests(t module.Target) Guests { return foreseeGuests(t, forecast.Of(t)) }

// ForeseeGuest reads only whether earlier tasks create or destroy one guest.
func ForeseeGuest(t module.Target, id int) Guests {
	return foreseeGuests(t, forecast.About(t, "guest/"+strconv.Itoa(id)))
}

func foreseeGuests(t module.Target, changes forecast.Earlier) Guests {
	g := Guests{Added: map[int]guest.Guest{}, Removed: map[int]bool{}, Status: map[int]string{}, Moved: map[int]string{}}
	g.earlier = forecast.Of(t)
	for c := range changes.All() {
		if power, ok := forecast.Value[forecast.Power](c); ok {
			g.Status[power.Guest] = power.Status
		}
		moves, _ := forecast.Value[[]rolling.Relocation](c)
		for _, move := range moves {
			g.Moved[move.Guest.ID] = move.To
		}
		if id, ok := forecast.Value[forecast.Destroyed](c); ok {
			g.Removed[int(id)] = true
			delete(g.Added, int(id))
		}
		if added, ok := forecast.Value[guest.Guest](c); ok && c.Action == module.Create {
			g.Added[added.ID], g.Status[added.ID] = added, cmp.Or(added.Status, "stopped")
			delete(g.Removed, added.ID)
		}
	}
	return g
}

// Gone reports whether the guest that has an ID now is destroyed, even if another one takes the ID.
func (g Guests) Gone(id int) bool {
	_, added := g.Added[id]
	return added || g.Removed[id]
}

// Forecast is why a guest will or may exist when the earlier tasks are done; "" if they do not make it. exists says
// whether it does now.
func (g Guests) Forecast(id int, exists bool) string {
	if added, ok := g.Added[id]; ok {
		return "an earlier task creates " + added.String()
	}
	if !exists {
		need := forecast.Need{Thing: traits.Guest, Name: strconv.Itoa(id)}
		return g.earlier.MayAdd(forecast.Guests, "guest "+need.Name, need)
	}
	return ""
}

// Refuse refuses a reference to guests of which an earlier task destroys one; nil if none does.
func (g Guests) Refuse(gate string, ids ...int) *module.Refusal {
	for _, id := range ids {
		if g.Removed[id] {
			return &module.Refusal{
				Gate: gate, Saw: fmt.Sprintf("an earlier task destroys guest %d", id), Want: "a guest that still exists when this task runs",
				Fix: "remove the guest from this task, or do not destroy the guest",
			}
		}
	}
	return nil
}

// ClaimPower claims what a requested HA state makes of its guest.
func ClaimPower(t module.Target, sid, state string) {
	_, id, _ := strings.Cut(sid, ":")
	powers := map[string]string{"started": "running", "enabled": "running", "stopped": "stopped", "disabled": "stopped"}
	if power := powers[state]; power != "" {
		module.ClaimGuest(t, id).Set("state", power)
	}
}
