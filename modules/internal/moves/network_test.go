package moves

import (
	"errors"
	"net/netip"
	"strconv"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/stretchr/testify/require"
)

func TestWhatIsTriedOfRoutes(t *testing.T) {
	addr := netip.MustParseAddr
	site := &guest.Site{MigrationNetwork: "10.0.1.0/24", MigrationType: "insecure", Nodes: map[string]*guest.Node{
		"a":    {Addrs: []netip.Addr{addr("10.0.1.1")}},
		"b":    {Addrs: []netip.Addr{addr("10.0.1.2"), addr("10.0.2.2")}},
		"none": {Addrs: []netip.Addr{addr("10.0.2.3")}},
		"two":  {Addrs: []netip.Addr{addr("10.0.1.4"), addr("10.0.1.5")}},
		"down": {Err: errors.New("down")},
	}}
	probes, refusals := routeProbes(site, []Route{
		{From: "a", To: "b"}, {From: "a", To: "b", Streams: true}, {From: "a", To: "b", Network: netip.MustParsePrefix("10.0.2.0/24")},
		{From: "a", To: "none"}, {From: "b", To: "none"}, {From: "a", To: "two"}, {From: "a", To: "down"}, {From: "a"},
	}, false)
	require.Equal(t, map[string][]reach.Probe{"a": {
		{To: addr("10.0.1.2"), Login: "b", Ports: []int{60000}}, {To: addr("10.0.2.2"), Login: "b"},
	}}, probes)
	require.Len(t, refusals, 2)
	require.Equal(t, "none has 0 addresses in 10.0.1.0/24", refusals[0].Saw)
	require.Equal(t, "two has 2 addresses in 10.0.1.0/24", refusals[1].Saw)

	judged := func(out string) string {
		if r := judgeRoute("a", reach.Parse(probes["a"], out)[0]); r != nil {
			return r.Saw
		}
		return ""
	}
	require.Empty(t, judged("0 login 0\n0 port 60000 1 bash: connect: Connection refused\n"))
	require.Contains(t, judged("0 login 0\n0 port 60000 124\n"), "TCP port 60000 of b (10.0.1.2) are dropped")
	require.Contains(t, judged("0 login 255 Host key verification failed.\n"), "Host key verification failed.")
	require.Contains(t, judged(""), "ssh did not finish")

	site.MigrationNetwork = ""
	site.Members = &pve.Members{Nodes: []pve.Member{{Name: "a", IP: "10.0.1.1"}, {Name: "b", IP: "10.0.2.2"}}}
	routes := []Route{{From: "a", To: "b"}, {From: "a", To: "none"}, {From: "a", To: "a"}}
	probes, refusals = routeProbes(site, routes, true)
	require.Equal(t, map[string][]reach.Probe{"a": {{To: addr("10.0.2.2"), Login: "b"}}}, probes)
	require.Empty(t, refusals)
	probes, refusals = routeProbes(site, routes, false)
	require.Empty(t, probes)
	require.Empty(t, refusals)
}

func TestBecauseQuotesTheCommandThatFailed(t *testing.T) {
	require.Equal(t, "Can't connect to destination address using public key; ssh: connect to host 10.0.1.2 port 22: Connection timed out", Because([]string{
		"2026-12-25 22:32:35 # /usr/bin/ssh -e none -o 'BatchMode=yes' -o 'HostKeyAlias=pve2' root@10.0.1.2 /bin/true",
		"2026-12-25 22:32:35 ssh: connect to host 10.0.1.2 port 22: Connection timed out",
		"2026-12-25 22:32:35 ERROR: migration aborted (duration 00:02:14): Can't connect to destination address using public key",
		"migration aborted",
	}))
}

func TestReadinessTriesEachNodeOfALargeCluster(t *testing.T) {
	probes := map[string][]reach.Probe{}
	for from := range 32 {
		for to := range 32 {
			if from != to {
				probes[strconv.Itoa(from)] = append(probes[strconv.Itoa(from)], reach.Probe{Login: strconv.Itoa(to)})
			}
		}
	}
	thin(probes)
	logins, targets := 0, map[string]bool{}
	for _, kept := range probes {
		require.NotEmpty(t, kept)
		for _, p := range kept {
			logins, targets[p.Login] = logins+1, true
		}
	}
	require.Len(t, targets, 32)
	require.LessOrEqual(t, logins, 32*(fewLogins+1))
}
