package ceph

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// VacantTiebreaker is the entry of the monitor map that holds the tie-breaker's place while its node is replaced.
// No daemon has this name. Ceph keeps metadata by rank, so it may list the entry under any host.
const VacantTiebreaker = "vacant-tiebreaker"

// Stretch is the monitors' part of stretch mode.
type Stretch struct {
	// Kind is the type of the two CRUSH buckets, such as "datacenter".
	Kind       string `json:"kind"`
	Tiebreaker string `json:"tiebreaker"`
	// Locations has an entry for each monitor of the map; "" if the monitor has no location of that kind.
	Locations map[string]string `json:"locations"`
}

// ReadStretch reads the tie-breaker and the monitors' locations of a kind.
func ReadStretch(ctx context.Context, conn transport.Conn, kind string) (*Stretch, error) {
	command := Query(Ask("", "mon dump"))
	r, err := conn.Run(ctx, command)
	if err = cmp.Or(err, r.Err(command)); err != nil {
		return nil, err
	}
	return parseStretch(JSONOf(r.Out()), kind)
}

func parseStretch(text []byte, kind string) (*Stretch, error) {
	var dump MonMap
	if err := unread.DecodeJSON("ceph mon dump -f json", text, &dump); err != nil {
		return nil, err
	}
	s := &Stretch{Kind: kind, Tiebreaker: dump.Tiebreaker, Locations: map[string]string{}}
	for _, m := range dump.Mons {
		_, rest, _ := strings.Cut(","+strings.Trim(m.Location, "{}"), ","+kind+"=")
		s.Locations[m.Name], _, _ = strings.Cut(rest, ",")
	}
	return s, nil
}

// CanLeaveStretch reports whether a version of Ceph has the command mon disable_stretch_mode.
func CanLeaveStretch(version string) bool {
	first := "19.2.3"
	if pve.Major(version) == 18 {
		first = "18.2.8"
	}
	return pve.CompareVersions(version, first) >= 0
}

// StretchForbidsStop says why some OSDs and monitors must not stop together in stretch mode; "" if they may.
// Ceph's ok-to-stop only counts replicas and monitors. But a placement group needs an OSD in each location, and an OSD
// needs a monitor of its own location.
func (m *OSDMap) StretchForbidsStop(s *Status, osds, mons []string) string {
	if m == nil || !m.Stretch {
		return ""
	}
	const oneMonitor = "Ceph is in stretch mode, where pxrun lets only one monitor be down at a time: "
	if len(mons) > 1 {
		return oneMonitor + strings.Join(mons, ", ")
	}
	if slices.ContainsFunc(mons, s.InQuorum) && len(s.QuorumNames) < s.MonMap.NumMons {
		return oneMonitor + "another monitor is not in the quorum"
	}
	stops := func(o OSD) bool { return slices.Contains(osds, strconv.Itoa(o.ID)) }
	for _, o := range m.OSDs {
		location := o.Above[m.StretchKind]
		stays := func(other OSD) bool { return other.Up && other.Above[m.StretchKind] == location && !stops(other) }
		if location != "" && stops(o) && !slices.ContainsFunc(m.OSDs, stays) {
			return "Ceph is in stretch mode, and no OSD would be left in " + m.StretchKind + " " + location
		}
	}
	return ""
}
