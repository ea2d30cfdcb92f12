package watch

// Alert is recorded as soon as a run finds incidents, which may be long before the run ends.
type Alert struct {
	// Names are the names of the problems, and Saw describes each.
	Names []string `json:"names"`
	Saw   []string `json:"saw"`
	// MayPass says that the run is waiting for these faults to pass, and has not stopped.
	MayPass bool `json:"may_pass,omitempty"`
}

// Kind names the record.
func (Alert) Kind() string { return "incident" }
