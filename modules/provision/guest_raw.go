package provision

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

func pathOf(g guest.Guest) string {
	return api.Join("/nodes", g.Node, g.Kind.API(), strconv.Itoa(g.ID))
}

// writeRaw writes the raw LXC keys of an edit, which the API does not take.
func (l *lifecycle) writeRaw(ctx context.Context, t module.Target, edit guestconf.Edit) error {
	now, err := observe(ctx, t, l.ID)
	if err != nil {
		return err
	}
	if now.Lock != "" {
		return fmt.Errorf("%s is locked (%s): wait until the lock is released", now, now.Lock)
	}
	note := transport.Command{Script: guestconf.NoteProcess, Argv: []string{pathOf(now.Guest)}}
	return moves.ReplaceConfig(ctx, t, now.Node, guest.ConfigFile(now.Node, now.Guest), now.config().Digest, edit.WithRaw(now.text), note)
}

// rawPending reports whether a container still runs with the raw keys that it had before a change.
func (l *lifecycle) rawPending(ctx context.Context, t module.Target, g guest.Guest) (bool, error) {
	if !l.want.HasRaw() {
		return false, nil
	}
	r, err := members.Try(ctx, t, g.Node, transport.Command{Script: guestconf.SameProcess, Argv: []string{pathOf(g)}, Timeout: questionWait})
	return err == nil && r.Exit == 0, err
}

// withRaw adds to a copy of parameters what the raw keys of a config need of a node at a start.
func withRaw(params url.Values, c guestconf.Config) url.Values {
	params, needed := maps.Clone(params), c.AtStart()
	for key := range c.Next {
		if strings.HasPrefix(key, "lxc.") {
			params.Set(key, needed[key])
		}
	}
	return params
}
