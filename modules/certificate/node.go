package certificate

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	customKey = "/etc/pve/local/pveproxy-ssl.key"
	// servedWait bounds the time from a restart of pveproxy to its new certificate.
	servedWait = 2 * time.Minute
)

// files are what /etc/pve has about a node's certificate. Every member of the cluster can read them.
type files struct {
	// custom is the uploaded or ordered chain, and own the one that the cluster's CA has issued.
	custom, own chain
	// hasCustom is also true if the file cannot be parsed.
	hasCustom bool
	acme      acmeConfig
	// outdated is the fingerprint of a certificate that an order has still to replace: see outdatedFile.
	outdated string
	// readOnly says that the node through which they were read has no quorum.
	readOnly bool
}

var notQuorate = lazy.Compile(`"quorate":\s*0`)

func command(argv ...string) transport.Command { return transport.Command{Argv: argv} }

func readFiles(ctx context.Context, conn transport.Conn, node string) (f files, err error) {
	dir := "/etc/pve/nodes/" + node + "/"
	cs := []transport.Command{
		command("cat", string(pve.MembersFile)), // missing while /etc/pve is not mounted
		// A chain that was copied there by hand may have the key in it.
		command("sed", "-n", "/BEGIN CERTIFICATE/,/END CERTIFICATE/p", dir+"pveproxy-ssl.pem"),
		command("cat", dir+"pve-ssl.pem"), command("cat", dir+"config"), command("cat", outdatedFile(node)),
	}
	rs, err := conn.Batch(ctx, cs)
	if err != nil {
		return f, err
	}
	for i, r := range rs {
		if r.Exit != 0 && (i == 0 || !strings.Contains(string(r.Stderr), "No such file")) {
			return f, fmt.Errorf("%s: cannot read the certificates (pve-cluster must be running): %w", node, r.Err(cs[i]))
		}
	}
	f.hasCustom, f.acme, f.outdated = rs[1].Exit == 0, parseACME(rs[3].Out()), rs[4].Out()
	f.readOnly = notQuorate.Match(rs[0].Stdout)
	f.custom, _ = parseChain(rs[1].Out()) // a damaged file is replaced like any other
	f.own, _ = parseChain(rs[2].Out())
	return f, nil
}

// node is the state of one node's certificate.
type node struct {
	// followed says that the task goes on to order a certificate for another node.
	followed bool

	files
	name, fqdn string
	conn       transport.Conn
	// address is where pveproxy listens, and keyFile where it looks for the key of a custom certificate.
	address, keyFile string
	// key is the public part of that key; nil if there is none.
	key     crypto.PublicKey
	running bool
	// served is nil if no handshake succeeds.
	served chain
	// forecast is why this is what earlier tasks will leave; "" if it is the present state.
	forecast string
}

var proxySetting = lazy.Compile(`(?m)^\s*(?:export\s+)?(LISTEN_IP|TLS_KEY_FILE)=["']?([^"'\s]*)`)

// proxySettings reads /etc/default/pveproxy.
func proxySettings(text string) (address, keyFile string) {
	set := map[string]string{}
	for _, m := range proxySetting.FindAllStringSubmatch(text, -1) {
		set[m[1]] = m[2]
	}
	host := "127.0.0.1"
	if ip, err := netip.ParseAddr(set["LISTEN_IP"]); err == nil && !ip.IsUnspecified() {
		host = ip.String()
	}
	return net.JoinHostPort(host, "8006"), cmp.Or(set["TLS_KEY_FILE"], customKey)
}

// readNode reads a node through its own connection. The private key stays there.
func readNode(ctx context.Context, conn transport.Conn, name string) (n *node, err error) {
	n = &node{name: name, conn: conn}
	if n.files, err = readFiles(ctx, conn, name); err != nil {
		return nil, err
	}
	rs, err := conn.Batch(ctx, []transport.Command{
		command("cat", "/etc/default/pveproxy"), command("hostname", "-f"), command("systemctl", "is-active", "pveproxy"),
	})
	if err != nil {
		return nil, err
	}
	n.address, n.keyFile = proxySettings(rs[0].Out())
	n.fqdn, n.running = rs[1].Out(), rs[2].Exit == 0
	r, err := conn.Run(ctx, command("openssl", "pkey", "-in", n.keyFile, "-passin", "pass:", "-pubout"))
	if err != nil {
		return nil, err
	}
	for _, block := range blocks(r.Out()) {
		n.key, _ = x509.ParsePKIXPublicKey(block.Bytes) // an unreadable key matches no certificate
	}
	n.served, err = n.handshake(ctx)
	return n, err
}

// plannedNode is a node as the earlier tasks of the plan leave it, apart from the certificates that they install.
func plannedNode(ctx context.Context, t module.Target, name string) (*node, error) {
	conn, err := t.Conn(ctx, name)
	if err != nil {
		return nil, err
	}
	n, err := readNode(ctx, conn, name)
	if err != nil {
		return nil, err
	}
	if forecast.Of(t).On(name).Will(forecast.Joins) { // the cluster's /etc/pve replaces the node's
		n.files, n.served, n.forecast = files{own: n.own}, n.own, name+" joins the cluster in an earlier task"
		if n.keyFile == customKey {
			n.key = nil
		}
	}
	if config, planned := forecast.Last[acmeConfig](forecast.Of(t).On(name)); planned {
		n.acme, n.forecast = config, "an earlier task changes the ACME domains of "+name
	}
	return n, nil
}

// writable refuses changes on a node without quorum, where Proxmox VE even reports a failed deletion as done.
func (n *node) writable(changes []module.Change) ([]module.Change, error) {
	if len(changes) == 0 || !n.readOnly {
		return changes, nil
	}
	return nil, n.refuse(module.Diagnosis{Saw: "the node has no quorum, so /etc/pve is read-only", Want: "a quorate node",
		Look: "pvecm status", Fix: "bring offline nodes back"})
}

// onlyTask refuses a second task for the node's certificate: each run would undo the one with the other.
func (n *node) onlyTask(t module.Target) error {
	if earlier := forecast.Of(t); !earlier.Changes(certificateID(n.name)) && !earlier.Changes(orderID(n.name)) {
		return nil
	}
	return n.refuse(module.Diagnosis{Saw: "an earlier task changes the node's certificate too", Want: "one task for each node",
		Fix: "remove one of the tasks, or exclude the node from one of the tasks"})
}

func (n *node) handshake(ctx context.Context) (chain, error) {
	r, err := n.conn.Run(ctx, command("timeout", "15", "openssl", "s_client", "-connect", n.address, "-showcerts"))
	served, _ := parseChain(r.Out())
	return served, err
}

func (n *node) look() string { return "openssl s_client -connect " + n.address + " </dev/null" }

// names are those under which the node is known.
func (n *node) names(address string) []string {
	names := slices.DeleteFunc(append(n.own.names(), n.name, n.fqdn, address), func(name string) bool {
		ip, _ := netip.ParseAddr(name)
		return name == "" || name == "localhost" || ip.IsLoopback()
	})
	return lists.SortedSet(names)
}

// unverifiable refuses a node whose pveproxy has all that it needs, and yet shows no certificate.
func (n *node) unverifiable(allow []string) *module.Refusal {
	if n.served != nil || !n.running || n.hasCustom && !n.custom.hasKey(n.key) || slices.Contains(allow, "unverified") {
		return nil
	}
	return n.refuse(module.Diagnosis{Allow: "unverified", Saw: "pveproxy runs, but a TLS handshake with " + n.address + " fails on the node",
		Want: "a connection to verify the served certificate", Fix: "allow connections from the node itself in /etc/default/pveproxy",
		Look: n.look()})
}

func (n *node) refuse(f module.Diagnosis) *module.Refusal {
	r := f.Refusal(n.name, "certificate of "+n.name)
	if f.Allow != "" {
		module.Offer(r, permit.List("allow", f.Allow))
	}
	return r
}

// serves reports whether pveproxy needs no restart to show a chain.
func (n *node) serves(c chain, allow []string) bool {
	return c.servedAs(n.served) || n.served == nil && n.running && slices.Contains(allow, "unverified")
}

// restartChange finishes a change of the files after which pveproxy was not restarted.
func (n *node) restartChange(id string, want chain, allow []string) module.Change {
	what := want.String()
	if want.equal(n.own) {
		what = "the node's own certificate"
	}
	return module.Change{
		ID: id, Host: n.name, Action: module.Update, Predicted: n.forecast, Setting: true,
		Summary: fmt.Sprintf("restart pveproxy on %s, which does not serve %s yet", n.name, what),
		Before:  map[string]any{"served": n.served.fingerprint()}, After: map[string]any{"served": want.fingerprint()},
		Apply: func(ctx context.Context, t module.Target) error { return n.restart(ctx, t, want, allow) },
	}
}

// restart restarts pveproxy as Proxmox VE does, which lets open connections finish, and waits for a chain.
func (n *node) restart(ctx context.Context, t module.Target, want chain, allow []string) error {
	c := transport.Command{Argv: []string{"systemctl", "reload-or-restart", "pveproxy"}, Mutates: true, Timeout: servedWait}
	if _, err := members.Run(ctx, t, n.name, "restart pveproxy", c); err != nil {
		return err
	}
	return n.await(ctx, t, want, allow)
}

// await waits until every handshake shows a chain. After a restart, pveproxy's old workers go on accepting connections
// beside the new ones for 5 seconds. One handshake is enough if that time passes in the wait for a later node.
func (n *node) await(ctx context.Context, t module.Target, want chain, allow []string) error {
	const handshakes, pause = 5, 2 * time.Second
	return t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("port 8006 of %s serves %s", n.name, want), Timeout: servedWait,
		Check: func(ctx context.Context) (err error) {
			now := node{name: n.name, address: n.address, running: true}
			if now.conn, err = t.Conn(ctx, n.name); err != nil {
				return err
			}
			for left := handshakes; ; left-- {
				switch now.served, err = now.handshake(ctx); {
				case err != nil:
					return err
				case !now.serves(want, allow):
					return fmt.Errorf("pveproxy serves %s; see journalctl -u pveproxy", now.served)
				case left == 1 || n.followed:
					return nil
				}
				if err := t.Sleep(ctx, pause); err != nil {
					return err
				}
			}
		},
	})
}

// readAgain reads the files at the start of a change.
func (n *node) readAgain(ctx context.Context, t module.Target) (files, error) {
	conn, err := t.Conn(ctx, n.name)
	if err != nil {
		return files{}, err
	}
	return readFiles(ctx, conn, n.name)
}

func (n *node) changedMeanwhile(what string) error {
	return n.refuse(module.Diagnosis{Saw: "somebody else has changed " + what + " in the meantime", Want: "no change since the plan was created",
		Fix: "plan and apply again"})
}

// checkAllow refuses words that the module does not know.
func checkAllow(allow []string, known string) error {
	for _, word := range allow {
		if !slices.Contains(strings.Split(known, ", "), word) {
			return fmt.Errorf("%q is not one of %s", word, known)
		}
	}
	return nil
}
