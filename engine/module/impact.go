package module

import "time"

// Impact is what a change, or the course of a rolling block, means for those who use the hosts. The summary at the end
// of a plan is made of it. It is an estimate, so it is neither saved nor compared.
type Impact struct {
	// Takes is about how long it takes; 0 is unknown. That of a Course covers all tasks of its block, without soaks.
	Takes time.Duration
	// Stops are the guests that stop. A guest that is named twice in a plan is listed once, with the longer time.
	Stops []Stop
	// Moves is the number of migrations.
	Moves int
	// Warnings are shown in every form of the plan.
	Warnings []string
}

// Stop is a guest that does not run for a while.
type Stop struct {
	Guest string // "vm 104 (web)"
	// For is about how long; 0 is unknown.
	For time.Duration
}
