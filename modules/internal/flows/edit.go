package flows

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// ClosedByEdit lists the flows that an edit of a file of the firewall closes, or that cannot be proved under nftables.
// earlier and edit change the files that they are given.
func ClosedByEdit(ctx context.Context, t module.Target, earlier, edit func(Files)) ([]fw.Loss, error) {
	host := t.Host()
	answers, err := members.Answers(ctx, t, host.Name, probe())
	if err != nil {
		return nil, err
	}
	r := Reading{Host: host.Name, Logins: map[string]*fw.Login{host.Name: LoginOf(answers)}}
	if r.Files, err = FilesOf(answers); err != nil {
		return nil, err
	}
	var nodes []string
	for _, h := range t.Site().Hosts {
		if h.Name == host.Name || h.Cluster != "" && h.Cluster == host.Cluster && h.Node != nil {
			nodes = append(nodes, h.Name)
		}
	}
	if err := r.complete(ctx, t, nodes, func(string) bool { return true }); err != nil {
		return nil, err
	}
	earlier(r.Files)
	before, _ := r.Foresee(t) // its error is that of the next call
	r.Files = maps.Clone(r.Files)
	edit(r.Files)
	after, err := r.Foresee(t)
	return slices.DeleteFunc(r.lostByEdit(before, after), func(l fw.Loss) bool { return l.Old || l.Flow.Spare != "" }), err
}

// lostByEdit also counts the flows of each node with nftables whose files change. A pass by the rules of iptables does not
// prove them: proxmox-firewall has no built-in rules for outgoing cluster traffic, or for the ports of a migration.
func (r Reading) lostByEdit(before, after fw.State) (losses []fw.Loss) {
	shared := !reflect.DeepEqual(before.Cluster, after.Cluster)
	for _, l := range r.Losses(before, after) {
		if node := l.Flow.Node; l.Old && l.Verdict.OnNftables() && (shared || !reflect.DeepEqual(before.Nodes[node], after.Nodes[node])) {
			l.Old = false
			losses = append(losses, l)
		}
	}
	return append(losses, r.lostByIptables(before, after)...)
}

// lostByIptables leaves out the web interface, which pxrun reaches through SSH. A node that stays with nftables is judged
// by the rules of iptables, which that back end mostly matches.
func (r Reading) lostByIptables(before, after fw.State) []fw.Loss {
	for node, file := range after.Nodes {
		if old := before.Nodes[node]; before.Cluster.Enabled() && old.Option("nftables") == "1" {
			delete(old.Options, "nftables")
			delete(file.Options, "nftables")
		}
	}
	return slices.DeleteFunc(r.Losses(before, after), func(l fw.Loss) bool { return l.Flow.Name == fw.ControllerWeb })
}

// APIPath matches the paths at which the API changes what nodes admit, apart from the rules.
var APIPath = lazy.Compile(`^/(?:cluster|nodes/([^/]+))/firewall/(?:options$|aliases/([^/]+)$|ipset/([^/]+)/(.+))`)

// editByAPI makes the change of an object that APIPath matches.
func editByAPI(files Files, c forecast.Change) {
	m := APIPath.FindStringSubmatch(c.Path().API)
	if m == nil {
		return
	}
	node, alias, set, entry := m[1], m[2], m[3], strings.ReplaceAll(strings.ToLower(m[4]), "%2f", "/")
	scope, path := fw.Cluster, ClusterFile
	if node == "localhost" {
		node = c.Host
	}
	if node != "" {
		scope, path = fw.Node, NodeFile(node)
	}
	f := fw.Parse(scope, files[path])
	values, _ := forecast.Value[forecast.Fields](c)
	switch i := slices.IndexFunc(f.Sets, func(s fw.Set) bool { return s.Name == set }); {
	case alias != "" && (values["cidr"] != "" || c.Action == module.Delete):
		f.Aliases = slices.DeleteFunc(f.Aliases, func(a fw.Alias) bool { return strings.EqualFold(a.Name, alias) })
		if c.Action != module.Delete {
			f.Aliases = append(f.Aliases, fw.Alias{Name: alias, CIDR: values["cidr"]})
		}
	case i >= 0:
		entries := slices.DeleteFunc(f.Sets[i].Entries, func(e fw.Entry) bool { return strings.EqualFold(e.Value, entry) })
		if f.Sets[i].Entries = entries; c.Action != module.Delete { // an update without nomatch clears it
			f.Sets[i].Entries = append(entries, fw.Entry{Value: cmp.Or(values["cidr"], entry), Except: values["nomatch"] == "1"})
		}
	case alias+set == "":
		maps.Copy(f.Options, values) // Parse skips an option without a value
	}
	files[path] = f.String()
}
