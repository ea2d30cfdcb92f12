package siteimport

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/runbooks"
)

const hostSchedule = `schedule "hosts" {
  runbook = runbook.host_upgrade
  cron    = "0 2 * * SAT"
  window  = "4h"
}
`

// OtherHosts returns comments about the hosts that host_upgrade could patch, or "" if the cluster uses none. The Backup Servers
// are not declared, because they may belong to somebody else. Write declares the QDevice's host, which a task needs.
func OtherHosts(f *Found, l Login) string {
	w := &writer{Found: f}
	w.nameCluster()
	var intro strings.Builder
	names, addresses := []string{w.cluster, w.arbiterName()}, []string{}
	if f.Conf != nil && f.Conf.Device != nil {
		addresses = append(addresses, f.Conf.Device.Host)
		fmt.Fprintf(&intro, "# The QDevice runs on the host %q, which this site declares.\n", w.arbiterName())
	}
	blocks := hclwrite.NewEmptyFile()
	for _, s := range f.Storage.Storages {
		address, err := input.Address(s.Value("server"))
		if s.Type != "pbs" || err != nil || w.isNodeAddress(address) || slices.Contains(addresses, address) {
			continue
		}
		name := w.backupServerName(s.ID, names)
		names, addresses = append(names, name), append(addresses, address)
		fmt.Fprintf(&intro, "# The host %q below is a Backup Server. Leave it out if somebody else maintains it.\n", name)
		host := blocks.Body().AppendNewBlock("host", []string{name}).Body()
		set(host, "address", address)
		l.writeForOtherHost(host)
	}
	if intro.Len() == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n" + intro.String())
	b.WriteString("# To patch such hosts on Saturdays, remove \"# \" from the start of each line of the next paragraph. Then: pxrun plan host_upgrade\n\n")
	for line := range strings.Lines(string(hclwrite.Format(blocks.Bytes())) + hostSchedule) {
		b.WriteString("# " + line)
	}
	return b.String()
}

// backupServerName prefers the name of the storage.
func (w *writer) backupServerName(storage string, taken []string) string {
	if !runbooks.ValidName("host", storage) {
		storage = "pbs"
	}
	name := storage
	for n := 2; slices.Contains(taken, name) || w.unused(name) != name; n++ {
		name = fmt.Sprintf("pbs%d", n)
	}
	return name
}

// isNodeAddress recognises a Backup Server that is installed on a node, and is upgraded with that node.
func (w *writer) isNodeAddress(address string) bool {
	if ip, err := netip.ParseAddr(address); err == nil {
		return ip.IsLoopback() || slices.ContainsFunc(w.Nodes, func(n pve.NodeState) bool { return n.HasAddress(ip) })
	}
	name, _, _ := strings.Cut(address, ".")
	return name == "localhost" || w.unused(name) != name
}

// writeForOtherHost assumes the key of the nodes. Their user and port say nothing about another machine.
func (l Login) writeForOtherHost(host *hclwrite.Body) {
	ssh := host.AppendNewBlock("ssh", nil).Body()
	set(ssh, "user", "root")
	if l.IdentityFile != "" {
		set(ssh, "identity_file", l.IdentityFile)
	}
	if l.HostKeys != "" {
		set(ssh, "host_keys", l.HostKeys)
	}
}
