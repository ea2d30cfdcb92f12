package event

import "time"

// Interruption is what the users of one guest have noticed of a run, over all of its attempts. Each duration is a total,
// and covers only the outages that have ended.
type Interruption struct {
	Guest     string        `json:"guest"`
	Frozen    time.Duration `json:"frozen_ns,omitempty"` // during its live migrations
	Moves     int           `json:"live_moves,omitempty"`
	Restarted time.Duration `json:"restarted_ns,omitempty"`
	Stopped   time.Duration `json:"stopped_ns,omitempty"`
	Crashed   time.Duration `json:"crashed_ns,omitempty"`
	Restarts  int           `json:"restarts,omitempty"`
	Stops     int           `json:"stops,omitempty"`
	Crashes   int           `json:"crashes,omitempty"`
	// Unmeasured are those of Restarts whose time is not known, and not in Restarted.
	Unmeasured int `json:"unmeasured_restarts,omitempty"`
	// Down says that it does not run now. Since is by the journal's clock.
	Down  bool      `json:"down,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// AwayFrom is the node to which HA has not returned the guest after a drain. It runs on Node instead.
	AwayFrom string `json:"away_from,omitempty"`
	Node     string `json:"node,omitempty"`
}
