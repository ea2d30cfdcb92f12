package ceph

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
)

// Status is what ceph -s says.
type Status struct {
	FSID   string `json:"fsid"`
	Health struct {
		Status string           `json:"status"` // HEALTH_OK, HEALTH_WARN, HEALTH_ERR
		Checks map[string]Check `json:"checks"`
	} `json:"health"`
	QuorumNames []string `json:"quorum_names"`
	MonMap      struct {
		NumMons int `json:"num_mons"`
	} `json:"monmap"`
	OSDs struct {
		Total int `json:"num_osds"`
		Up    int `json:"num_up_osds"`
		In    int `json:"num_in_osds"`
	} `json:"osdmap"`
	PGs struct {
		States   []PGState `json:"pgs_by_state"`
		Total    int       `json:"num_pgs"`
		Degraded int       `json:"degraded_objects"`
		// Misplaced are objects that have all their copies, and not where they belong.
		Misplaced int   `json:"misplaced_objects"`
		Data      int64 `json:"data_bytes"`
		Used      int64 `json:"bytes_used"`
		Avail     int64 `json:"bytes_avail"`
		Bytes     int64 `json:"bytes_total"`
	} `json:"pgmap"`
	FS struct {
		ByRank []struct {
			Name   string `json:"name"`
			Status string `json:"status"`
		} `json:"by_rank"`
		Standby int `json:"up:standby"`
	} `json:"fsmap"`
	Mgr struct {
		Available bool `json:"available"`
		Standbys  int  `json:"num_standbys"`
		// Modules are the enabled ones, without those that are always on.
		Modules []string `json:"modules"`
	} `json:"mgrmap"`
}

// Check is one of the health checks that complain.
type Check struct {
	Severity string `json:"severity"`
	Summary  struct {
		Message string `json:"message"`
		Count   int    `json:"count"`
	} `json:"summary"`
	Muted bool `json:"muted"`
}

// PGState is how many placement groups are in a state.
type PGState struct {
	Name  string `json:"state_name"`
	Count int    `json:"count"`
}

// ParseStatus reads the output of ceph -s -f json.
func ParseStatus(text []byte) (*Status, error) {
	var s Status
	if err := unread.DecodeJSON("ceph -s -f json", text, &s); err != nil {
		return nil, err
	}
	if s.Health.Status == "" {
		return nil, unread.Output("ceph -s -f json", string(text))
	}
	return &s, nil
}

// unsound are the states that Ceph can report beside active+clean and that are more than housekeeping.
var unsound = []string{"stale", "inconsistent", "failed_repair", "snaptrim_error", "laggy", "wait", "remapped", "degraded", "undersized"}

// clean takes Ceph's word for it: scrubbing, snapshot trimming and states of later releases leave a group clean.
func (p PGState) clean() bool {
	words := strings.Split(p.Name, "+")
	return slices.Contains(words, "active") && slices.Contains(words, "clean") &&
		!lists.Overlap(words, unsound)
}

// Clean says what keeps the placement groups from being all active and clean; "" if nothing does. Counts that do not add
// up count as not clean.
func (s *Status) Clean() string {
	sum := 0
	var dirty []string
	for _, p := range s.PGs.States {
		sum += p.Count
		if !p.clean() {
			dirty = append(dirty, fmt.Sprintf("%d %s", p.Count, p.Name))
		}
	}
	switch {
	case len(dirty) > 0:
		return "placement groups: " + strings.Join(dirty, ", ")
	case sum != s.PGs.Total:
		return fmt.Sprintf("only %d of %d placement groups have reported their state", sum, s.PGs.Total)
	}
	return ""
}

// Unclean is how many placement groups are not known to be active and clean.
func (s *Status) Unclean() int {
	clean := 0
	for _, p := range s.PGs.States {
		if p.clean() {
			clean += p.Count
		}
	}
	return max(s.PGs.Total-clean, 0)
}

// Serving says what keeps placement groups from serving reads and writes; "" if all are active.
func (s *Status) Serving() string {
	sum := 0
	for _, p := range s.PGs.States {
		if slices.Contains(strings.Split(p.Name, "+"), "active") {
			sum += p.Count
		}
	}
	if sum < s.PGs.Total {
		return fmt.Sprintf("%d of %d placement groups are active: %s", sum, s.PGs.Total, s.states())
	}
	return ""
}

func (s *Status) states() string {
	parts := lists.Map(s.PGs.States, func(p PGState) string { return fmt.Sprintf("%d %s", p.Count, p.Name) })
	return strings.Join(parts, ", ")
}

// Complaint is a health check that Ceph has raised.
type Complaint struct{ Check, Message string }

func (c Complaint) String() string { return c.Check + ": " + c.Message }

// Unmuted are the health checks that are not muted, in alphabetical order.
func (s *Status) Unmuted() []Complaint {
	var out []Complaint
	for name, c := range s.Health.Checks {
		if !c.Muted {
			out = append(out, Complaint{name, c.Summary.Message})
		}
	}
	slices.SortFunc(out, func(a, b Complaint) int { return cmp.Compare(a.Check, b.Check) })
	return out
}

// Complaints are Unmuted as texts.
func (s *Status) Complaints() []string { return lists.Map(s.Unmuted(), Complaint.String) }

// InQuorum reports whether a monitor is part of the quorum.
func (s *Status) InQuorum(mon string) bool { return s != nil && slices.Contains(s.QuorumNames, mon) }

// MonMap is the output of ceph mon dump.
type MonMap struct {
	Tiebreaker string `json:"tiebreaker_mon"`
	Mons       []struct {
		Name     string   `json:"name"`
		Addr     Endpoint `json:"public_addr"`
		Location string   `json:"crush_location"` // "{datacenter=a,rack=1}"
	} `json:"mons"`
}

// Endpoint is a daemon's address in one of Ceph's maps, such as "10.0.0.1:6789/0".
type Endpoint string

// AddrPort returns the address without its nonce. The result is not valid if the daemon has no address.
func (e Endpoint) AddrPort() netip.AddrPort {
	text, _, _ := strings.Cut(string(e), "/")
	at, _ := netip.ParseAddrPort(text)
	return at
}

// MonNames reads the output of ceph mon dump -f json: all monitors, in quorum or not.
func MonNames(text []byte) ([]string, error) {
	var raw MonMap
	if err := unread.DecodeJSON("ceph mon dump -f json", text, &raw); err != nil {
		return nil, err
	}
	if raw.Mons == nil {
		return nil, unread.Output("ceph mon dump -f json", string(text))
	}
	names := make([]string, len(raw.Mons))
	for i, m := range raw.Mons {
		names[i] = m.Name
	}
	return names, nil
}
