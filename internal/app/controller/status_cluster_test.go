package controller

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestOnlyALockThatHasEndedLeavesTheReport(t *testing.T) {
	before := health.Report{Guests: health.Guests{Locked: 3}}
	for _, id := range []int{100, 101, 102} {
		before.GuestList = append(before.GuestList, health.Guest{ID: id, Type: "vm", Lock: "backup"})
		before.Findings = append(before.Findings, pve.Finding{Fault: checks.Problem{Check: "locked", Subject: fmt.Sprint("vm", id)}})
	}
	after := withoutEndedLocks(before, func(id int) (g guest.Guest, found bool) {
		g.Lock, found = map[int]string{100: "", 101: "backup"}[id]
		return g, found
	})
	require.Equal(t, before.Findings[1:], after.Findings)
	require.Equal(t, 2, after.Guests.Locked)
}
