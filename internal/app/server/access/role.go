// Package access knows who uses the server, what each person may do, and what they did: roles, tokens, sessions,
// OpenID Connect and the audit log.
package access

import (
	"cmp"
	"fmt"
)

// Role is what a person may do, or what a route requires. Each role includes those before it.
// The zero value allows nothing, and a route that has it is not mounted.
type Role int

const (
	// Public marks a route that needs no sign-in. No person has this role.
	Public Role = iota + 1
	// Look reads.
	Look
	// Operate plans, answers approvals, pauses and starts schedules, resumes and cancels runs.
	Operate
	// Administer applies plans, passes arguments, forces schedules and reads the audit log.
	Administer
)

// ParseRole reads the role of a person.
func ParseRole(name string) (Role, error) {
	for role := Look; role <= Administer; role++ {
		if role.String() == name {
			return role, nil
		}
	}
	return 0, fmt.Errorf("invalid role %q: use \"look\", \"operate\" or \"administer\"", name)
}

func (r Role) String() string {
	names := map[Role]string{Public: "public", Look: "look", Operate: "operate", Administer: "administer"}
	return cmp.Or(names[r], "none")
}

// MarshalText writes the role's name.
func (r Role) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText reads the role of a person.
func (r *Role) UnmarshalText(text []byte) (err error) {
	*r, err = ParseRole(string(text))
	return err
}
