package module

import "time"

// Record is something that a module has measured or done and that belongs into the report of the run. It is one of the types
// below; Kind names it in --json and in the journal.
type Record interface{ Kind() string }

type (
	// Moved is a guest that changed its node, or failed to.
	Moved struct {
		Guest string `json:"guest"` // "vm 100 (web01)"
		From  string `json:"from"`
		To    string `json:"to"`
		// Way is live, offline, restart (of a container) or ha (by the HA manager, whatever way it took).
		Way string `json:"way"`
		// Why is the reason for the move: drain, return.
		Why   string        `json:"why"`
		Took  time.Duration `json:"took_ns"`
		Error string        `json:"error,omitempty"`
	}
	// Downtime is how long a guest did not run, or did not answer.
	Downtime struct {
		Guest string `json:"guest"`
		// How is live (the freeze at the end of a live migration, from the migration's log), restarted, stopped or crashed.
		How  string        `json:"how"`
		Took time.Duration `json:"took_ns"`
		// Least says that it is still down: Took is how long it has been so far.
		Least bool `json:"least,omitempty"`
		// Ago is how long before this record it ran again, where that was found out later.
		Ago time.Duration `json:"ago_ns,omitempty"`
		// Error is set, with Least, if the outage is unplanned, as after a crash or a failed start. It is notified during the run.
		Error string `json:"error,omitempty"`
	}
	// Votes is a reading of the quorum.
	Votes struct {
		Present  int `json:"present"`
		Needed   int `json:"needed"`
		Expected int `json:"expected"`
		// Device is the votes of the QDevice among Present.
		Device int `json:"device,omitempty"`
	}
	// Reading is what a gate saw. One without a Gate is a remark that a plan shows.
	Reading struct {
		Gate string `json:"gate"`
		Saw  string `json:"saw"`
		Want string `json:"want,omitempty"`
		OK   bool   `json:"ok"`
		// Override is the argument that let it pass although it said no, and Who set it, if that is known.
		Override string `json:"override,omitempty"`
		Who      string `json:"who,omitempty"`
		// Problem is the name of what the gate found, as in a Refusal.
		Problem string `json:"problem,omitempty"`
		// Took is how long it took to ask, where the gate is a question of its own such as a script; 0 where it judges what was read anyway.
		Took time.Duration `json:"took_ns,omitempty"`
	}
	// Version is a package, or the running kernel ("kernel"), before and after.
	Version struct {
		Package string `json:"package"`
		Before  string `json:"before,omitempty"` // "" for a new one
		After   string `json:"after,omitempty"`  // "" for one that went
	}
	// Phase is a stretch of time on a host: drain, upgrade, reboot, verify, release, soak. It is recorded at its end.
	Phase struct {
		Name string        `json:"name"`
		Took time.Duration `json:"took_ns"`
	}
	// KeptFile is a configuration file that a package wanted to replace and that was kept, with the new one beside it.
	KeptFile struct {
		Path string `json:"path"`
		New  string `json:"new"`
	}
	// NodeDown is a host that the run has given up waiting for: it does not answer.
	NodeDown struct {
		Saw string `json:"saw"`
		// Look says where to find the cause, and Next what brings the host back.
		Look string `json:"look,omitempty"`
		Next string `json:"next,omitempty"`
	}
	// RebootCheck is a reading of whether a host needs a reboot: it does if there are reasons. The latest one counts.
	RebootCheck struct {
		Reasons []string `json:"reasons,omitempty"`
	}
	// VersionCheck names the packages whose versions differ between nodes, and says for each which node has which. Unless it
	// is Final, it is what the run's upgrade is expected to leave.
	VersionCheck struct {
		Final  bool              `json:"final,omitempty"`
		Differ map[string]string `json:"differ,omitempty"`
	}
)

// Kind names the record.
func (VersionCheck) Kind() string { return "version_check" }

// Kind names the record.
func (Moved) Kind() string    { return "moved" }
func (Downtime) Kind() string { return "downtime" }
func (Votes) Kind() string    { return "votes" }
func (Reading) Kind() string  { return "reading" }
func (Version) Kind() string  { return "package_version" }
func (Phase) Kind() string    { return "phase" }
func (KeptFile) Kind() string { return "kept_file" }

// Kind names the record.
func (RebootCheck) Kind() string { return "reboot_check" }

// Kind names the record.
func (NodeDown) Kind() string { return "node_down" }
