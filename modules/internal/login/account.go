package login

import (
	"context"
	"fmt"
	"slices"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
)

// Account judges a change of a user's shell or groups, and puts it under the guard if somebody logs in as that user. groups are all
// that it will have. undo is the command that takes the change back.
func (g *Guard) Account(ctx context.Context, c *module.Change, user string, groups, undo []string) error {
	if user != root.Name && user != g.user.Name {
		return nil
	}
	f, err := g.readFacts(ctx)
	if err != nil {
		return err
	}
	edits, _ := g.earlier()
	settings, _, err := g.ask(ctx, f.logins, edits)
	if err != nil {
		return err
	}
	var losses []loss
	for i, s := range settings {
		l := f.logins[i]
		if l.Groups = groups; l.Name == user && s.AgainstGroups(l.User) != "" {
			losses = append(losses, loss{of: l.of, why: refuses(l, s.AgainstGroups(l.User))})
		}
	}
	if err := g.settle(c.Summary, losses); err != nil {
		return err
	}
	look := fmt.Sprintf("id %s; getent passwd %[1]s", shellescape.Quote(user))
	return g.protect(ctx, c, f, wayBack{look: look, undo: shellescape.QuoteCommand(undo)}, "")
}

// Answered reports whether pxrun's login took more than a key.
func (g *Guard) Answered() bool { return g.answered }

// Unless adds the override to a refusal that protects a login. If the task allows that loss, it warns and returns nil.
func (g *Guard) Unless(login string, r *module.Refusal) *module.Refusal {
	if !g.keeps(login) {
		g.t.Warn(g.host(), "this change may break a login (allowed by allow_lost_logins): "+r.Saw)
		return nil
	}
	module.Offer(r, override(append(slices.Clone(g.allowed), login)))
	return r
}

// JumpsThrough reports whether pxrun reaches other hosts through an account of a host, which a jump names
// beside its address.
func JumpsThrough(site *inventory.Site, host inventory.Host, user string) bool {
	return len(behind(site, inventory.Host{Address: host.Address}, user)) > 0
}
