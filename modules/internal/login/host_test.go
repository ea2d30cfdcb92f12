package login

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

const (
	ownKey   = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgIC ann\n"
	nodeKey  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB root@pve1\n"
	keysFile = "/root/.ssh/authorized_keys"
	uplink   = "auto eth0\niface eth0 inet static\n\taddress 192.0.2.11/24\n"
	gateway  = "\tgateway 192.0.2.1\n"
)

// node answers the guard's reads as pve1, one of two nodes. pxrun comes from another network. The node's sshd prints
// its configuration as its settings, so tests write keywords in lower case.
type node struct {
	*testkit.Conn
	target       *testkit.Target
	files, facts map[string]string
	hangs        string // the name of a fact
}

func newNode(t *testing.T) *node {
	key, _ := sshkey.Parse(ownKey)
	n := &node{
		Conn: testkit.NewConn(t, "pve1").On("").
			OnOutput(testkit.Text(Probe()), "login "+key.Fingerprint+" root\n").
			OnOutput(needsScript, "bash: /bin/bash\nifupdown2: /lib/systemd/system/networking.service\n"),
		files: map[string]string{
			sshd.Main: "port 22\n", keysFile: ownKey + nodeKey, interfaces.Path: uplink + gateway,
			hostnameFile: "pve1\n", hostsFile: "192.0.2.11 pve1\n",
		},
		facts: map[string]string{
			"uid": "0", "systemd": "", "groups": "root", "root-groups": "root", "root-key": nodeKey, "datacenter": "",
			"connection": "198.51.100.7 50000 192.0.2.11 22",
			"links":      `[{"ifname":"eth0","addr_info":[{"local":"192.0.2.11","prefixlen":24}]}] []`,
			"members": `{"nodename":"pve1","version":1,"cluster":{"name":"c","version":1,"nodes":2,"quorate":1},
				"nodelist":{"pve1":{"id":1,"online":1,"ip":"192.0.2.11"},"pve2":{"id":2,"online":1,"ip":"192.0.2.12"}}}`,
		},
	}
	n.target = testkit.NewTarget(t, "pve1", n)
	return n
}

func (n *node) guard(allowed ...string) *Guard {
	g, err := New(n.target.TB.Context(), n.target, allowed)
	require.NoError(n.target.TB, err)
	return g
}

// write plans a new text for a file.
func (n *node) write(path, text string, allowed ...string) (module.Change, error) {
	c := module.Change{Summary: "write " + path}
	edit := Edit{Names: []string{path}, Change: func(string) (string, error) { return text, nil }}
	err := n.guard(allowed...).File(n.target.TB.Context(), &c, File{Edit: edit})
	return c, err
}

func (n *node) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	switch c.Script {
	case textsScript:
		return transport.Result{Stdout: n.printFiles(c.Argv)}, nil
	case askScript:
		return transport.Result{Stdout: n.printSettings(c)}, nil
	case (&Guard{user: root}).factsProbe().Script:
		return transport.Result{Stdout: n.printFacts()}, nil
	}
	return n.Conn.Run(ctx, c)
}

func (n *node) printFiles(paths []string) (out []byte) {
	for _, path := range paths {
		if text, exists := n.files[path]; exists {
			out = fmt.Appendf(out, "file %s\nreal %[1]s\n %s\n", path, strings.ReplaceAll(text, "\n", "\n "))
		}
	}
	return out
}

func (n *node) printSettings(c transport.Command) (out []byte) {
	text := n.files[c.Argv[0]] + string(c.Stdin)
	if strings.Contains(text, "nonsense") {
		return []byte("rejected /dev/stdin: line 1: Bad configuration option: nonsense\n")
	}
	for _, connection := range c.Argv[1:] {
		out = fmt.Appendf(out, "@ %s\n%s\n", connection, text)
	}
	return out
}

func (n *node) printFacts() []byte {
	out := []byte("@@n begin\n@@n options\n\n@@n rc 1\n")
	for name, text := range n.facts {
		status := 0
		if name == n.hangs {
			status = 124
		}
		out = fmt.Appendf(out, "@@n %s\n%s\n@@n rc %d\n", name, text, status)
	}
	return append(out, "@@n end\n"...)
}
