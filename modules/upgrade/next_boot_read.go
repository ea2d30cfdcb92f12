package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file reads which kernel a drained node would boot next, so that next_boot.go can check that before the node
// returns to service. A node without a drain record (ledgerFile) is in service, and its boot state is not read.

// nextBoot is the boot state of a drained node.
type nextBoot struct {
	start // the node's kernels (Boot), its fallback pins (pinned), and pxrun's last reboot request (sent)
	// drain is nil if the node is in service, or if its record is damaged.
	drain       *ledger
	recordErr   error         // why the drain record cannot be parsed
	answers     frame.Answers // the output of nextBootProbe
	bootReadErr error         // why that output cannot be parsed
}

// readForRelease calls readNextBoot for the module release. During a plan, it reads only the drain record if the node is
// in service, or if earlier tasks will change its next boot anyway.
func readForRelease(ctx context.Context, t module.Target, node string) (nextBoot, error) {
	if !module.Performing(t) {
		l, err := readLedger(ctx, t, node)
		if l == nil || forecast.Of(t).On(node).Will(forecast.Upgrades|forecast.Reboots|forecast.RepairsBoot) {
			return nextBoot{drain: l}, err
		}
	}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nextBoot{}, fmt.Errorf("%s: cannot read %s: %w", node, ledgerFile, err)
	}
	n, err := readNextBoot(ctx, conn, node)
	return n, cmp.Or(err, n.recordErr)
}

// readNextBoot reads the drain record and the next boot in one round trip.
func readNextBoot(ctx context.Context, conn transport.Conn, node string) (n nextBoot, _ error) {
	results, err := conn.Batch(ctx, []transport.Command{ledgerProbe, nextBootProbe(), notesProbe})
	if err != nil {
		return n, fmt.Errorf("%s: cannot read %s: %w", node, ledgerFile, err)
	}
	record, bootState, notes := results[0], results[1], results[2]
	n.drain, _, n.recordErr = parseLedgers(node, record)
	if inService := n.drain == nil && n.recordErr == nil; inService {
		return n, nil
	}
	n.node = node
	n.sent, n.pinned = parseNotes(notes.Out())
	if n.answers, n.bootReadErr = frame.Split(bootState); n.bootReadErr == nil {
		n.Boot, n.bootReadErr = packages.ParseBoot(n.answers)
	}
	return n, nil
}

var nextBootProbe = sync.OnceValue(func() transport.Command {
	return transport.Command{
		Script: "[ -e " + ledgerFile + " ] || exit 0\n" +
			frame.Script(slices.Concat(packages.QuickBootReads(), boot.DriverReads(), []frame.Read{rollbackRead})...),
		Timeout: 4 * time.Minute,
	}
})

// rollbackRead prints "begun" if a rollback has begun to install packages since the node was drained. It compares the
// times of two files: a rollback touches "back" in the package archive, and a drain writes baselineFile.
var rollbackRead = frame.Read{Name: "rollback", Seconds: 5, Command: `sh -c 'for f in ` + packages.ArchiveDir +
	`/*/back; do if [ -e "$f" ] && [ ! ` + baselineFile + ` -nt "$f" ]; then echo begun; fi; done'`}

// rollbackHasBegun returns the answer of rollbackRead.
func (n nextBoot) rollbackHasBegun() bool {
	return bytes.Contains(n.answers.Text(rollbackRead.Name), []byte("begun"))
}
