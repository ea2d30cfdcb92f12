package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/major"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// sourceOptions say which cluster is read: one of the site's, or that of a host.
type sourceOptions struct {
	site     siteOptions
	network  networkOptions
	host     string
	identity string
	hostKeys string
	// cluster chooses among those of the site.
	cluster string
	// minor leaves out what only a major upgrade needs.
	minor bool
	// backups reads the backups too, which is slow.
	backups bool
	// census reads what a recovery may lose. backups implies it.
	census bool
}

func (o *sourceOptions) flags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	f.StringVar(&o.identity, "identity", "", "log in to USER@HOST with the key in this `FILE`")
	f.StringVar(&o.hostKeys, "host-keys", "strict", "for USER@HOST: \"strict\" requires known host keys; \"accept_new\" trusts a new host's key")
}

// snapshotOptions are the flags of snapshot.
type snapshotOptions struct {
	sourceOptions
	out   string
	force bool
}

func newSnapshotCommand(a *app) *cobra.Command {
	var o snapshotOptions
	cmd := &cobra.Command{
		Use: "snapshot [USER@HOST[:PORT] | PATH...]", Short: "Save a description of a cluster to a file, for rehearsals",
		Long: long(`Saves what "pxrun rehearse" needs to simulate a cluster: each node's versions, kernels, memory, CPUs, networks and
disks, as well as corosync, HA, storages, guests, Ceph, pending updates and repositories. On Proxmox VE 8, the command
also runs pve8to9 and the other checks of major_upgrade.

Specify a site with -i, or a node as USER@HOST.

Nothing is changed on the cluster. The snapshot contains only known options, and never passwords, keys, comments or
notes. See docs/guides/lab.md#rehearse-an-upgrade.`, exitOK, exitFailed, exitUnreachable, exitInterrupted),
		Example: "  pxrun snapshot -i . -o tonight.json\n  pxrun snapshot root@192.0.2.11 -o tonight.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.arguments(args); err != nil {
				return err
			}
			return runSnapshot(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	o.flags(f)
	f.StringVarP(&o.out, "out", "o", "", "write to this `FILE` instead of standard output")
	f.BoolVar(&o.backups, "backups", false, "also list each guest's newest backups; needed to rehearse a recovery or a recovery drill")
	f.BoolVar(&o.force, "force", false, "overwrite an existing file")
	return cmd
}

// arguments sorts a host and paths apart.
func (o *sourceOptions) arguments(args []string) error {
	for _, arg := range args {
		switch {
		case strings.Contains(arg, "@") && o.host == "":
			o.host = arg
		case exists(arg):
			o.site.paths = append(o.site.paths, arg)
		default:
			return invalid("%s is neither a file nor a host: specify a host as USER@HOST[:PORT]", arg)
		}
	}
	return nil
}

func runSnapshot(ctx context.Context, a *app, o snapshotOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	if o.out != "" && !o.force {
		if _, err := os.Stat(o.out); err == nil {
			return invalid("%s already exists; use --force to overwrite it", o.out)
		}
	}
	s, _, err := a.observe(ctx, o.sourceOptions, nil)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := s.Write(&text); err != nil {
		return err
	}
	if o.out == "" {
		_, err := a.Out.Write(text.Bytes())
		return err
	}
	const mode = 0o600 // no secrets, but nobody's business either
	if err := safefile.WriteFile(o.out, text.Bytes(), mode); err != nil {
		return err
	}
	if a.global.quiet || a.global.json {
		return nil
	}
	_, err = fmt.Fprintf(a.Out, "Wrote %s: %s. To start a rehearsal: pxrun rehearse --snapshot %s\n", o.out, contents(s), o.out)
	return err
}

// contents says how much is in a snapshot.
func contents(s *snapshot.Snapshot) string {
	parts := []string{report.Count(len(s.Nodes), "node"), report.Count(len(s.Guests), "guest")}
	if s.Ceph != nil {
		parts = append(parts, "Ceph with "+report.Count(len(s.Ceph.OSDs), "OSD"))
	}
	return strings.Join(parts, ", ")
}

// observe reads the cluster of a site that is loaded already or from the options, or that of a host. Notes are told.
func (a *app) observe(ctx context.Context, o sourceOptions, doc *runbooks.Document) (s *snapshot.Snapshot, from string, err error) {
	var names []string
	if o.host != "" {
		login := importOptions{site: o.site, network: o.network, host: o.host, identity: o.identity, hostKeys: o.hostKeys}
		first, err := login.target()
		if err != nil {
			return nil, "", err
		}
		net, err := a.importNetwork(ctx, login, first)
		if err != nil {
			return nil, "", err
		}
		defer func() { err = errors.Join(err, net.Close()) }()
		s, err = a.readFrom(ctx, net, first, first, o)
		return s, o.host, err
	}
	if doc == nil {
		o.site.secretsOf = []string{} // none but the inventory's must be there
		if doc, err = a.load(ctx, o.site, true); err != nil {
			return nil, "", err
		}
	}
	switch chosen, ok := doc.Site.Cluster(o.cluster); {
	case ok:
		names, o.network.cluster = chosen.Nodes, chosen.Name
	case len(doc.Site.Clusters) == 0:
		return nil, "", invalid("the site has no cluster. Specify a cluster node: pxrun %s USER@HOST", a.command)
	case len(doc.Site.Clusters) == 1:
		names = doc.Site.Clusters[0].Nodes
	default:
		return nil, "", invalid("the site has %d clusters. Specify a node to select its cluster: pxrun %s USER@HOST", len(doc.Site.Clusters), a.command)
	}
	net, err := a.network(ctx, doc, o.network, a.note)
	if err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	var failed []error
	for _, name := range names {
		h, _ := net.site.Host(name)
		s, err := a.readFrom(ctx, net, h, inventory.Host{SSH: h.SSH}, o)
		if err == nil {
			return s, name, nil
		}
		failed = append(failed, fmt.Errorf("%s: %w", name, err))
		if ctx.Err() != nil {
			break
		}
	}
	return nil, "", errors.Join(failed...)
}

// readFrom reads the cluster of one node. Others are reached as the site says, or else as like says, at the address that the
// cluster knows.
func (a *app) readFrom(ctx context.Context, net *network, h, like inventory.Host, o sourceOptions) (*snapshot.Snapshot, error) {
	conn, err := net.Open(ctx, h)
	if err != nil {
		return nil, err
	}
	var all closers
	defer all.close()
	all.add(conn)
	surveys := major.Surveys()
	if o.minor {
		surveys = nil
	}
	connect := func(ctx context.Context, name, address string) (transport.Conn, error) {
		other, known := net.site.Host(name)
		if !known {
			other = like
			other.Name, other.Address = name, address
		}
		conn, err := net.Open(ctx, other)
		if err == nil {
			all.add(conn)
		}
		return conn, err
	}
	s, err := snapshot.Read(ctx, h.Name, conn, connect, surveys...)
	if err == nil && o.backups {
		err = s.ReadBackups(ctx, conn, connect)
	}
	if err == nil && (o.backups || o.census) {
		err = s.ReadCensus(ctx, conn, connect)
	}
	if err != nil {
		return nil, err
	}
	s.Taken, s.Pxrun = a.Now().UTC(), buildInfo().Version
	for _, note := range s.Notes {
		a.note(note)
	}
	return s, nil
}
