package firewall_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/stretchr/testify/require"
)

// rewritten is as pve-firewall 6.0.4 writes a file.
const rewritten = `[OPTIONS]

policy_in: DROP
log_ratelimit: rate=2/second,enable=1,burst=5
enable: 1

[ALIASES]

Office 10.77.5.7/24 # hq
one 10.77.6.1

[IPSET admins] # people

10.77.7.1
!10.77.8.0/24
dc/one
office

[RULES]

IN ACCEPT -source dc/office -p tcp -dport 8006 -log nolog
GROUP web -i vmbr0
|IN ACCEPT -p tcp -dport domain
IN SSH(ACCEPT) -source 10.77.1.0/24 # second ü

[group web] # web servers

IN HTTPS(ACCEPT) -source +dc/admins

`

func TestFilesOfOneMeaningHaveOneSpelling(t *testing.T) {
	const byHand = `# a note
[options]
enable:1
log_ratelimit: 1,burst=5,rate=2/second
[aliases]
one 10.77.6.1/32
office 10.77.5.0/24   #hq
[ipset Admins] #people
Office
one
! 10.77.8.9/24
10.77.7.1/32
[group WEB] # web servers
in https(ACCEPT) --source +admins
[rules]
IN ACCEPT -dport 8006 --proto tcp -source OFFICE
GROUP web -i vmbr0
|IN ACCEPT -p tcp -dport domain
IN SSH(ACCEPT) -source 10.77.1.0/24 #second ü`
	f := firewall.Parse(firewall.Cluster, rewritten)
	require.Empty(t, f.Skipped)
	require.Empty(t, f.Check(nil))
	require.Equal(t, f.Normal().String(), firewall.Parse(firewall.Cluster, byHand).Normal().String())
	for _, edit := range [][2]string{
		{"|IN", "IN"}, {"!10", "10"}, {"DROP", "REJECT"}, {"+dc/admins", "+dc/Admins"}, {"10.77.1.0/24", "10.77.1.1/24"},
		{"[RULES]\n", "[RULES]\nIN ACCEPT -bogus 1\n"}, {"[OPTIONS]", "[IPSET admins]\none\n[OPTIONS]"},
	} {
		other := firewall.Parse(firewall.Cluster, strings.Replace(rewritten, edit[0], edit[1], 1))
		require.NotEqual(t, f.Normal().String(), other.Normal().String(), edit)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(rewritten)
	f.Fuzz(func(t *testing.T, text string) {
		file := firewall.Parse(firewall.Cluster, text).Normal()
		firewall.NewFilter(file, firewall.File{Scope: firewall.Node}, firewall.Host{}, nil).Decide(firewall.Packet{Direction: firewall.In, Protocol: "tcp", Ports: firewall.Ports{60000, 60050}})
		if len(file.Skipped)+len(file.Check(nil)) == 0 {
			require.Equal(t, file.String(), firewall.Parse(firewall.Cluster, file.String()).Normal().String())
		}
	})
}

func TestCheckFindsWhatProxmoxSkips(t *testing.T) {
	cluster := firewall.Parse(firewall.Cluster, rewritten)
	for line, want := range map[string]string{
		"IN SHS(ACCEPT)":                                          `macro: there is no macro "SHS"`,
		"IN SSH(ACCEPT) -dport 2222":                              "macro: a macro sets the protocol",
		"IN ACCEPT -dport 80":                                     "ports: ports need a protocol",
		"IN ACCEPT -p tcp -dport 90:80":                           `ports: "90:80" is not a port`,
		"IN ACCEPT -p udp -sport 1:2,3:4,5:6,7:8,1:2,3:4,5:6,7:8": "source_ports: a rule takes at most 15",
		"IN ACCEPT -p tpc":                                        "protocol: there is no protocol",
		"IN ACCEPT -p icmp -icmp-type packet-too-big":             "icmp_type: there is no ICMP type",
		"IN ACCEPT -source ofice":                                 `source: there is no alias "ofice": did you mean "office"?`,
		"IN ACCEPT -source guest/office":                          "source: there is no alias",
		"IN ACCEPT -source +management":                           "source: there is no IP set",
		"IN ACCEPT -source office,one":                            "cannot be part of a list",
		"IN ACCEPT -source 10.0.0.5/24":                           "write 10.0.0.0/24 or 10.0.0.5",
		"IN ACCEPT -source office -dest fd00::1":                  "dest: a rule cannot mix",
		"IN ACCEPT -i vmbr0":                                      "not a guest's NIC",
		"FORWARD ACCEPT":                                          "direction: a guest cannot have rules",
		"GROUP nosuch":                                            "group: there is no group",
		"GROUP web -p tcp":                                        "takes only the arguments \"interface",
		"[IPSET all]\n0.0.0.0/0":                                  "entries: an IP set cannot contain a /0 network: to match all",
		"[IPSET two]\n10.0.0.1\n!10.0.0.1/32":                     "twice",
	} {
		faults := firewall.Parse(firewall.Guest, "[RULES]\n"+line).Check(&cluster)
		require.Len(t, faults, 1, line)
		require.Contains(t, fmt.Sprint(faults[0].At, ": ", faults[0].Err), want)
	}
}
