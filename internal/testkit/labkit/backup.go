package labkit

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
)

// BeginBackup starts a backup that takes some time, such as "15m". It returns when the backup has locked the guest.
func (t *Target) BeginBackup(node string, id int, takes string) {
	t.Fault(lab.Fault{Kind: "slow", Target: node, Phase: "backup:run", Value: takes})
	t.Must(node, fmt.Sprintf("systemd-run --quiet vzdump %[1]d --storage local; "+
		"timeout -k 1 60 sh -c 'until grep -qs ^lock: /etc/pve/local/*/%[1]d.conf; do sleep 0.07; done'", id))
}

// BeforeFirstStart calls a function just before qm or pct starts a guest for the first time. It counts all such starts.
func (t *Target) BeforeFirstStart(node string, id int, do func()) (starts *atomic.Int32) {
	starts = new(atomic.Int32)
	t.Lab.Machine(node).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if slices.Equal(p.Args(), []string{"start", strconv.Itoa(id)}) && starts.Add(1) == 1 {
			do()
		}
		return 0, false
	})
	return starts
}

// StartReports returns the states "down" and "running" that modules have reported for a guest, without repetitions.
func (t *Target) StartReports(id int) (states []string) {
	for _, record := range t.Records() {
		report, ok := record.(gueststart.Report)
		switch {
		case !ok || strings.Fields(report.Guest)[1] != strconv.Itoa(id):
		case report.Cause != "":
			states = append(states, "down")
		case len(states) > 0:
			states = append(states, "running")
		}
	}
	return slices.Compact(states)
}
