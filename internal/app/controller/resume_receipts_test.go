package controller

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheRunsOwnRebootIsExpected(t *testing.T) {
	command := func(text, boot string) event.Body {
		return event.ChangeStarted{Raw: true, Change: module.Change{Summary: "run " + text}, Receipt: &replay.Receipt{Boot: boot}}
	}
	expected := func(bodies ...event.Body) string {
		return expectedBoots(lists.Map(bodies, func(b event.Body) event.Event { return event.Event{Host: "a", Body: b} }))["a"]
	}
	reboot := event.ChangeStarted{Change: module.Change{Action: module.Reboot}}
	assert.Equal(t, "1", expected(command("qm reboot 100", "1")))
	assert.Equal(t, "2", expected(command("stop", "1"), reboot, command("start", "2")))
	assert.Empty(t, expected(command("stop", "1"), reboot, command("start", "1")))
	assert.Empty(t, expected(event.ChangeStarted{Raw: true}), "an older release has recorded no boot")
}

func TestStoredReceipts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, nil)
		target.Must("pve1", `mkdir -p /run/lock/pxrun; cd /run/lock; echo OLD >pxrun/receipts; echo ROTATED >pxrun.root.old
printf '%s\n' DONE:60:1 DONE FAILED:60:1 FAILED:failed KILLED:60:99999 RUNS:60:1 >pxrun.root`)
		for id, want := range map[string]string{
			"OLD": "OLD", "ROTATED": "ROTATED", "DONE": "DONE", "RUNS": "RUNS:60:1", "FAILED": "", "KILLED": "", "UNSENT": "",
		} {
			require.Equal(t, want, strings.TrimSpace(target.Must("pve1", "LOGNAME=root; set -- "+id+"\n"+receiptScript)), id)
		}
	})
}
