package watch

// Alert is recorded as soon as a run finds incidents, which may be long before the run ends.
type Alert struct {
	// Names are the names of the problems, and Saw describes each.
	Names []string `json:"names"`
	Saw   []string `json:"saw"`
	// MayPass means that the run has not stopped, and is waiting for these faults to clear.
	MayPass bool `json:"may_pass,omitempty"`
}

// Kind names the record.
func (Alert) Kind() string { return "incident" }
