package kinds_test

import (
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	measuredProgram = flag.String("pxrun", "../../pxrun", "the program that BenchmarkRealCluster measures")
	measuredRounds  = flag.Int("rounds", 5, "how often BenchmarkRealCluster lets each client take its turn")
)

// speedSite is a site for a disposable cluster, which ssh and pxrun reach with the user's own configuration.
type speedSite struct {
	b            *testing.B
	dir, address string
}

// BenchmarkRealCluster prints the elapsed times of everyday commands on real programs, each beside its limit.
// It does not time a new bridge, whose target is 10 s beyond the reload.
func BenchmarkRealCluster(b *testing.B) {
	if *realNodeLogin == "" {
		b.Skip("needs -node root@ADDRESS")
	}
	m := &speedSite{b: b, dir: b.TempDir()}
	host := (*realNodeLogin)[strings.LastIndex(*realNodeLogin, "@")+1:]
	c, err := admit(m.ssh("cat /etc/pve/.members"), m.ssh("cat "+disposableMark+" || :"), host)
	require.NoError(b, err)
	m.address = c.nodes[0].address
	site := fmt.Sprintf("runbook \"objects\" {\ncluster = cluster.%s\n%s\n}\ncluster %[1]q {\n", c.name, objects(200))
	for _, n := range c.nodes {
		site += fmt.Sprintf("node %q { address = %q }\n", n.name, n.address)
	}
	require.NoError(b, os.WriteFile(filepath.Join(m.dir, "site.hcl"), []byte(site+"}\n"), 0o600))
	b.Run("upgrade", m.upgrade)
	b.Run("objects", m.objects)
}

func (m *speedSite) ssh(script string) string {
	out, err := answer(overSSH(m.b.Context(), script, "--", *realNodeLogin))
	require.NoError(m.b, err)
	return out
}

// pxrun must end well. It returns the output and the seconds from start to end.
func (m *speedSite) pxrun(state string, args ...string) (string, float64) {
	cmd := exec.CommandContext(m.b.Context(), *measuredProgram, append(args, "-i", m.dir)...)
	cmd.Env = append(os.Environ(), "XDG_STATE_HOME="+state, "PXRUN_LAB=")
	began := time.Now()
	out, err := cmd.CombinedOutput()
	require.NoError(m.b, err, "%s", out)
	return string(out), time.Since(began).Seconds()
}

// rounds are the seconds that one client has taken.
type rounds []float64

func (r rounds) median() float64 { return slices.Sorted(slices.Values(r))[len(r)/2] }

// against is the median of the ratios, round by round.
func (r rounds) against(other rounds) float64 {
	ratios := make(rounds, len(r))
	for i := range r {
		ratios[i] = r[i] / other[i]
	}
	return ratios.median()
}

func (r rounds) String() string {
	return fmt.Sprintf("%5.2f s (%.2f to %.2f)", r.median(), slices.Min(r), slices.Max(r))
}

func verdict(got, limit float64, unit string) string {
	return fmt.Sprintf("%.2f %s, limit %g %[2]s: %[4]s", got, unit, limit, map[bool]string{true: "met", false: "MISSED"}[got <= limit])
}

// upgrade compares plans with one simulation, which is timed on the node.
func (m *speedSite) upgrade(b *testing.B) {
	m.b = b
	var simulations, first, again rounds
	var pending int
	for range *measuredRounds {
		out := m.ssh("date +%s.%N; LC_ALL=C apt-get -s -o Debug::NoLocking=1 dist-upgrade | grep -c ^Inst; date +%s.%N")
		var began, ended float64
		_, err := fmt.Sscan(out, &began, &pending, &ended)
		require.NoError(b, err)
		state := b.TempDir()
		_, cold := m.pxrun(state, "plan", "rolling_upgrade")
		_, warm := m.pxrun(state, "plan", "rolling_upgrade")
		simulations, first, again = append(simulations, ended-began), append(first, cold), append(again, warm)
	}
	b.Logf("one simulation by apt     %s  %d packages", simulations, pending)
	b.Logf("first plan of an upgrade  %s  %s", first, verdict(first.against(simulations), 1.5, "×"))
	b.Logf("the next plan             %s  %s", again, verdict(again.median(), 2, "s"))
}

// objects compares whole runs with a client that repeats the API calls of one.
func (m *speedSite) objects(b *testing.B) {
	m.b = b
	const saved, users = "/var/tmp/pxrun-speed-user.cfg", "/etc/pve/user.cfg"
	m.ssh("touch " + users + "; [ -e " + saved + " ] || cp " + users + " " + saved) // a killed run has left its copy
	reset := func() { m.ssh("cat " + saved + " >" + users) }
	defer func() { reset(); m.ssh("rm " + saved) }()
	reset()
	state := b.TempDir()
	trace, _ := m.pxrun(state, "apply", "objects", "--auto-approve", "-vv")
	want := m.ssh("cat " + users)
	calls := regexp.MustCompile(`pvesh (get|create|set) (\S+)(.*) --output-format`).FindAllStringSubmatch(trace, -1)
	writes := slices.DeleteFunc(slices.Clone(calls), func(call []string) bool { return call[1] == "get" })
	require.Len(b, writes, 200)
	var whole, same, blind rounds
	for range *measuredRounds {
		turn := func(r *rounds, client func() float64) {
			reset()
			*r = append(*r, client())
			require.Equal(b, want, m.ssh("cat "+users))
		}
		turn(&same, func() float64 { return m.bare(calls) })
		turn(&whole, func() float64 { _, took := m.pxrun(state, "apply", "objects", "--auto-approve"); return took })
		turn(&blind, func() float64 { return m.bare(writes) })
	}
	b.Logf("bare client, same calls   %s  %d calls", same, len(calls))
	b.Logf("creating 200 objects      %s  %s", whole, verdict(whole.against(same), 1.2, "×"))
	b.Logf("bare client, writes only  %s  pxrun takes %.2f ×", blind, whole.against(blind))
}

// bare makes calls one after the other over HTTPS with keep-alive, and returns the seconds. Its ticket is not timed.
func (m *speedSite) bare(calls [][]string) float64 {
	login := strings.Fields(m.ssh(`perl -MPVE::AccessControl -e 'PVE::Cluster::cfs_update(); print join " ",
		PVE::AccessControl::assemble_ticket(q(root@pam)), PVE::AccessControl::assemble_csrf_prevention_token(q(root@pam))'`))
	client := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true}
	defer client.CloseIdleConnections()
	methods := map[string]string{"get": http.MethodGet, "create": http.MethodPost, "set": http.MethodPut}
	began := time.Now()
	for _, call := range calls {
		params := url.Values{}
		for _, option := range strings.Split(call[3], " --")[1:] {
			name, value, _ := strings.Cut(option, " ")
			params.Add(name, strings.Trim(value, "'"))
		}
		address, form := "https://"+net.JoinHostPort(m.address, "8006")+"/api2/json"+call[2], params.Encode()
		if call[1] == "get" {
			address, form = address+"?"+form, ""
		}
		request, err := http.NewRequestWithContext(m.b.Context(), methods[call[1]], address, strings.NewReader(form))
		require.NoError(m.b, err)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		request.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(login[0]))
		request.Header.Set("CSRFPreventionToken", login[1])
		response, err := client.RoundTrip(request)
		require.NoError(m.b, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(m.b, err)
		require.NoError(m.b, response.Body.Close())
		require.Equal(m.b, http.StatusOK, response.StatusCode, "%s: %s", call[0], body)
	}
	return time.Since(began).Seconds()
}
