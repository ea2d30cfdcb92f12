// Package certificate simulates a node's custom certificate and ACME (pve-manager 9.2.11). No CA is contacted: see
// authority.
package certificate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"regexp"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

type options = map[string]pvetool.Option

var flag = pvetool.Option{Kind: pvetool.Bool}

type node struct{ *cluster.Node }

// Install adds the paths to a node. onNode adds one below /nodes/{node}, and dial connects to one of the node's ports.
func Install(on *cluster.Node, onNode func(pvetool.Route), dial func(netip.Addr, int) (net.Conn, error)) {
	n := node{on}
	onNode(pvetool.Route{
		Verb: "create", Path: "/certificates/custom", Required: []string{"certificates"}, Do: n.upload,
		Options: options{
			"certificates": pemText("CERTIFICATE", "+"), "key": pemText("[A-Z ]+", ""), "force": flag, "restart": flag,
		},
	})
	onNode(pvetool.Route{Verb: "delete", Path: "/certificates/custom", Options: options{"restart": flag}, Do: n.remove})
	onNode(pvetool.Route{Verb: "create", Path: "/certificates/acme/certificate", Options: options{"force": flag}, Do: n.order})
	n.addConfig(onNode)
	n.addAccounts()
	n.AddCollection(plugins)
	n.Machine().Register("openssl", openssl(dial))
}

// pemText takes blocks with a label. Text may precede them, but not stand between or behind them.
func pemText(label, repeat string) pvetool.Option {
	return pvetool.Option{Check: func(text string) string {
		block := "(-----BEGIN " + label + `-----[\sA-Za-z0-9+/=]*-----END ` + label + `-----\s*)`
		start := regexp.MustCompile("-----BEGIN ").FindStringIndex(text)
		if start == nil || !regexp.MustCompile("^"+block+repeat+"$").MatchString(text[start[0]:]) {
			return "invalid format - not a valid PEM-formatted string."
		}
		return ""
	}}
}

func (n node) file(name string) string { return "/etc/pve/nodes/" + n.Name() + "/" + name }

// read returns nil for a file that cannot be read.
func read(v *vfs.View, name string) []byte {
	data, _ := v.ReadFile(name)
	return data
}

// upload checks only that the key matches: dates, names and the order of the chain are not looked at.
func (n node) upload(ctx context.Context, r pvetool.Request) (any, error) {
	v := r.Proc.View()
	key := cmp.Or(r.Options.Values["key"], string(read(v, n.file("pveproxy-ssl.key"))))
	if key == "" {
		return nil, pvetool.Invalid("key", "Attempted to upload custom certificate without (existing) key.")
	}
	r.Proc.Println("Setting custom certificate files")
	if err := n.store(v, []byte(r.Options.Values["certificates"]), []byte(key), r.Options.Is("force")); err != nil {
		return nil, err
	}
	return pvetool.Object{"filename": "pveproxy-ssl.pem"}, n.restartIfAsked(ctx, r)
}

func (n node) store(v *vfs.View, chain, key []byte, force bool) error {
	if !force && read(v, n.file("pveproxy-ssl.pem")) != nil {
		return errors.New("Custom certificate file exists but force flag is not set.")
	}
	if _, err := tls.X509KeyPair(chain, key); err != nil {
		return errors.New("Setting certificate files failed - key does not match the certificate (chain) ()")
	}
	if err := cluster.ReplaceFile(v, n.file("pveproxy-ssl.pem"), chain); err != nil {
		return fmt.Errorf("Setting certificate files failed - %w", err)
	}
	return cluster.ReplaceFile(v, n.file("pveproxy-ssl.key"), key)
}

func (n node) remove(ctx context.Context, r pvetool.Request) (any, error) {
	r.Proc.Println("Deleting custom certificate files")
	for _, name := range []string{"pveproxy-ssl.pem", "pveproxy-ssl.key"} {
		if err := r.Proc.View().Remove(n.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			break // Proxmox ignores the failure
		}
	}
	return nil, n.restartIfAsked(ctx, r)
}

func (n node) restartIfAsked(ctx context.Context, r pvetool.Request) error {
	if !r.Options.Is("restart") {
		return nil
	}
	r.Proc.Println("Restarting pveproxy")
	return n.restart(ctx, r)
}

func (node) restart(ctx context.Context, r pvetool.Request) error {
	if _, code := pvetool.Output(ctx, r.Proc, "/usr/bin/systemctl", "reload-or-restart", "pveproxy"); code != 0 {
		return fmt.Errorf("command 'systemctl reload-or-restart pveproxy' failed: exit code %d", code)
	}
	return nil
}
