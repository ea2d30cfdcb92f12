package module

import "time"

// Impact describes how a change or a rolling block affects the users of the hosts. The summary at the end of a plan is
// built from it. It is an estimate, so it is not compared, and only Permanent and Lasting are saved.
type Impact struct {
	// Takes is the estimated duration; 0 means unknown. For a rolling block, it covers all tasks, without soaks.
	Takes time.Duration `json:"-"`
	// Excludes names waits of unknown length that Takes leaves out: "the manual work".
	Excludes []string `json:"-"`
	// Stops are the guests that stop. A guest that is named twice in a plan is listed once, with the longer time.
	Stops []Stop `json:"-"`
	// Unit is the systemd unit that stops on the change's host. This means a restart, unless the field Off has the same name.
	Unit string `json:"-"`
	// Outages name what else stops, besides guests: "quorum, while a node is down".
	Outages []string `json:"-"`
	// Moves is the number of migrations, for the plan's total.
	Moves int `json:"-"`
	// Migrations has their details, if known: which guest moves from which node to which.
	Migrations []Moved `json:"-"`
	// Disks lists the disks that the change puts to use on its host, each with its purpose: "OSD: sdb".
	Disks []string `json:"-"`
	// On and Off name what is switched on or off: "the firewall of the cluster".
	On, Off string `json:"-"`
	// Access names the keys of Change.After whose values even a shortened plan must show; "*" means all. They are those that
	// grant access, such as a user's groups, or that cause later stops or removals, such as the retention of backups.
	Access []string `json:"-"`
	// Packages are those that are downloaded, installed or removed. A plan lists them once, instead of Before and After,
	// with their Effects: "the HA daemons restart".
	Packages []Version `json:"-"`
	Effects  []string  `json:"-"`
	// Permanent names an irreversible effect that Change.Final and Change.Risk do not already announce: "the removal of the account ann".
	Permanent string `json:"permanent"`
	// Lasting names effects that cannot be undone either, but that are not dangerous: "the growth of a disk". A plan lists them with the
	// losses, and they need no further approval. The plans of earlier releases lack them.
	Lasting []string `json:"lasting,omitempty"`
	// WayBack describes how to roll back the reversible part of the change.
	WayBack string `json:"-"`
	// Opaque says that the change runs the user's commands, so that nothing is known of its impact.
	Opaque bool `json:"-"`
	// Routine hides the change during a run, except with -v. It is for bookkeeping, and for migrations, which get their own line.
	Routine bool `json:"-"`
	// Warnings are shown in every form of the plan.
	Warnings []string `json:"-"`
}

// IsZero reports whether the impact has nothing that is saved.
func (i Impact) IsZero() bool { return i.Permanent == "" && len(i.Lasting) == 0 }

// Stop is a guest that does not run for a while.
type Stop struct {
	Guest string // "vm 104 (web)"
	// For is about how long; 0 is unknown.
	For time.Duration
	// If is the condition of a stop that is approved, but not expected: "HA becomes active on its node".
	If string
}

// Switch sets On or Off if something is switched.
func (i *Impact) Switch(what string, wasOn, isOn bool) {
	switch {
	case isOn && !wasOn:
		i.On = what
	case wasOn && !isOn:
		i.Off = what
	}
}
