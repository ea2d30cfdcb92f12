package guarded

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestCephAndUplinksAreComparedWithWhatWorked(t *testing.T) {
	osds := osdAddresses([]byte(`{"osds":[
		{"up":1,"public_addr":"10.0.3.2:6801/77","cluster_addr":"[fd00::2]:6803/77"},
		{"up":1,"public_addr":"10.0.3.2:6805/78","cluster_addr":"[fd00::2]:6807/78"},
		{"up":0,"public_addr":"10.0.3.3:6801/79"}]}`))
	require.Equal(t, []netip.AddrPort{netip.MustParseAddrPort("10.0.3.2:6801"), netip.MustParseAddrPort("[fd00::2]:6803")}, osds)

	const tap = `{"ifname":"tap100i0","master":"vmbr1"}`
	status := func(mons, up string) frame.Answer {
		return frame.Answer{Text: []byte(`{"fsid":"f","health":{"status":"HEALTH_OK"},"quorum_names":[` + mons + `],"osdmap":{"num_up_osds":` + up + `}}`)}
	}
	read := func(name string, answer frame.Answer) health {
		answers := map[string]frame.Answer{
			"uptime": {Text: []byte("12.50 3.00\n")}, "ceph": status(`"a","b"`, "2"),
			"ports": {Text: []byte(`[{"ifname":"eno2","master":"vmbr1","flags":["LOWER_UP"]},` + tap + `]`)},
		}
		for _, osd := range osds {
			answers["osd_"+osd.String()] = frame.Answer{}
		}
		answers[name] = answer
		h, err := parseHealth(frame.Of(answers), osds)
		require.NoError(t, err)
		return h
	}
	good := read("", frame.Answer{})
	for want, worse := range map[string]health{
		"the Ceph OSD at [fd00::2]:6803 cannot be reached":    read("osd_[fd00::2]:6803", frame.Answer{RC: 1}),
		"the Ceph monitors do not respond":                    read("ceph", frame.Answer{RC: 124}),
		"1 Ceph monitors are in quorum (2 before the change)": read("ceph", status(`"a"`, "2")),
		"1 Ceph OSDs are up (2 before the change)":            read("ceph", status(`"a","b"`, "1")),
		"has no uplink with a carrier":                        read("ports", frame.Answer{Text: []byte(`[{"ifname":"eno3","master":"vmbr1"},` + tap + `]`)}),
	} {
		require.ErrorContains(t, worse.worseThan(good), want)
		require.NoError(t, worse.worseThan(worse), "what was wrong before does not count")
	}
	require.NoError(t, read("ports", frame.Answer{Text: []byte(`[]`)}).worseThan(good), "the guest has stopped")
}
