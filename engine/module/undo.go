package module

import (
	"encoding/json"
	"time"

	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// undoJSON is the stored form of an Undo. A function cannot be stored, so Command is reduced to what repeats it.
type undoJSON struct {
	Host     string        `json:"host"`
	Summary  string        `json:"summary"`
	Argv     []string      `json:"argv,omitempty"`
	Script   string        `json:"script,omitempty"`
	Stdin    string        `json:"stdin,omitempty"`
	Timeout  time.Duration `json:"timeout_ns,omitempty"`
	Anywhere bool          `json:"anywhere,omitempty"`
	Apart    bool          `json:"apart,omitempty"`
	ByHand   string        `json:"by_hand,omitempty"`
	Guest    *Moved        `json:"guest,omitempty"`
	State    string        `json:"state,omitempty"`
	Minor    bool          `json:"minor,omitempty"`
	About    string        `json:"about,omitempty"`
	Origin   *undo.Origin  `json:"origin,omitempty"`
}

// MarshalJSON writes the parts that another run needs to take the change back.
func (u Undo) MarshalJSON() ([]byte, error) {
	c := u.Command
	return json.Marshal(undoJSON{u.Host, u.Summary, c.Argv, c.Script, string(c.Stdin), c.Timeout, u.Anywhere, u.Apart, u.ByHand, u.Guest, u.State, u.Minor, u.About, u.Origin})
}

// UnmarshalJSON reads them back. The command is marked as mutating, whatever it was.
func (u *Undo) UnmarshalJSON(data []byte) error {
	var j undoJSON
	if err := json.Unmarshal(data, &j); err != nil {
		return err
	}
	*u = Undo{Host: j.Host, Summary: j.Summary, Anywhere: j.Anywhere, Apart: j.Apart, ByHand: j.ByHand, Guest: j.Guest, State: j.State, Minor: j.Minor, About: j.About, Command: transport.Command{
		Argv: j.Argv, Script: j.Script, Mutates: true, Timeout: j.Timeout,
	}}
	u.Origin = j.Origin
	if j.Stdin != "" {
		u.Command.Stdin = []byte(j.Stdin)
	}
	u.migrate()
	return nil
}

// Describe is the state that holds until the change is reverted or, if that is not known, what remains to be done.
func (u Undo) Describe() string {
	switch {
	case u.State != "":
		return u.State
	case u.Guest != nil && u.Guest.From != u.Guest.To:
		return u.Guest.Guest + " has not returned to " + u.Guest.To
	default:
		return "to do: " + u.Summary
	}
}

// RevertedError is the failure of a change that has nevertheless taken back all that its Undoes name.
type RevertedError struct {
	Cause error
	// By, if set, is another change that was made after the failure. What its Undoes name is reverted too.
	By *Change
}

func (e *RevertedError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *RevertedError) Unwrap() error { return e.Cause }
