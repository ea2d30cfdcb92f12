package checklist

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/lab/cluster"
)

var (
	transport = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)^\s*transport: (\S+)`)
	})
	encrypted = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)^\s*(secauth: on|crypto_cipher: aes)`)
	})
)

func (r *run) corosync() {
	text := r.read("/etc/pve/corosync.conf")
	if text == "" {
		r.log(skip, "standalone node.")
		return
	}
	r.units("pve-cluster", "corosync")
	view := r.Cluster.View()
	r.logIf(view.Writable, pass, "Cluster Filesystem is quorate.")
	r.logIf(!view.Writable, fail, "Cluster Filesystem readonly, lost quorum?!")
	conf, err := cluster.ParseConf(text)
	if err != nil {
		r.log(fail, "unable to retrieve nodelist from corosync.conf")
		return
	}
	r.votes(conf, view)
	r.p.Println("\nChecking nodelist entries..")
	for _, n := range conf.Nodes() {
		r.links(n)
	}
	r.p.Println("\nChecking totem settings..")
	text = conf.String()
	if t := transport().FindStringSubmatch(text); t != nil && t[1] != "knet" {
		r.log(fail, "Corosync transport explicitly set to '%s'", t[1])
	}
	r.logIf(!encrypted().MatchString(text), fail, "Corosync authentication/encryption is not explicitly enabled")
}

func (r *run) votes(conf *cluster.Conf, view cluster.View) {
	offline, weighted := 0, false
	for _, n := range conf.Nodes() {
		weighted = weighted || n.Votes != 1
		if !r.Cluster.Online(n.Name) {
			offline++
		}
	}
	device := conf.Expected() - conf.NodeVotes()
	r.logIf(weighted, warn, "non-default quorum_votes distribution detected!")
	r.logIf(!view.CorosyncRunning, fail, "unable to get expected number of votes")
	r.logIf(offline > 0, fail, "%d nodes are offline!", offline)
	r.log(info, "current total votes: %d", view.Total)
	r.logIf(view.Expected != conf.Expected(), warn, "expected votes set to non-standard value '%d'.", view.Expected)
	r.logIf(view.Total < view.Expected, warn, "total votes < expected votes: %d/%d!", view.Total, view.Expected)
	r.logIf(len(conf.Nodes())+device < 3, warn, "cluster consists of less than three quorum-providing nodes!")
}

func (r *run) links(n cluster.ConfNode) {
	r.logIf(n.ID == 0, fail, "%s: no nodeid configured", n.Name)
	r.logIf(len(n.Rings) == 0, fail, "%s: no ringX_addr", n.Name)
	for _, link := range slices.Sorted(maps.Keys(n.Rings)) {
		name := n.Rings[link]
		if _, err := netip.ParseAddr(name); err == nil {
			continue
		}
		if found := r.m.Resolve(name); len(found) > 0 {
			r.log(warn, "%s: ring%d_addr '%s' resolves to '%s'.", n.Name, link, name, found[0])
		} else {
			r.log(fail, "%s: unable to resolve ring%d_addr '%s'", n.Name, link, name)
		}
	}
}
