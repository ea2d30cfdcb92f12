package ceph

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseDumpReadsStretchMode(t *testing.T) {
	for text, want := range map[string]bool{
		`{"osds":[]}`: false,
		`{"stretch_mode":{"stretch_mode_enabled":false,"stretch_bucket_count":0}}`:                        false,
		`{"stretch_mode":{"stretch_mode_enabled":true,"stretch_bucket_count":2,"stretch_mode_bucket":8}}`: true,
	} {
		m, err := ParseDump([]byte(text))
		if err != nil || m.Stretch != want {
			t.Errorf("%s: got %+v, %v; want Stretch = %v", text, m, err, want)
		}
	}
}

func TestParseStretchFindsTheLocationsOfOneKind(t *testing.T) {
	s, err := parseStretch([]byte(`{"tiebreaker_mon":"c","mons":[{"name":"a","crush_location":"{datacenter=x,room=north}"},
		{"name":"b","crush_location":"{}"},{"name":"c","crush_location":"{room=third}"}]}`), "room")
	require.NoError(t, err)
	require.Equal(t, &Stretch{Kind: "room", Tiebreaker: "c", Locations: map[string]string{"a": "north", "b": "", "c": "third"}}, s)
}

func TestOnlyNewerReleasesCanLeaveStretchMode(t *testing.T) {
	for version, want := range map[string]bool{
		"": false, "17.2.8-pve2": false, "18.2.7-pve1": false, "18.2.8-pve1": true, "19.2.2-pve5": false, "19.2.3-pve1": true, "20.2.0-pve1": true,
	} {
		require.Equal(t, want, CanLeaveStretch(version), version)
	}
}

func TestStretchModeCountsAMonitorThatIsAlreadyDown(t *testing.T) {
	m := &OSDMap{Stretch: true}
	s := &Status{QuorumNames: []string{"a1", "a2", "b2", "witness"}}
	s.MonMap.NumMons = 5
	require.NotEmpty(t, m.StretchForbidsStop(s, nil, []string{"b2"}))
	require.Empty(t, m.StretchForbidsStop(s, nil, []string{"b1"}), "the node of the failed monitor can be repaired")
	require.Empty(t, m.StretchForbidsStop(s, nil, nil))
	s.QuorumNames = append(s.QuorumNames, "b1")
	require.Empty(t, m.StretchForbidsStop(s, nil, []string{"b2"}))
}

func TestStretchModeKeepsAnOSDInEachLocation(t *testing.T) {
	m := &OSDMap{Stretch: true, StretchKind: "room"}
	s := &Status{}
	for id, room := range []string{"a", "a", "b", "b"} {
		m.OSDs = append(m.OSDs, OSD{ID: id, Up: true, Above: map[string]string{"room": room}})
	}
	require.Empty(t, m.StretchForbidsStop(s, []string{"0", "2"}, []string{"one"}))
	require.NotEmpty(t, m.StretchForbidsStop(s, []string{"0", "1"}, nil))
	require.NotEmpty(t, m.StretchForbidsStop(s, nil, []string{"one", "two"}))
	m.OSDs[1].Up = false
	require.NotEmpty(t, m.StretchForbidsStop(s, []string{"0"}, nil))
	m.Stretch = false
	require.Empty(t, m.StretchForbidsStop(s, []string{"0"}, []string{"one", "two"}))
}
