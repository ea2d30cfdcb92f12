package packages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestScenarioARunAsksAptAgainWhenItsInputsChange(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	conn := Memoize("pve1", frame.Packing("pve1", h))
	for _, change := range []struct {
		why, file, text string
		solverRuns      int
	}{
		{"the first probe", "included", "", 1},
		{"a download", "var/cache/apt/archives/one_1%3a2.0_all.deb", "1234", 0},
		{"a newer list", listOfRoot, offer("one", "1:3.0~rc1+b1") + offer("two", "2.0"), 1},
		{"a list of the same size", listOfRoot, offer("one", "1:3.0~rc1+b1") + offer("two", "3.0"), 1},
		{"a part of the upgrade", statusOfRoot, have("one", "1:3.0~rc1+b1", "install") + have("two", "1.0", "install"), 1},
		{"the whole upgrade", statusOfRoot, have("one", "1:3.0~rc1+b1", "install") + have("two", "3.0", "install"), 0},
		{"a hold", statusOfRoot, have("one", "1.0", "hold") + have("two", "1.0", "install"), 1},
		{"all but the held package", statusOfRoot, have("one", "1.0", "hold") + have("two", "3.0", "install"), 1},
		{"an included file", "etc/apt/apt.conf.d/more", "#include \"" + h.dir + "/included\";\n", 1},
		{"an included option", "included", "APT::Ignore-Hold \"1\"; APT::Get::allow-change-held-packages \"1\";\n", 1},
		{"an unclear origin needs a simulation", "var/lib/apt/lists/repo.invalid_dists_stable_Release", "Origin: a (b)\nLabel: a\n", 2},
		{"a simulation is kept", "unrelated", "", 0},
		{"a pin", "etc/apt/preferences.d/one", "Package: one\nPin: version 1:*\nPin-Priority: -1\n", 1},
		{"broken dependencies", statusOfRoot, stanza("one", "1.0", "Status: install ok installed\nDepends: absent\n"), 2},
		{"a failure is not kept", "unrelated", "", 3},
	} {
		h.write(change.file, change.text)
		r, err := conn.Run(t.Context(), Probe())
		require.NoError(t, err)
		require.Equal(t, change.solverRuns, h.solverRuns(), change.why)
		alone, err := h.Run(t.Context(), frame.Command(0, aptReads()...))
		require.NoError(t, err)
		h.solverRuns()
		require.Equal(t, outlook(t, alone), outlook(t, r), change.why)
	}
}

func TestOnlyAPlainUpgradeIsKnownToLeaveNothing(t *testing.T) {
	const upgraded, added = "1 upgraded, 0 newly installed, ", "0 upgraded, 1 newly installed, "
	for name, c := range map[string]struct {
		from, count   string
		leavesNothing bool
	}{
		"plain":         {"1", upgraded, true},
		"apt":           {"1", upgraded, false},
		"libapt-pkg7.0": {"1", upgraded, false},
		"reinstalled":   {"2", upgraded, false},
		"new":           {"", added, false},
	} {
		installed := func(version string) map[string]frame.Answer {
			text := "base 1 installed\n"
			if version != "" {
				text += name + " " + version + " installed\n"
			}
			return map[string]frame.Answer{"installed": {Text: []byte(text)}}
		}
		upgrade := newSolution(c.count + "0 to remove and 0 not upgraded.\nInst " + name + " [" + c.from + "] (2 Debian [all])\n")
		p := stepwiseProbe{last: &recent{upgrade: upgrade, answers: installed(c.from)}, answers: installed("2")}
		require.Equal(t, c.leavesNothing, p.hasInstalledLastUpgrade(), name)
	}
}

func TestScenarioTheSolverSkipsTheListsOnlyIfTheyOfferNothing(t *testing.T) {
	t.Parallel()
	current := offer("one", "1.0") + offer("two", "1.0")
	essential := strings.Replace(offer("new", "1"), "Size:", "Essential: yes\nSize:", 1)
	for name, tc := range map[string]struct {
		list, pins string
		skipsLists bool
	}{
		"up to date":                        {list: current + offer("new", "1"), skipsLists: true},
		"a new essential package":           {list: current + essential},
		"a version that is the same number": {list: offer("one", "1.0e0")},
		"a pinned downgrade":                {list: offer("one", "0.9"), pins: "Package: one\nPin: version 0.9\nPin-Priority: 1001\n"},
	} {
		h := newAptRoot(t)
		h.write(listOfRoot, tc.list)
		h.write("etc/apt/preferences", tc.pins)
		answers, err := frame.Ask(t.Context(), Memoize("pve1", frame.Packing("pve1", h)), Probe())
		require.NoError(t, err)
		sim, err := ParseSimulation(string(answers.Text("simulation")))
		require.NoError(t, err)
		require.Equal(t, tc.skipsLists, sim.Nothing(), name)
		calls, err := os.ReadFile(filepath.Join(h.dir, "calls"))
		require.NoError(t, err)
		require.Equal(t, tc.skipsLists, !strings.Contains(string(calls), "--print-uris"), name)
	}
}

func TestScenarioARunRepeatsAReadThatHasFailed(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	conn := Memoize("pve1", frame.Packing("pve1", h))
	for _, step := range []struct{ program, want string }{
		{"exit 100", ""},
		{"echo '~ a new format ~'", ""},
		{"echo one", "one\n"},
		{"echo two", "one\n"}, // no file has changed, so the program is not asked
	} {
		h.Program(t, "apt-mark", step.program)
		answers, err := frame.Ask(t.Context(), conn, Probe())
		require.NoError(t, err)
		require.Equal(t, step.want, string(answers.Text("held")), step.program)
	}

	h.Program(t, "stat", "exit 1")
	for _, held := range []string{"three", "four"} {
		h.Program(t, "apt-mark", "echo "+held)
		answers, err := frame.Ask(t.Context(), conn, Probe())
		require.NoError(t, err)
		require.Equal(t, held+"\n", string(answers.Text("held")), "without a fingerprint, nothing is reused")
		require.Contains(t, string(answers.Text("simulation")), "Inst two")
	}
}

func TestScenarioARemarkDoesNotMakeARepeatedProbeUnread(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	h.Program(t, "date", `echo using the legacy configuration >&2; exec /bin/date "$@"`)
	conn := Memoize("pve1", frame.Rereading(h))
	for range 2 {
		answers, err := frame.Ask(t.Context(), conn, Probe())
		require.NoError(t, err)
		require.Zero(t, answers.Get("age").RC)
	}
}

func TestOriginOfAnArchive(t *testing.T) {
	indexes := []pve.Index{
		{URI: "http://m/debian", Origin: "Debian"},
		{URI: "http://m/debian/pve", Origin: "Proxmox"},
		{URI: "http://m/both", Origin: "Debian"},
		{URI: "http://m/both", Origin: "Proxmox"},
	}
	for address, want := range map[string]string{
		"http://user:word@m/debian/pool/a.deb": "Debian http://m/debian",
		"http://m/debian/pve/dists/a.deb":      "Proxmox http://m/debian/pve",
		"http://m/debian-security/pool/a.deb":  "",
		"http://m/both/pool/a.deb":             "",
	} {
		require.Equal(t, want, originOf(address, indexes), address)
	}
}

func TestScenarioASimulationOfTheStockIsRepeatedAfterAnyChange(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	h.write("stock/lists/a_Packages", "")
	c := transport.Command{Script: Remembered(filepath.Join(h.dir, "stock"), "apt-get -s dist-upgrade")}
	for _, change := range [][2]string{
		{"stock/pins", "first"},
		{"stock/pins", "other"},
		{"stock/lists/a_Packages", "longer"},
		{statusOfRoot, have("one", "1.0", "hold") + have("two", "1.0", "install")},
	} {
		h.write(change[0], change[1])
		for _, solverRuns := range []int{1, 0} {
			r, err := h.Run(t.Context(), c)
			require.NoError(t, err)
			require.Contains(t, r.Out(), "Inst two")
			require.Equal(t, solverRuns, h.solverRuns(), change[0])
		}
	}
}
