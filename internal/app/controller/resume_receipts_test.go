package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/assert"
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
