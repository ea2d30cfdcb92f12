package module

// Census is a Record of which guests ran on a node at one time. Nothing on a node that has crashed can tell that afterwards.
type Census struct {
	Node   string `json:"node"`
	BootID string `json:"boot_id"`
	// At is in seconds since 1970, by the node's clock.
	At int64 `json:"at"`
	// Running are the IDs of the guests, sorted.
	Running []int `json:"running,omitempty"`
	// Arrived names those of them that have come or started since the node's last census: "vm 100 (web01)".
	Arrived []string `json:"arrived,omitempty"`
}

// Kind names the record.
func (Census) Kind() string { return "census" }
