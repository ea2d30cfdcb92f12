package progress

// Phase is one task of a rolling block, such as the drain or the reboot. The event NodeStarted lists the phases, so
// that the progress display can show how far each host has come. Step is the path of the task.
type Phase struct {
	Step   string `json:"step"`
	Module string `json:"module"`
}
