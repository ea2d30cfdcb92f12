package network

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func interfacesFile(t *testing.T, text string) *interfaces.File {
	t.Helper()
	file, err := interfaces.Parse(text)
	require.NoError(t, err)
	return file
}

// withTwoNICs is pve1, whose file declares nothing yet.
func withTwoNICs(t *testing.T, args string, facts ...canned.Fact) *rewiring {
	t.Helper()
	return &rewiring{
		t:    canned.New(t, facts...).Target,
		host: "pve1",
		args: *testkit.Args(t, nodeNetworks(), strings.ReplaceAll(args, "; ", "\n")).(*networkArgs),
		nodeNetwork: &nodeNetwork{
			file:    interfacesFile(t, ""),
			links:   interfaces.Links{{Name: "eth0", Altnames: []string{"enp1s0"}}, {Name: "eth1"}},
			reloads: true,
		},
	}
}

func TestWhichDeclarationsAreNotMerged(t *testing.T) {
	for args, want := range map[string]string{
		`interface "eth0" {}`:                        "",
		`interface "eth1" {}`:                        "eth1 is defined in /etc/network/interfaces.d/own",
		`interface "eth0" {}; interface "enp1s0" {}`: "under two of its names",
		`bridge "vmbr0" {}`:                          "a block that matches the interface type",
	} {
		w := withTwoNICs(t, args)
		w.file = interfacesFile(t, "iface eth0 inet manual\niface vmbr0 inet manual\n\tovs_type OVSBridge\n")
		w.sourced = []sourcedFile{{"/etc/network/interfaces.d/own", interfacesFile(t, "iface eth1 inet manual\n")}}
		w.merge()
		testkit.Refused(t, w.refusals, want)
	}
}

func TestANetworkChangesOnlyWhereARevertWouldWork(t *testing.T) {
	unapplied := interfacesFile(t, "auto eth1\niface eth1 inet static\n\taddress 10.0.1.1/24\n")
	for want, change := range map[string]func(*rewiring){
		"":                          func(*rewiring) {},
		"ifreload is not installed": func(w *rewiring) { w.reloads = false },
		"somebody has staged":       func(w *rewiring) { w.pending = true },
		"is not in effect":          func(w *rewiring) { w.file = unapplied },
	} {
		w := withTwoNICs(t, `interface "eth0" { mtu = 9000 }`)
		change(w)
		w.merge()
		testkit.Refused(t, w.judge(t.Context()), want)
	}
}

func TestWhichNewSettingsAreRefused(t *testing.T) {
	const (
		address = `interface "eth0" { address = "10.0.1.1/24" }`
		hook    = `interface "eth0" { options = { post-up = "true" } }`
	)
	for _, c := range []struct {
		args  string
		given canned.Fact
		want  string
	}{
		{address, nil, ""},
		{address, canned.Silent("pve3"), "the addresses of pve3 cannot be read"},
		{address + `; allow = ["unread:pve3"]`, canned.Silent("pve3"), ""},
		{hook, nil, "a revert would not undo post-up of eth0"},
		{hook + `; allow = ["lasting:eth0"]`, nil, ""},
		{`bridge "vmbr1" { ports = ["eth9"] }`, nil, "eth9"},
	} {
		w := withTwoNICs(t, c.args, c.given)
		w.merge()
		testkit.Refused(t, w.judge(t.Context()), c.want)
	}
}

func TestTheNodesNameKeepsAnAddress(t *testing.T) {
	for lost, want := range map[string]string{"10.0.2.1": "", "10.0.1.1": "the node's name resolves to it"} {
		w := withTwoNICs(t, `interface "eth0" {}`)
		w.merge()
		w.names = []netip.Addr{netip.MustParseAddr("10.0.1.1")}
		w.followName(netip.MustParseAddr(lost))
		testkit.Refused(t, w.refusals, want)
	}
}

func TestTwoNamesOfANICAreRefusedIfTheFileHasNeither(t *testing.T) {
	w := withTwoNICs(t, `interface "eth0" { mtu = 9000 }; interface "enp1s0" { mtu = 1400 }`)
	w.merge()
	testkit.Refused(t, w.refusals, "under two of its names")
}
