package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A policy such as "auto" shuts down a guest that cannot migrate, so a forgotten CD causes downtime instead of a refusal.
// This file makes the readiness check report each further such guest once, before the upgrade.

const shutdownAdvice = `To do: remove the cause, such as a CD, a snapshot or a device. Or give the guest a tag with the policy "migrate", ` +
	`as in tagged = { critical = "migrate" }. The upgrade is then refused while the guest cannot migrate live.`

// addGuestFates records which guests a rolling block would shut down or move. A container that restarts on another node moves.
// So does one that only stays because that is shorter: it has no cause to remove.
func addGuestFates(answer *readiness.Readiness, proof rolling.Proof) {
	for _, step := range proof.Steps() {
		if answer.Shutdowns == nil {
			answer.Shutdowns, answer.Migrating = map[int]string{}, map[int]bool{}
		}
		for _, g := range step.Guests {
			if g.Fate == rolling.StopsIt && !g.SlowToMigrate {
				answer.Shutdowns[g.ID] = g.Guest + " until its node is back\nCause: " + g.Why
			}
			answer.Migrating[g.ID] = g.Fate == rolling.Moves || g.SlowToMigrate
		}
	}
}

// shutdownConditions returns a condition for each guest that would be shut down, and clears those of the other guests.
// The first check of a schedule only records the guests, so that an update of pxrun reports none of them.
func shutdownConditions(answer readiness.Readiness, previous schedule.Conditions) []schedule.Condition {
	if answer.Shutdowns == nil {
		return nil
	}
	baseline := "shutdowns " + answer.Schedule
	prefix := baseline + " "
	conditions := []schedule.Condition{{Name: baseline, Holds: true}}
	for _, id := range slices.Sorted(maps.Keys(answer.Shutdowns)) {
		c := schedule.Condition{Name: prefix + strconv.Itoa(id), Holds: true, Calm: obstacleQuietPeriod}
		if previous[baseline].Holds {
			c.News = "the next upgrade with a reboot would shut down " + answer.Shutdowns[id] + "\n" + shutdownAdvice
		}
		conditions = append(conditions, c)
	}
	for name := range previous {
		id, err := strconv.Atoi(strings.TrimPrefix(name, prefix))
		switch {
		case err != nil, answer.Shutdowns[id] != "":
		case answer.Migrating[id]: // the cause is gone, so a new cause is news at once
			conditions = append(conditions, schedule.Condition{Name: name})
		case answer.State == readiness.Ready: // the guest is off or deleted; a refused plan may only have left it out
			conditions = append(conditions, schedule.Condition{Name: name, Calm: obstacleQuietPeriod})
		}
	}
	return conditions
}
