package fallback

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// node stands in for all that the guard asks and does. It is one of three, and has no network under its new kernel.
const node = `
way=grub old=1 new=2 running=2 unit=/ judged=/dev/null self=script
peers=peer gateways=gateway patience=0 left= reached= on_it=
clustered=true booted=true linked=true marked=true corosync=true writes=true
quorate=No present=1 expected=3 needed=2
get() { eval "echo \$$1"; }
add() { $writes; }
answers() { case " $reached " in *" $1 "*) ;; *) false ;; esac; }
running_guests() { echo "$on_it"; }
is_clustered() { $clustered; }
has_booted() { $booted; }
has_cards() { $linked; }
is_marked() { $marked; }
seconds_up() { echo 1; }
uname() { echo $running; }
sh() { $writes; }
timeout() { :; }
reboot_now() { echo REBOOT; exit; }
rest_later() { :; }
quorum() {
	$corosync || return
	printf 'Nodes:  %s\nQuorate:  %s\nExpected votes:  %s\nTotal votes:  %s\nQuorum:  %s  \n  1  1 192.0.2.11 (local)\n' \
		$present $quorate $expected $present $needed
}
`

func TestGuard(t *testing.T) {
	const single = "clustered=false peers= "
	for name, test := range map[string]struct {
		state   string
		reboots bool
	}{
		"no network":                  {"", true},
		"well":                        {"quorate=Yes present=3 reached=peer", false},
		"quorate, a NIC is down":      {"quorate=Yes present=3 reached=peer linked=false", false},
		"quorate, nobody ever pinged": {"quorate=Yes present=3 peers=", false},
		"no management network":       {"quorate=Yes present=3", true},
		"the same, another is down":   {"quorate=Yes present=4 expected=5 needed=3", false},
		"the same, one of two":        {"quorate=Yes present=2 expected=2", false},
		"no cluster network":          {"reached=peer", true},
		"corosync does not start":     {"reached=peer corosync=false", false},
		"the others are down":         {"reached=gateway", false},
		"most others are down":        {"reached=peer present=2 expected=5", false},
		"a NIC has no driver":         {"reached=gateway linked=false", true},
		"emergency mode":              {"reached=gateway booted=false corosync=false writes=false", true},
		"a guest runs":                {"on_it=vm:100", false},
		"guests are unknown":          {"running_guests() { false; }", false},
		"the old kernel":              {"running=1", false},
		"chosen in the menu":          {"marked=false", false},
		"a second time":               {"left=yes", false},
		"pxrun has ended the attempt": {"unit=", false},
		"not counted":                 {"way=pin marked=false", true},
		"not counted, no new default": {"way=pin writes=false", false},
		"a cluster of one":            {"quorate=Yes expected=1 needed=1 peers=", true},
		"single and well":             {single + "reached=gateway", false},
		"single without a network":    {single, true},
		"single without a gateway":    {single + "gateways=", false},
		"the same, its NIC is gone":   {single + "gateways= linked=false", true},
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", guardFile+node+test.state+"\nguard").CombinedOutput()
		require.NoError(t, err, "%s: %s", name, out)
		require.Equal(t, test.reboots, strings.Contains(string(out), "REBOOT"), "%s: %s", name, out)
	}
}
