package progress

// Phase is a task through which a rolling block takes each host.
type Phase struct {
	Step   string `json:"step"`
	Module string `json:"module"`
}
