package forms

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// familyOf returns a family in which a read has a form.
func familyOf(read string) Family { return byRead()[read][0].family }

func unreadIn(read, text string) List {
	_, found := familyOf(read).Judge(read, 0, []byte(text))
	return found
}

func TestRecordedOutputIsUnderstood(t *testing.T) {
	for read, pattern := range map[string]string{
		"quorum": "testdata/quorum-*", "links": "testdata/cfgtool-n.txt", "members": "testdata/members-*",
		"guests": "testdata/vmlist-*", "simulation": "packages/testdata/apt-simulation.txt",
	} {
		files, _ := filepath.Glob("../" + pattern)
		require.NotEmpty(t, files)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			assert.Empty(t, unreadIn(read, string(text)), file)
		}
	}
}

func TestOneChangeMakesOutputUnread(t *testing.T) {
	const pool = "  pool: a\n state: DEGRADED\n  new: field\n\tsda  FAULTED  0  0  0  too many errors\n#list\na\t5\n"
	const manager = `{"new":1,"node_status":{"a":"online"},"service_status":{"vm:1":{"state":"started"}}}`
	for _, c := range []struct{ read, text, old, changed string }{
		{"h_zfs", pool, "DEGRADED", "IMPAIRED"},
		{"h_zfs", pool, "FAULTED", "BROKEN"},
		{"h_raid", "Personalities : [raid1]\nmd0 : active raid1 sda[0]\n  9 blocks [2/1] [U_]\n", "[U_]", "[U-]"},
		{"h_multipath", "36a|active|ready\n|undef|undef\n36a|failed|faulty\n", "failed", "lost"},
		{"h_multipath", "ok\n", "ok", "what"},
		{"h_bonds", "@ bond0\nBonding Mode: x\nMII Status: up\nSlave Interface: a\n", "Slave", "Port"},
		{"links", "nodeid: 2 reachable\n   LINK: 0 udp (a->b) enabled connected mtu: 1397 new: 1\n", "connected", "online"},
		{"units", "Id=a.service\nActiveState=failed\nNew=1\n", "failed", "broken"},
		{"time", "A,a,3,1.0,-0.1,0,0,0,0,0,0,0,64.2,Not synchronised,new\n", "Not synchronised", "Unsynced"},
		{"ha_manager", manager, "started", "running"},
		{"ha_manager", manager, "service_status", "resources"},
		{"members", `{"nodename":"a","nodelist":{"a":{"online":1}}}`, "online", "up"},
		{"addr", `[{"ifname":"lo"}]`, "ifname", "name"},
		{"h_ceph", `{"health":{"status":"HEALTH_OK"}}`, "HEALTH_OK", "FINE"},
		{"i_kernel", "Journal file a is truncated\n" + `{"MESSAGE":"a","__REALTIME_TIMESTAMP":"1"}`, "__REALTIME", "REAL"},
		{"well_storages", "a dir active 1 1 1 5%\nb nfs inactive 0 0 0 0%\n", "inactive", "offline"},
		{"u_updates", "60\nf\n/a_Packages\nListing...\na/stable 2 all\n", "a/stable 2", "a 1 -> 2"},
		{"boot_dkms", "a/1, 6.8, x86_64: installed\nb/1, 6.8, x86_64: built\n", "built", "ready"},
	} {
		assert.Empty(t, unreadIn(c.read, c.text), c.text)
		found := unreadIn(c.read, strings.Replace(c.text, c.old, c.changed, 1))
		require.NotEmpty(t, found, c.changed)
		assert.Contains(t, found[0].Line, c.changed)
	}
}

func TestParsersGetNoWarnings(t *testing.T) {
	for read, text := range map[string]string{"addr": `[{"ifname":"lo"}]`, "held": "a\n", "ha_time": "5\n", "h_failed": ""} {
		clean, found := familyOf(read).Judge(read, 0, []byte("W: old option\n"+text))
		assert.Empty(t, found)
		assert.Equal(t, text, string(clean))
	}
}

func TestEssentialOutputCannotBeAccepted(t *testing.T) {
	for read, want := range map[string]bool{"h_zfs": true, "quorum": false, "guests": false, "simulation": false} {
		p := unreadIn(read, "a new format")[0].Problem("pve1")
		assert.Equal(t, want, checks.PolicyOf(checks.FromFlags([]string{p.Name()}), "").Allows(p), read)
	}
}

func FuzzJudge(f *testing.F) {
	f.Add("#status 0\n{\"health\":[]}\n@ a\n \r\n")
	f.Fuzz(func(_ *testing.T, text string) {
		for read, entries := range byRead() {
			for _, e := range entries {
				e.family.Judge(read, 0, []byte(text))
			}
		}
	})
}

func TestASimulationMustListWhatItCounts(t *testing.T) {
	const counted = "0 upgraded, 0 newly installed, 1 to remove and 0 not upgraded.\n"
	assert.NoError(t, AptSimulation(counted+"Remv a [1]\n"))
	assert.NoError(t, AptSimulation("Inst a (1 Debian)\n"))
	assert.Error(t, AptSimulation(counted+"Remove a [1]\n"))
	assert.Error(t, AptSimulation("a new format\n"))
}

func TestUnframedScriptsHaveForms(t *testing.T) {
	for _, c := range []struct {
		judge         func(string) error
		known, prefix string
	}{
		{Locations, "Welcome\ndns - ::2 ::2 dev a FAILED\n::2 dev b FAILED \nserver a ::1  routed\n", "dns - ::2 "},
		{Locations, "own - 127.0.0.1\nserver a -\ngateway - ::1  \n", "own - "},
		{RebootNotes, "# /a\nrun 1\n# /b\n", "# /a\n"},
		{CephAnswers, "\n#status 0\n{}\n#osd1 16\nwhy", "#end\n"},
	} {
		assert.NoError(t, c.judge(c.known))
		assert.ErrorContains(t, c.judge("~ changed\n"), "~ changed")
		assert.ErrorContains(t, c.judge(c.prefix+"~ changed\n"), "~ changed")
	}
}

func TestOnlyEssentialOutputExplainsWhyItCannotBeAccepted(t *testing.T) {
	err := CephAnswers("changed")
	assert.Contains(t, EssentialUnreadIn(err)[0].Remedy(), "guess")
	assert.Equal(t, remedy, AcceptableUnreadIn(err)[0].Remedy())
}

func TestAFailedReadIsUnread(t *testing.T) {
	for read := range byRead() {
		if slices.Contains(reportedByReader, read) {
			continue
		}
		assert.Len(t, familyOf(read).Failure(read, 124, nil), 1, read)
		assert.Len(t, familyOf(read).Failure(read, 137, []byte("cat: a: No such file or directory\n")), 1, read)
		assert.Len(t, familyOf(read).Failure(read, 5, []byte("cat: a: Input/output error\n")), 1, read)
	}
	for _, read := range slices.Concat(reportedByReader, answeredByStatus) {
		assert.Contains(t, byRead(), read)
	}
}

func TestAbsenceIsAnAnswer(t *testing.T) {
	for text, isAnswer := range map[string]bool{
		"cat: /proc/mdstat: No such file or directory":                                  true,
		"timeout: failed to run command 'chronyc': No such file or directory":           true,
		"sh: 4: chronyc: not found":                                                     true,
		"506 Cannot talk to daemon":                                                     true,
		"Failed to connect to bus: No such file or directory":                           false,
		"systemctl: error while loading shared libraries: a: No such file or directory": false,
		"": false,
	} {
		assert.Equal(t, isAnswer, Node.Failure("h_failed", 1, []byte(text)) == nil, text)
	}
}

func TestAnErrorOfDKMSCutsItsListShort(t *testing.T) {
	const listed = "a/1, 6.8, x86_64: installed\n"
	assert.Empty(t, unreadIn("boot_dkms", "Deprecated feature: REMAKE_INITRD (/a/dkms.conf)\n"+listed))
	for _, rest := range []string{"", listed} {
		found := unreadIn("boot_dkms", "Error! Could not locate dkms.conf file.\n"+rest)
		require.Len(t, found, 1)
		assert.True(t, found[0].Failed)
	}
}
