package drainrecord

import (
	"encoding/json"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// Guest is a guest that ran on the node, and what was decided for it.
type Guest struct {
	SID   string // vm:100
	Guest string
	// Fate and ByHA mean the same as in rolling.Plan. InPlace marks a guest that keeps running, because its node
	// is not drained, or because the update does not endanger the guest.
	Fate    rolling.Fate
	ByHA    bool
	InPlace bool
	To      string
	// State is what the HA manager was told to hold the guest in; "" for a guest that is not under HA.
	State string
	// AtReboot is the policy of a guest that runs on until the node reboots: shutdown or block.
	AtReboot rolling.Policy
	// Serves is what the cluster gets from the guest.
	Serves []infra.Role
}

// MovesWithoutHA reports whether pxrun itself migrates the guest.
func (g Guest) MovesWithoutHA() bool { return g.Fate == rolling.Moves && !g.ByHA }

// IsContainer reports whether the guest is a container.
func (g Guest) IsContainer() bool { return strings.HasPrefix(g.SID, "ct:") }

// StaysOnDrainedNode reports whether a drain has left the guest running.
func (g Guest) StaysOnDrainedNode() bool { return g.Fate == rolling.Stays && !g.InPlace }

// MayRun reports whether the guest may run on the node while packages are installed.
func (g Guest) MayRun() bool { return g.Fate == rolling.Stays || g.AtReboot != "" }

// GoesDown reports whether the guest may go down with the node.
func (g Guest) GoesDown() bool { return g.StaysOnDrainedNode() && g.AtReboot == "" }

// DownWithNode reports whether the guest is down while its node is.
func (g Guest) DownWithNode() bool { return g.Fate == rolling.StopsIt || g.StaysOnDrainedNode() }

// The spellings of a fate that the shell undos look for in the file.
const (
	StoredMovesByHA = "ha"
	StoredStays     = "left"
)

// storedFates maps the spellings in the file, which are released, to their meaning.
var storedFates = map[string]Guest{
	"moved":         {Fate: rolling.Moves},
	StoredMovesByHA: {Fate: rolling.Moves, ByHA: true},
	"stopped":       {Fate: rolling.StopsIt},
	StoredStays:     {Fate: rolling.Stays},
	"kept":          {Fate: rolling.Stays, InPlace: true},
}

// StoredFate is the guest's fate as the file and the shell undos spell it.
func (g Guest) StoredFate() string {
	byHA := g.ByHA && g.Fate == rolling.Moves
	inPlace := g.InPlace && g.Fate == rolling.Stays
	for word, meaning := range storedFates {
		if meaning.Fate == g.Fate && meaning.ByHA == byHA && meaning.InPlace == inPlace {
			return word
		}
	}
	return string(g.Fate)
}

// storedGuest is a guest in the file. The shell undos need "sid" first, and "to" right after "fate".
type storedGuest struct {
	SID      string         `json:"sid"`
	Guest    string         `json:"guest"`
	Fate     string         `json:"fate"`
	To       string         `json:"to,omitempty"`
	State    string         `json:"state,omitempty"`
	AtReboot rolling.Policy `json:"at_reboot,omitempty"`
	Serves   []infra.Role   `json:"serves,omitempty"`
}

// MarshalJSON writes the stored form.
func (g Guest) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedGuest{
		SID: g.SID, Guest: g.Guest, Fate: g.StoredFate(), To: g.To, State: g.State, AtReboot: g.AtReboot, Serves: g.Serves,
	})
}

// UnmarshalJSON reads the stored form. It keeps a fate that only a newer version knows.
func (g *Guest) UnmarshalJSON(data []byte) error {
	var s storedGuest
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	meaning, known := storedFates[s.Fate]
	if !known {
		meaning.Fate = rolling.Fate(s.Fate)
	}
	*g = Guest{
		SID: s.SID, Guest: s.Guest, Fate: meaning.Fate, ByHA: meaning.ByHA, InPlace: meaning.InPlace,
		To: s.To, State: s.State, AtReboot: s.AtReboot, Serves: s.Serves,
	}
	return nil
}
