package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/newsite/ansible"
	"github.com/pxrun/pxrun/internal/app/newsite/scaffold"
	"github.com/pxrun/pxrun/internal/app/newsite/siteimport"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

// importOptions are the flags of import.
type importOptions struct {
	site     siteOptions
	network  networkOptions
	host     string
	out      string
	identity string
	hostKeys string
	force    bool
	ansible  bool
	guests   bool
	freeText bool
	clusters []string
	// keepAddress writes the first node with the address that was typed, under which its host key is known.
	keepAddress bool
	// wholeCluster makes it an error that a node cannot be read.
	wholeCluster bool
	// knownHosts names the file with a node's host key, or "" for the usual ones; may be nil.
	knownHosts func(node string) string
	// whileConnected gets the imported site before the network is closed; may be nil.
	whileConnected func(net *network, site []byte) error
}

func newImportCommand(a *app) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use: "import [USER@]HOST[:PORT] | --ansible PATH", Short: "Write a site from an existing cluster or an Ansible inventory",
		Args: checked(cobra.ExactArgs(1)),
		Long: long(`Reads the cluster of HOST without changing it, and writes a site for it.

The site contains the nodes, and a runbook with their configuration: datacenter options, storages, Ceph, HA, backup and
replication jobs, users and permissions, firewall, networks, certificates and notifications. Passwords, keys, SDN and
packages are not imported. See docs/guides/import.md.

pxrun plans the imported tasks, and comments out each task that would fail or change something. Everything that is not
imported is listed on standard error.

--out FOLDER/ splits a large site by topic. --out FILE splits only a site that would be too large to load. With --lab,
HOST is a node in your site's lab.

With --ansible, pxrun reads an INI or YAML inventory, its group_vars and host_vars, and the login settings in
ansible.cfg. It connects to no host.`, exitOK, exitFailed, exitUnreachable, exitInterrupted),
		Example: "  pxrun import root@192.0.2.11 -o site.hcl\n  pxrun plan .\n  pxrun import --ansible hosts.ini --cluster pve -o site.hcl",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.host, o.keepAddress = args[0], true
			return runImport(cmd.Context(), a, o)
		},
	}
	o.flags(cmd)
	cmd.Flags().StringVarP(&o.out, "out", "o", "", "write to this `FILE`, or FOLDER/, instead of standard output")
	cmd.Flags().BoolVar(&o.force, "force", false, "overwrite existing files")
	return cmd
}

// flags are those of import and init, which say what is read and how.
func (o *importOptions) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	o.site.flags(f)
	o.network.flags(f)
	f.BoolVar(&o.ansible, "ansible", false, "import an Ansible inventory file or folder instead of a cluster")
	f.StringArrayVar(&o.clusters, "cluster", nil, "with --ansible: a `GROUP` whose hosts form a cluster, or GROUP=NAME; can be repeated")
	f.BoolVar(&o.guests, "guests", false, "also write a task for each VM and container")
	f.BoolVar(&o.freeText, "free-text", false, "also write notes, comments, command lines and webhook URLs, which may contain passwords")
	f.StringVar(&o.identity, "identity", "", "log in with the key in this `FILE`")
	f.StringVar(&o.hostKeys, "host-keys", "strict", "strict: require known host keys; accept_new: trust a new host's key")
	for _, name := range []string{"identity", "host-keys", "lab", "guests", "free-text"} {
		cmd.MarkFlagsMutuallyExclusive("ansible", name)
	}
}

func runImport(ctx context.Context, a *app, o importOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	info, err := os.Stat(o.out)
	inFolder := err == nil && info.IsDir() || strings.HasSuffix(o.out, "/")
	switch {
	case err != nil || o.force:
	case !inFolder:
		return invalid("%s already exists; use --force to overwrite it", o.out)
	default:
		if err := scaffold.Check(o.out); err != nil {
			return invalid("%s: %w; use a new folder, or --force", o.out, err)
		}
	}
	result, err := o.read(ctx, a)
	if err != nil {
		return err
	}
	return writeImported(a, o, result, inFolder)
}

func (o importOptions) read(ctx context.Context, a *app) (importedObject, error) {
	switch {
	case o.ansible:
		return importAnsible(ctx, a, o)
	case len(o.clusters) > 0:
		return importedObject{}, invalid("--cluster needs --ansible")
	}
	return importCluster(ctx, a, o)
}

// importCluster reads the cluster of a host and returns its site.
func importCluster(ctx context.Context, a *app, o importOptions) (result importedObject, err error) {
	first, err := o.target()
	if err != nil {
		return result, err
	}
	login := siteimport.Login{
		User: first.SSH.User, Port: first.SSH.Port, IdentityFile: o.identity, HostKeys: o.hostKeys, KnownHosts: o.knownHosts,
	}
	if o.keepAddress {
		login.Address = first.Address
	}
	first.SSH.KnownHosts = login.KnownHostsOf(first.Name)
	net, err := a.importNetwork(ctx, o, first)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	conn, err := net.Open(ctx, first)
	if err != nil {
		return result, err
	}
	defer func() { _ = conn.Close() }()
	var others closers
	defer others.close()
	var peers siteimport.Peers
	peers.HasAlias = func(ctx context.Context, name, address string) bool {
		return !o.network.lab && net.dialer.HasAlias(ctx, inventory.Host{Name: name, Address: address, SSH: first.SSH})
	}
	keys := peerKeys{net: net, trusted: conn}
	keys.agreed = sync.OnceValue(func() bool { return o.wholeCluster && a.confirmPeerKeys(ctx, first.Name) })
	peers.Connect = func(ctx context.Context, name, address string) (transport.Conn, error) {
		h := first
		h.Name, h.Address, h.SSH.KnownHosts = name, address, login.KnownHostsOf(name)
		conn, err := keys.openNode(ctx, h)
		if err == nil {
			others.add(conn)
		}
		return conn, err
	}
	found, notes, err := siteimport.Read(ctx, first.Name, conn, peers, siteimport.Modules(a.Modules.All(), o.guests))
	if err != nil {
		return result, err
	}
	if o.wholeCluster {
		if err := refuseUnreadNodes(found.Nodes); err != nil {
			return result, err
		}
	}
	if o.identity != "" && !strings.HasPrefix(o.identity, "~") { // a site's relative paths start at its own folder
		if login.IdentityFile, err = filepath.Abs(o.identity); err != nil {
			return result, err
		}
	}
	found.WithFreeText = o.freeText
	text, more, err := siteimport.Write(ctx, found, login, a.importPlanner(o, net))
	if err == nil && o.whileConnected != nil {
		err = o.whileConnected(net, text)
	}
	if err != nil {
		return result, err
	}
	return importedObject{Nodes: len(found.Nodes), HCL: string(text), Notes: append(notes, more...), otherHosts: siteimport.OtherHosts(found, login)}, nil
}

func importAnsible(ctx context.Context, a *app, o importOptions) (result importedObject, err error) {
	inv, err := ansible.Load(o.host, ansible.Env{Config: a.Env("ANSIBLE_CONFIG"), Home: a.Home})
	if err != nil {
		return result, invalid("%w", err)
	}
	site, err := inv.Site(ctx, o.clusters, a.loadImported)
	if err != nil {
		return result, invalid("%s: %w", o.host, err)
	}
	if site.Nodes == 0 {
		site.Notes = append(site.Notes, "the site has no cluster; use --cluster GROUP to declare a group of Proxmox VE nodes as a cluster")
	}
	return importedObject{Nodes: site.Nodes, Hosts: site.Hosts, HCL: string(site.HCL), Notes: site.Notes}, nil
}

// files lays an imported site out. In a folder of its own it is split if people would, else only if it must be.
func (o importOptions) files(a *app, result importedObject, main string, inFolder bool) (scaffold.Files, error) {
	site := siteimport.Site{Text: result.HCL, Notes: result.Notes, Modules: a.Modules.All()}
	switch {
	case o.ansible && site.Readable():
		return scaffold.Files{main: site.Text}, nil
	case site.Handy(), site.Readable() && !inFolder:
		return scaffold.Files{main: site.Whole()}, nil
	case inFolder:
		return site.Split(main, strings.TrimSuffix(main, scaffold.SiteFile))
	}
	return site.Split(main, strings.TrimSuffix(main, ".hcl")+"-")
}

// writeImported prints the site, or saves it and prints the command that checks it.
func writeImported(a *app, o importOptions, result importedObject, inFolder bool) error {
	result.Type = "imported"
	place := filepath.Clean(o.out)
	dir, main := filepath.Dir(place), filepath.Base(place)
	if result.File = o.out; inFolder {
		main, result.File = main+"/"+scaffold.SiteFile, filepath.Join(place, scaffold.SiteFile)
	}
	files, err := o.files(a, result, main, inFolder)
	if err == nil && len(files) > 1 && filepath.Ext(result.File) != ".hcl" {
		err = errors.New("the site is too large for one file, so nothing was written; specify a folder: -o FOLDER/")
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o755) //nolint:gosec // a site holds no secret, and colleagues read it
	}
	switch {
	case err != nil, o.out == "":
	case !o.force:
		err = scaffold.Create(dir, files)
	case len(files) > 1 || inFolder:
		err = scaffold.Replace(dir, files)
	default:
		const mode = 0o644
		err = safefile.WriteFile(o.out, []byte(files[main]), mode)
	}
	if err != nil {
		return err
	}
	for _, note := range result.Notes {
		a.note(note)
	}
	text := files[main]
	if result.HCL = text; o.out != "" {
		for _, name := range files.Names() {
			result.Files = append(result.Files, filepath.Join(dir, name))
		}
		written, summary := result.File, report.Count(result.Nodes, "node")+". Check it with: pxrun plan"
		if o.ansible {
			summary = report.Count(result.Hosts, "host") + ". Check it with: pxrun inventory -i"
		}
		if place = written; len(files) > 1 || filepath.Base(written) == scaffold.SiteFile {
			place = filepath.Dir(written)
		}
		if len(files) > 1 {
			written += " and " + report.Count(len(files)-1, "file") + " next to it"
		}
		result.HCL, text = "", fmt.Sprintf("Wrote %s: %s %s\n", written, summary, place)
		if o.network.lab {
			text = strings.TrimSuffix(text, "\n") + " --lab\n"
		}
	}
	if a.global.json {
		return report.WriteObject(a.Out, result)
	}
	_, err = fmt.Fprint(a.Out, text)
	return err
}

// importedObject is the result of import --json: the file that was written, or its text.
type importedObject struct {
	Type  string   `json:"type"` // imported
	Nodes int      `json:"nodes"`
	File  string   `json:"file,omitempty"`
	Files []string `json:"files,omitempty"` // all that were written
	HCL   string   `json:"hcl,omitempty"`
	Hosts int      `json:"hosts,omitempty"` // of an Ansible inventory, nodes included
	Notes []string `json:"notes,omitempty"`

	otherHosts string // the comments that init adds
}

// target reads the argument.
func (o importOptions) target() (inventory.Host, error) {
	h := inventory.Host{}
	to, err := input.ParseLogin(o.host)
	if err != nil {
		return h, invalid("%w", err)
	}
	h.SSH.User, h.SSH.Port = cmp.Or(to.User, "root"), to.Port
	if o.hostKeys != string(inventory.HostKeysStrict) && o.hostKeys != string(inventory.HostKeysAcceptNew) {
		return h, invalid("invalid --host-keys %q: use strict or accept_new", o.hostKeys)
	}
	h.Name, h.Address, h.SSH.HostKeys = to.Host, to.Host, inventory.HostKeyPolicy(o.hostKeys)
	if o.identity != "" {
		h.SSH.IdentityFiles = []string{o.identity}
	}
	return h, nil
}

// importNetwork connects without an inventory, or to the lab of one.
func (a *app) importNetwork(ctx context.Context, o importOptions, first inventory.Host) (*network, error) {
	doc := &runbooks.Document{Site: &inventory.Site{Hosts: []inventory.Host{first}}}
	if o.network.lab {
		loaded, err := a.load(ctx, o.site, true)
		if err != nil {
			return nil, err
		}
		doc = loaded
	}
	net, err := a.network(ctx, doc, o.network, a.note)
	if err != nil {
		return nil, err
	}
	return net, nil
}
