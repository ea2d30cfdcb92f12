// Package finding holds what is declared and not in effect, where no change of a plan mends it.
package finding

// State says in which way something is not in effect.
type State string

// The states.
const (
	Stopped     State = "stopped"
	Disabled    State = "disabled"
	Pending     State = "pending"
	Unreachable State = "unreachable"
	Overruled   State = "overruled"
)

// Finding is one such thing.
type Finding struct {
	// Subject is what an admin calls it: "storage pbs", "VM 101". Host is "" if it is the whole cluster's.
	Subject string `json:"subject"`
	Host    string `json:"host,omitempty"`
	State   State  `json:"state"`
	// Text is a whole statement of what was seen, and Fix says how to go on.
	Text string `json:"text"`
	Fix  string `json:"fix,omitempty"`
}

// Target is the part of a module's target that Report needs.
type Target interface{ Warn(host, text string) }

// Collector is a Target that keeps findings.
type Collector interface{ Found(Finding) }

// Report hands a finding to a target. One that keeps none shows it as a warning.
func Report(t Target, f Finding) {
	if c, ok := t.(Collector); ok {
		c.Found(f)
		return
	}
	if f.Fix != "" {
		f.Text += ": " + f.Fix
	}
	t.Warn(f.Host, f.Text)
}
