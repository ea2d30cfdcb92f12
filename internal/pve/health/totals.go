package health

import (
	"time"
)

// Tally is a count that is a lower bound if something could not be read.
type Tally struct {
	N       int
	Partial bool
}

// Totals sum up the maintenance of a cluster.
type Totals struct {
	// Updates and Security count each package once, Reboots counts nodes, and Backups the guests that lack one.
	Updates, Security, Reboots, Backups Tally
	// Unrecoverable counts the guests that a recovery would not bring back.
	Unrecoverable Tally
	// Certificates and Subscriptions count those that are due.
	Certificates, Subscriptions Tally
	// ListsAge is the age of the oldest package lists; negative if none has a date.
	ListsAge time.Duration
}

// Totals adds up the nodes.
func (u *Maintenance) Totals() Totals {
	t := Totals{ListsAge: -1, Backups: Tally{u.Backups.Missing(), u.Backups.Error != "" || len(u.Backups.Unknown) > 0}}
	t.Unrecoverable = Tally{len(u.Recovery.Unrecoverable), u.Recovery.Error != "" || len(u.Recovery.Unknown) > 0}
	all, security := map[string]bool{}, map[string]bool{}
	partial := false
	for _, n := range u.Nodes {
		t.Reboots.add(n.Reboot != nil && n.Reboot.Due, n.Reboot == nil)
		partial = partial || n.Updates == nil || n.Updates.Incomplete != ""
		if n.Updates == nil {
			continue
		}
		for _, name := range n.Updates.Packages {
			all[name] = true
		}
		for _, name := range n.Updates.Security {
			security[name] = true
		}
		if !n.Updates.Fetched.IsZero() {
			t.ListsAge = max(t.ListsAge, n.Updates.Age)
		}
	}
	t.Updates, t.Security = Tally{len(all), partial}, Tally{len(security), partial}
	for _, e := range u.Expiries {
		tally := &t.Certificates
		if e.Kind == "subscription" {
			tally = &t.Subscriptions
		}
		tally.add(e.Due, !e.Due && e.Ends.IsZero())
	}
	return t
}

func (t *Tally) add(due, unknown bool) {
	t.Partial = t.Partial || unknown
	if due {
		t.N++
	}
}
