package system

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

var (
	guestFile = lazy.Compile(`^/etc/pve/nodes/([^/]+)/(qemu|lxc)(?:-server)?/(\d+)\.conf$`)
	// readAnew matches the lines of a guest that Proxmox VE reads whenever it needs them.
	readAnew = lazy.Compile(`^\^?(#|(onboot|startup|tags|protection|hookscript|name|migrate_downtime|migrate_speed)\b)`)
	// lockLine matches the lock of a guest's current configuration. The sections of snapshots follow it.
	lockLine = lazy.Compile(`^(?:[^\[\n].*\n|\n)*?lock: *(\S+)`)
)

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

// writeGuestConfig writes under Proxmox VE's lock, so that neither writer overwrites the other's change.
func writeGuestConfig(ctx context.Context, t module.Target, have textFile, want content) error {
	// A backup reads the file again before it writes. Other tasks may write the text that they read at their start.
	if lock := lockLine.FindStringSubmatch(have.text); lock != nil && lock[1] != "backup" && lockLine.MatchString(string(want.text)) {
		return fmt.Errorf("the guest is locked (%s): wait until the lock is released", lock[1])
	}
	if err := want.mark(ctx, t, have.path, 0); err != nil {
		return err
	}
	node := guestFile.FindStringSubmatch(have.path)[1]
	if t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, node) {
		node = t.Host().Name
	} else if _, err := t.Conn(ctx, node); err != nil { // the guests of a failed node can still be edited
		node = t.Host().Name
	}
	err := moves.ReplaceConfig(ctx, t, node, have.path, guestconf.Parse(guest.VM, have.text).Digest, string(want.text), transport.Command{})
	if err != nil {
		return err
	}
	t.Memory().NoteWritten(have.path, want.sum)
	return mutate(ctx, t, "true") // drops the cached reads of the task's host, which another node's write does not
}
