package system

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// switchUser runs a program as the user $1. Its own failures have the statuses that no guard takes for an answer.
const switchUser = `# run as another user
getent passwd "$1" >/dev/null || { echo "the user $1 does not exist" >&2; exit 127; }
if [ "$(id -un)" = "$1" ]; then shift 2; exec "$@"; fi
[ "$(id -u)" = 0 ] || { echo "only root can switch users: add become {} to the ssh block" >&2; exit 126; }
unset XDG_RUNTIME_DIR DBUS_SESSION_BUS_ADDRESS MAIL
exec "$(PATH=/usr/sbin:/sbin:$PATH; command -v runuser || echo runuser)" -u "$@"`

// enterHome leaves the login user's directory, which the other user may be unable to read.
const enterHome = `cd 2>/dev/null || cd /; exec "$@"`

// asUser makes a command run as the workplace's user, if it has one.
func (w workplace) asUser(c transport.Command) transport.Command {
	if w.user == "" {
		return c
	}
	if c.Script != "" {
		c.Argv = append([]string{"sh", "-c", c.Script, "sh"}, c.Argv...)
	}
	prefix := []string{w.user, "--", "env"}
	for _, name := range []string{"HOME", "SHELL", "USER", "LOGNAME", "PATH", "XDG_RUNTIME_DIR", "DBUS_SESSION_BUS_ADDRESS", "MAIL"} {
		if value, set := w.env[name]; set { // the switch resets these
			prefix = append(prefix, name+"="+value)
		}
	}
	c.Script = switchUser
	c.Argv = slices.Concat(prefix, []string{"sh", "-c", enterHome, "sh"}, c.Argv)
	return c
}

func (w workplace) validateUser() error {
	if w.user != "" && (!userName.MatchString(w.user) || numeric(w.user)) {
		return schema.At("user", fmt.Errorf("%q is not a valid user name", w.user))
	}
	return nil
}

// needUser refuses a user that is missing. If an earlier task may create the user, coming is the reason for a forecast.
func (w workplace) needUser(ctx context.Context, t module.Target) (coming string, err error) {
	if w.user == "" {
		return "", nil
	}
	r, err := look(ctx, t, w.asUser(transport.Command{Argv: []string{"true"}}))
	if err != nil || r.Exit == 0 {
		return "", err
	}
	if coming = mayBringName(t, forecast.Services, "user", w.user); coming != "" && r.Exit == 127 {
		return coming, nil
	}
	return "", &module.Refusal{Host: t.Host().Name, Gate: "run a command as " + w.user, Saw: oneLine(string(r.Stderr)), Look: "id " + w.user}
}
