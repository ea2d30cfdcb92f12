package guest

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// Proxmox VE 9.3 records the IDs of guests, and can enforce the option next-id (pve-guest-common, GuestID.pm).

const usedIDsFile = "/etc/pve/virtual-guest/used-guest-ids"

func (a *actor) recordsIDs() bool { return a.node.Release().Has("pve-manager", "9.2.30") }

// idFlag reports whether a flag of next-id is in effect.
func (a *actor) idFlag(name string) bool {
	if !a.recordsIDs() {
		return false
	}
	value, _ := pvetool.Option{Kind: pvetool.Bool}.Normalise(a.datacenter("next-id")[name])
	return value == "1"
}

func (a *actor) usedBefore(id int) bool {
	text, _ := a.view.ReadFile(usedIDsFile) // it need not exist
	for line := range strings.FieldsSeq(string(text)) {
		from, to, _ := strings.Cut(line, "-")
		first, _ := strconv.Atoi(from) // an invalid line has no IDs
		last, _ := strconv.Atoi(cmp.Or(to, from))
		if first <= id && id <= last {
			return true
		}
	}
	return false
}

// idRefusal is why a new guest may not have an ID.
func (a *actor) idRefusal(id int) error {
	if !a.idFlag("enforce") {
		return nil
	}
	option := a.datacenter("next-id")
	lower, _ := strconv.Atoi(option["lower"]) // 0 if it is not set
	upper, _ := strconv.Atoi(cmp.Or(option["upper"], "1000000"))
	switch {
	case id < lower || id >= upper:
		return fmt.Errorf("guest ID %d is outside the next-id range", id)
	case a.idFlag("unique") && a.usedBefore(id):
		return fmt.Errorf("guest ID %d was used before", id)
	}
	return nil
}

// takeID checks and records the ID of a new guest.
func (c *call) takeID(ctx context.Context, id int) error {
	if err := c.idRefusal(id); err != nil {
		return err
	}
	return c.recordID(ctx, id)
}

// recordID adds a line. Proxmox VE also merges neighbours into ranges.
func (c *call) recordID(ctx context.Context, id int) error {
	if !c.recordsIDs() || c.usedBefore(id) {
		return nil
	}
	err := c.node.Locked(ctx, c.view, c.p.Stderr, "file-virtual-guest_used-guest-ids", func() error {
		text, _ := c.view.ReadFile(usedIDsFile)           // it need not exist
		_ = c.view.MkdirAll(path.Dir(usedIDsFile), 0o755) // the write fails too
		return cluster.ReplaceFile(c.view, usedIDsFile, fmt.Appendln(text, id))
	})
	if err != nil && c.idFlag("unique") {
		return fmt.Errorf("cannot record guest ID %d: %w", id, err)
	}
	return nil
}
