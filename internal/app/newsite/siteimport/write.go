package siteimport

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// Login is how the nodes are reached, as far as it is not the default.
type Login struct {
	User         string
	Port         int
	IdentityFile string
	HostKeys     string
	// Address is how the first node was reached; "" means the address that its name has on the node.
	Address string
	// KnownHosts names the file with a node's host key, or "" for the usual ones; may be nil.
	KnownHosts func(node string) string
}

// KnownHostsOf is the setting known_hosts of a node.
func (l Login) KnownHostsOf(node string) []string {
	if l.KnownHosts != nil {
		if file := l.KnownHosts(node); file != "" {
			return []string{file}
		}
	}
	return nil
}

func (l Login) writeKnownHosts(node *hclwrite.Body, name string) {
	if files := l.KnownHostsOf(name); files != nil {
		setList(node.AppendNewBlock("ssh", nil).Body(), "known_hosts", files)
	}
}

// writer makes the files.
type writer struct {
	*Found
	cluster string
	root    *hclwrite.Body
	book    *hclwrite.Body // the runbook
	notes   []string
	noted   map[string]bool
	env     []string       // NAME=VALUE for the secrets that the site declares
	tasks   map[string]int // how often each label was wanted
	// withheld has the modules by the names of the free text that was left out.
	withheld map[string][]string
}

// Write makes one HCL file of what was found, and checks it with try. The notes name all that is left out.
func Write(ctx context.Context, f *Found, l Login, try Planner) (text []byte, notes []string, err error) {
	file := hclwrite.NewEmptyFile()
	w := &writer{Found: f, root: file.Body(), tasks: map[string]int{}}
	w.nameCluster()
	w.comment(w.root, "Written by pxrun import. It matched the cluster at the time of the import. You can edit this file.")
	w.inventory(l)
	w.arbiter(l)
	w.root.AppendNewline()
	book := w.root.AppendNewBlock("runbook", []string{"site"})
	w.book = book.Body()
	w.book.SetAttributeTraversal("cluster", traversal("cluster", w.cluster))
	w.forming()
	w.datacenter()
	w.ceph()
	w.writeObjects(false, w.foundation)
	w.storages()
	w.objects(true)
	w.highAvailability()
	w.replication()
	w.objects(false)
	w.root, w.book = nil, nil // The tree takes fifty times the memory of its text, and the plan needs that memory.
	for i := range f.Objects {
		f.Objects[i].Tasks = nil
	}
	text, err = w.check(ctx, hclwrite.Format(file.Bytes()), try)
	w.noteFreeText()
	w.rest()
	return text, w.notes, err
}

// nameCluster keeps the cluster's own name if a site can have it.
func (w *writer) nameCluster() {
	own := "cluster"
	if w.Conf != nil {
		own = w.Conf.ClusterName
	}
	if w.cluster = own; !runbooks.ValidName("cluster", own) {
		w.cluster = "cluster"
	}
	if w.cluster = w.unused(w.cluster); w.cluster != own && w.Conf != nil {
		w.note("the cluster name %s is invalid in a site, or is also a node name. The site uses the name %s, "+
			"so tasks that check the cluster's name are refused", own, w.cluster)
	}
}

// unused returns a name that no node has.
func (w *writer) unused(wanted string) string {
	nodes := []string{w.First}
	if w.Conf != nil {
		nodes = w.Conf.Names()
	}
	name := wanted
	for n := 2; slices.Contains(nodes, name); n++ {
		name = fmt.Sprintf("%.11s-c%d", wanted, n)
	}
	return name
}

func (w *writer) note(format string, args ...any) {
	if w.noted == nil {
		w.noted = map[string]bool{}
	}
	if text := fmt.Sprintf(format, args...); !w.noted[text] {
		w.notes, w.noted[text] = append(w.notes, text), true
	}
}

// comment writes a line of comment.
func (w *writer) comment(b *hclwrite.Body, text string) {
	b.AppendUnstructuredTokens(hclwrite.Tokens{{Type: hclsyntax.TokenComment, Bytes: []byte("# " + strings.ReplaceAll(text, "\n", " ") + "\n")}})
}

func traversal(names ...string) hcl.Traversal {
	t := hcl.Traversal{hcl.TraverseRoot{Name: names[0]}}
	for _, name := range names[1:] {
		if hclsyntax.ValidIdentifier(name) {
			t = append(t, hcl.TraverseAttr{Name: name})
		} else {
			t = append(t, hcl.TraverseIndex{Key: cty.StringVal(name)})
		}
	}
	return t
}

// task begins a task. Its name is unique in the runbook.
func (w *writer) task(module, name string) *hclwrite.Body {
	wanted := word(name)
	name = wanted
	for w.tasks[name] > 0 {
		w.tasks[wanted]++
		name = fmt.Sprintf("%s_%d", wanted, w.tasks[wanted])
	}
	w.tasks[name]++
	w.book.AppendNewline()
	return w.book.AppendNewBlock("task", []string{module, name}).Body()
}

// word makes a name of a task: letters, digits and underscores.
func word(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '_'
	}, name)
	if name == "" || name[0] >= '0' && name[0] <= '9' {
		name = "t_" + name
	}
	return name
}

func set(b *hclwrite.Body, name, value string) { b.SetAttributeValue(name, cty.StringVal(value)) }

func setList(b *hclwrite.Body, name string, values []string) {
	b.SetAttributeValue(name, object.Texts(values))
}

func setBool(b *hclwrite.Body, name string, v bool) { b.SetAttributeValue(name, cty.BoolVal(v)) }

func setInt(b *hclwrite.Body, name string, v int) {
	b.SetAttributeValue(name, cty.NumberIntVal(int64(v)))
}

// inventory writes the cluster with its nodes.
func (w *writer) inventory(l Login) {
	w.root.AppendNewline()
	cluster := w.root.AppendNewBlock("cluster", []string{w.cluster}).Body()
	ssh := cluster.AppendNewBlock("ssh", nil).Body()
	set(ssh, "user", l.User)
	if l.Port != 0 {
		setInt(ssh, "port", l.Port)
	}
	if l.IdentityFile != "" {
		set(ssh, "identity_file", l.IdentityFile)
	}
	if l.HostKeys != "" {
		set(ssh, "host_keys", l.HostKeys)
	}
	if w.Conf == nil {
		cluster.AppendNewline()
		node := cluster.AppendNewBlock("node", []string{w.First}).Body()
		if l.Address != "" {
			set(node, "address", l.Address)
		} else if a, ok := w.Nodes[0].HostnameAddr(); ok {
			set(node, "address", a.String())
		}
		w.guestsOf(node, w.First)
		l.writeKnownHosts(node, w.First)
		w.osds(node, w.First)
		return
	}
	for _, n := range w.Conf.Nodes {
		cluster.AppendNewline()
		node := cluster.AppendNewBlock("node", []string{n.Name}).Body()
		set(node, "address", w.reachedAt(n.Name, l))
		w.links(node, n.Links)
		setInt(node, "id", n.ID)
		if n.Votes != 1 {
			setInt(node, "votes", n.Votes)
		}
		w.guestsOf(node, n.Name)
		l.writeKnownHosts(node, n.Name)
		w.osds(node, n.Name)
	}
}

// reachedAt is the address at which the import has read a member, or has tried to.
func (w *writer) reachedAt(node string, l Login) string {
	if slices.Contains(w.aliased, node) {
		return node
	}
	known := w.address(node)
	if node != w.First || l.Address == "" || l.Address == known {
		return known
	}
	if len(w.Conf.Nodes) > 1+len(w.aliased) {
		w.note("%s keeps the address %s, which pxrun connected to; its address in the cluster is %s. "+
			"The other nodes use their cluster addresses. Change these addresses if you connect to the nodes differently",
			node, l.Address, known)
	}
	return l.Address
}

// links writes a node's addresses on the cluster's links in their order, with priorities where there are any.
func (w *writer) links(node *hclwrite.Body, links map[int]string) {
	numbers := w.Conf.LinkNumbers()
	var list []cty.Value
	for _, n := range numbers {
		address := links[n]
		if _, err := netip.ParseAddr(address); err != nil {
			w.note("link %d of a node is the host name %q, but the inventory accepts only IP addresses", n, address)
			return
		}
		if p := w.Conf.LinkPriorities[n]; p != 0 {
			list = append(list, cty.ObjectVal(map[string]cty.Value{"address": cty.StringVal(address), "priority": cty.NumberIntVal(int64(p))}))
			continue
		}
		list = append(list, cty.StringVal(address))
	}
	if len(numbers) > 0 && numbers[len(numbers)-1] != len(numbers)-1 {
		w.note("the cluster's links are not numbered consecutively from 0, but the inventory always numbers links 0, 1, 2 and so on")
	}
	node.SetAttributeValue("links", cty.TupleVal(list))
}

func (w *writer) arbiterName() string {
	if w.cluster == "arbiter" {
		return w.unused("qdevice")
	}
	return w.unused("arbiter")
}

// arbiter writes the host of a QDevice.
func (w *writer) arbiter(l Login) {
	if w.Conf == nil || w.Conf.Device == nil {
		return
	}
	w.root.AppendNewline()
	host := w.root.AppendNewBlock("host", []string{w.arbiterName()}).Body()
	set(host, "address", w.Conf.Device.Host)
	l.writeForOtherHost(host)
}

// forming writes what made the cluster, beginning with the network that its links are on.
func (w *writer) forming() {
	if w.Conf == nil {
		w.note("the node is not in a cluster, so the site contains an inventory and a runbook that checks the node")
		set(w.task("preflight", "ready"), "for", "forming")
		w.writeObjects(false, w.makesNetwork)
		return
	}
	set(w.task("preflight", "ready"), "for", "running")
	w.writeObjects(false, w.makesNetwork)
	set(w.task("cluster_create", "form"), "name", w.Conf.ClusterName)
	w.task("node_join", "members").SetAttributeTraversal("nodes", traversal("cluster", w.cluster, "nodes"))
	if w.Conf.Device != nil {
		w.task("qdevice", "arbiter_votes").SetAttributeTraversal("arbiter", traversal("host", w.arbiterName()))
	}
}

// sorted lists the options of a section but for some.
func sorted(s config.Section, without ...string) []string {
	var keys []string
	for key := range s.Values {
		if !slices.Contains(without, key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
