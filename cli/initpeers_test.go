package cli

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/lab"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

const threeMembers = `nodelist {
  node {
    name: pve1
    nodeid: 1
    ring0_addr: 192.0.2.11
  }
  node {
    name: pve2
    nodeid: 2
    ring0_addr: 192.0.2.12
  }
  node {
    name: pve3
    nodeid: 3
    ring0_addr: 192.0.2.13
  }
}
quorum {
  provider: corosync_votequorum
}
totem {
  cluster_name: office
  config_version: 3
  interface {
    linknumber: 0
  }
  version: 2
}
`

// newcomer has a login key for three nodes, and knows only the host key of pve1.
type newcomer struct {
	t          *testing.T
	lab        *lab.Lab
	home       string
	knownHosts string
	// unplugged is an address that does not answer.
	unplugged string
}

func newNewcomer(t *testing.T) *newcomer {
	t.Helper()
	made, err := lab.New(lab.Spec{Speed: 60, Hosts: []lab.HostSpec{
		{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8"},
		{Name: "pve2", Address: "192.0.2.12", PVE: "9.1.8"},
		{Name: "pve3", Address: "192.0.2.13", PVE: "9.1.8"},
	}})
	require.NoError(t, err)
	t.Cleanup(made.Close)
	require.NoError(t, made.Form(t.Context(), lab.Formed{Corosync: threeMembers}))
	require.NoError(t, made.Start(t.Context()))
	n := &newcomer{t: t, lab: made, home: t.TempDir()}
	n.knownHosts = filepath.Join(n.home, ".ssh", "known_hosts")
	require.NoError(t, os.Mkdir(filepath.Dir(n.knownHosts), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(n.home, ".ssh", "id_ed25519"), made.ClientKey(), 0o600))
	access, err := made.Access(t.TempDir())
	require.NoError(t, err)
	all, err := os.ReadFile(access.KnownHosts)
	require.NoError(t, err)
	first := regexp.MustCompile(`(?m)^\S*pve1\S* (\S+ \S+)`).FindSubmatch(all)
	require.NoError(t, os.WriteFile(n.knownHosts, []byte("192.0.2.11 "+string(first[1])+"\n"), 0o600))
	t.Chdir(t.TempDir())
	return n
}

// run has a terminal if something is typed.
func (n *newcomer) run(exit int, typed, command string) string {
	n.t.Helper()
	s, out, _ := quietStreams(n.t)
	s.Home, s.Err = n.home, out
	s.In, s.InTerminal = strings.NewReader(typed), typed != ""
	s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == n.unplugged {
			return nil, syscall.EHOSTUNREACH
		}
		return n.lab.Dial(ctx, network, address)
	}
	require.Equal(n.t, exit, Main(strings.Fields(command), s), "%s", out)
	return out.String()
}

func (n *newcomer) knownKeys() string {
	n.t.Helper()
	text, err := os.ReadFile(n.knownHosts)
	require.NoError(n.t, err)
	return string(text)
}

func TestInitWritesAWholeSiteOrNothing(t *testing.T) {
	const command = "init root@192.0.2.11"
	n := newNewcomer(t)
	firstKey := n.knownKeys()

	for _, typed := range []string{"", "n\n"} {
		n.run(exitUnreachable, typed, command)
		requireEmpty(t, ".")
		require.Equal(t, firstKey, n.knownKeys(), "no key is saved without consent")
	}
	n.run(exitOK, "y\n", "import root@192.0.2.11") // as before, import writes what it can read
	require.Equal(t, firstKey, n.knownKeys())

	changed := firstKey + strings.Replace(firstKey, "192.0.2.11", "192.0.2.12", 1)
	require.NoError(t, os.WriteFile(n.knownHosts, []byte(changed), 0o600))
	n.unplugged = "192.0.2.13:22"
	n.run(exitUnreachable, "y\n", command)
	requireEmpty(t, ".")
	require.Equal(t, changed, n.knownKeys(), "a known key is never replaced")

	ofOtherCluster := strings.Replace(firstKey, "192.0.2.11", "pve2", 1)
	require.NoError(t, os.WriteFile(n.knownHosts, []byte(firstKey+ofOtherCluster), 0o600))
	n.unplugged = ""
	out := n.run(exitOK, "y\n", command)
	require.Equal(t, 1, strings.Count(out, "[y/N]"), out)
	require.Contains(t, n.knownKeys(), ofOtherCluster)
	n.run(exitOK, "", "exec all -- true")
}

func TestInitSavesNoKeyThatTheNodeDoesNotHold(t *testing.T) {
	n := newNewcomer(t)
	firstKey := n.knownKeys()
	require.NoError(t, os.WriteFile("../one.hcl", []byte(`host "pve1" { address = "192.0.2.11" }`), 0o600))
	n.run(exitOK, "", "exec pve1 -i ../one.hcl -- cp /etc/pve/nodes/pve1/ssh_known_hosts /etc/pve/nodes/pve2/ssh_known_hosts")
	n.run(exitOK, "", "exec pve1 -i ../one.hcl -- rm /etc/pve/nodes/pve3/ssh_known_hosts") // as before Proxmox VE 8.2

	n.run(exitUnreachable, "y\n", "init root@192.0.2.11")
	requireEmpty(t, ".")
	require.Equal(t, firstKey, n.knownKeys())
}

func TestOneEditOfANewSiteGivesAWeeklyUpgrade(t *testing.T) {
	n := newNewcomer(t)
	n.run(exitOK, "y\n", "init root@192.0.2.11")
	site, err := os.ReadFile("site.hcl")
	require.NoError(t, err)
	before, blocks, found := strings.Cut(string(site), "\n# schedule ")
	require.True(t, found)
	require.NoError(t, os.WriteFile("site.hcl", []byte(before+"\nschedule "+strings.ReplaceAll(blocks, "\n# ", "\n")), 0o600))

	n.run(exitOK, "", "fmt --check")
	n.run(exitOK, "", "notify test")
	n.run(exitOK, "", "schedule check --here") // the check of "schedule install"
	require.Regexp(t, `rolling_upgrade on office(?s:.*)Sun \S+ 02:00`, n.run(exitOK, "", "schedule list"))
}

func TestEveryCommandOfPxrunStaysOnOneLine(t *testing.T) {
	known := regexp.MustCompile(suggest.AnyCommand)
	everyCommand(t, func(cmd *cobra.Command) {
		if cmd.HasParent() && !cmd.Hidden {
			require.Regexp(t, known, cmd.CommandPath()+" x")
		}
	})
}
