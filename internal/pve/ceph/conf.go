package ceph

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// LeafOption says over what the default CRUSH rule spreads copies: 0 is OSDs. Only the first monitor reads it.
const LeafOption = "osd_crush_chooseleaf_type"

// Conf is /etc/pve/ceph.conf.
type Conf struct {
	FSID string
	// PublicNetwork and ClusterNetwork are as written: one network, mostly, in CIDR form.
	PublicNetwork, ClusterNetwork string
	MonHosts                      []string
	// Size and MinSize are those of new pools; 0 if the file names none.
	Size, MinSize int
	// LeafType is the value of LeafOption.
	LeafType string

	sections config.Ceph
}

// ParseConf reads the file.
func ParseConf(text []byte) *Conf {
	c := &Conf{sections: config.ParseCeph(text)}
	global := c.sections["global"]
	c.FSID, c.PublicNetwork, c.ClusterNetwork = global["fsid"], global["public_network"], global["cluster_network"]
	c.LeafType = global[LeafOption]
	c.MonHosts = c.sections.MonHosts()
	c.Size, _ = strconv.Atoi(global["osd_pool_default_size"])
	c.MinSize, _ = strconv.Atoi(global["osd_pool_default_min_size"])
	return c
}

// DaemonPorts are the ends of the range in which OSDs listen; 0 where the file names none.
func (c *Conf) DaemonPorts() (first, last int) {
	read := func(key string) int {
		port, _ := strconv.Atoi(cmp.Or(c.sections["osd"][key], c.sections["global"][key]))
		return port
	}
	return read("ms_bind_port_min"), read("ms_bind_port_max")
}

// Inited reports whether pveceph init has been run: the cluster has an id.
func (c *Conf) Inited() bool { return c != nil && c.FSID != "" }

// Daemons are the ids of a kind of daemon that have a section of their own: the monitors' names for "mon".
func (c *Conf) Daemons(kind string) []string {
	if c == nil {
		return nil
	}
	var ids []string
	for name := range c.sections {
		if id, ok := strings.CutPrefix(name, kind+"."); ok && id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Place returns the host and the address that a daemon's section names. Either may be missing.
func (c *Conf) Place(kind, id string) (host string, address netip.Addr) {
	if c == nil {
		return "", address
	}
	section := c.sections[kind+"."+id]
	address, _ = netip.ParseAddr(section["public_addr"])
	return section["host"], address
}

// Has reports whether a daemon has a section.
func (c *Conf) Has(kind, id string) bool { return slices.Contains(c.Daemons(kind), id) }

// lacksMonitors reports whether the file names no monitor, as it is between pveceph init and the first pveceph mon create.
func (c *Conf) lacksMonitors() bool { return c != nil && len(c.MonHosts)+len(c.Daemons("mon")) == 0 }

// Networks reads a list of networks, as PublicNetwork and ClusterNetwork hold it.
func Networks(text string) []netip.Prefix {
	var out []netip.Prefix
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		if p, err := netip.ParsePrefix(part); err == nil {
			out = append(out, p.Masked())
		}
	}
	return out
}
