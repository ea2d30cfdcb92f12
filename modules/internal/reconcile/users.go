package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// CheckUsers refuses a change that takes something from guests that need it to start, such as "the mapping".
// allowed is the task's argument allow_in_use.
func (s *Session) CheckUsers(ctx context.Context, what string, allowed []string, loses func(guest.Guest) bool) error {
	return s.CheckUsersInSite(ctx, what, allowed, func(_ *guest.Site, g guest.Guest) bool { return loses(g) })
}

// CheckUsersInSite is CheckUsers for a loss that depends on the cluster too, such as on its HA rules.
func (s *Session) CheckUsersInSite(ctx context.Context, what string, allowed []string, loses func(*guest.Site, guest.Guest) bool) error {
	site, _, err := guest.ReadWhole(ctx, s.Node, s.Conn)
	if err != nil {
		return err
	}
	if why := site.Missing("configs"); why != "" {
		return s.Refuse(why, "the configurations of all guests", "make sure that /etc/pve is readable")
	}
	var users []string
	for _, g := range site.Guests {
		name := fmt.Sprint("guest ", g.ID)
		switch {
		case !loses(site, g) || slices.Contains(allowed, name):
		case forecast.Of(s.Target).MayFree(g.ID):
			s.Forecast = cmp.Or(s.Forecast, "an earlier task may remove "+what+" from "+name)
		default:
			users = append(users, name)
		}
	}
	if users == nil {
		return nil
	}
	r := s.Refuse(strings.Join(users, ", ")+" would not start without "+what, "no guest that needs what the change removes",
		"with an earlier task, change or remove the guest's device, or keep the guest and its HA rule off the affected nodes")
	return module.WithOverride(r, permit.List("allow_in_use", slices.Concat(allowed, users)...))
}
