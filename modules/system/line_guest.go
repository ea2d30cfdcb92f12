package system

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// readAnew matches the lines of a guest that Proxmox VE reads whenever it needs them.
var readAnew = lazy.Compile(`^\^?(#|(onboot|startup|tags|protection|hookscript|name|migrate_downtime|migrate_speed)\b)`)

// awaitStart makes the edit of a guest's configuration leave a note, and reports a guest that has not started since.
func (a lineArgs) awaitStart(ctx context.Context, t module.Target, e *edit, path string) (warnings []string, err error) {
	m := guestFile.FindStringSubmatch(path)
	if m == nil || readAnew.MatchString(a.Line.Reveal()+a.Match) {
		return nil, nil
	}
	guest, argv := "guest "+m[3], []string{"/nodes/" + strings.Join(m[1:], "/")}
	e.before = transport.Command{Script: guestconf.NoteProcess, Argv: argv}
	waits := transport.Command{Script: guestconf.SameProcess, Argv: argv}
	r, err := look(ctx, t, waits)
	if err == nil && r.Exit == 0 {
		t.Output().Found(finding.Finding{
			Subject: guest, Host: t.Host().Name, State: finding.Pending,
			Text: guest + " still runs with its old configuration, so the changed line is not in effect", Fix: "shut down the guest and start it again",
		})
	}
	return []string{"if " + guest + " runs, the line takes effect at its next start"}, err
}
