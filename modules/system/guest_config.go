package system

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

var (
	guestFile = lazy.Compile(`^/etc/pve/nodes/([^/]+)/(qemu|lxc)(?:-server)?/(\d+)\.conf$`)
	// lockLine matches the lock of a guest's current configuration. The sections of snapshots follow it.
	lockLine = lazy.Compile(`^(?:[^\[\n].*\n|\n)*?lock: *(\S+)`)
)

func guestIsLocked(lock string) error {
	return module.Untouched(fmt.Errorf("the guest is locked (%s): wait until the lock is released", lock))
}

// editGuestConfig writes an edited configuration. An edit that removes the lock is meant to do so.
func editGuestConfig(ctx context.Context, t module.Target, have textFile, want content) error {
	// A backup reads the file again before it writes. Other tasks may write the text that they read at their start.
	if lock := lockLine.FindStringSubmatch(have.text); lock != nil && lock[1] != "backup" && lockLine.MatchString(string(want.text)) {
		return guestIsLocked(lock[1])
	}
	return writeGuestConfig(ctx, t, have, want)
}

// replaceGuestConfig writes a whole configuration over the one that the plan has found. It refuses any lock, which it would remove.
func replaceGuestConfig(ctx context.Context, t module.Target, planned state, want content) error {
	fresh := uncached(textProbe(planned.path))
	have, err := readText(ctx, t, planned.path, fresh)
	if err != nil {
		return module.Untouched(err)
	}
	switch lock := lockLine.FindStringSubmatch(have.text); {
	case lock != nil:
		err = guestIsLocked(lock[1])
	case textContent([]byte(have.text), false).sum != planned.sum:
		err = module.Untouched(fmt.Errorf("%s has changed meanwhile: plan again", planned.path))
	default:
		err = writeGuestConfig(ctx, t, have, want)
	}
	if err == nil {
		return nil
	}
	now, failed := readText(ctx, t, planned.path, fresh)
	if isWritten := failed == nil && textContent([]byte(now.text), false).sum == want.sum; isWritten { // by another host of the task
		return mutate(ctx, t, "true") // drops the cached reads
	}
	return err
}

// writeGuestConfig writes under Proxmox VE's lock, so that neither writer overwrites the other's change.
func writeGuestConfig(ctx context.Context, t module.Target, have textFile, want content) error {
	from, err := want.open()
	if err != nil {
		return err
	}
	defer from.Close()
	text, err := io.ReadAll(from)
	if err != nil {
		return err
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
	err = moves.ReplaceConfig(ctx, t, node, have.path, guestconf.Parse(guest.VM, have.text).Digest, string(text), transport.Command{})
	if err != nil {
		return err
	}
	t.Memory().NoteWritten(have.path, want.sum)
	return mutate(ctx, t, "true") // drops the cached reads of the task's host, which another node's write does not
}
