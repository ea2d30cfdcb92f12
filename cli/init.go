package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/examples"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/newsite/firstnight"
	"github.com/pxrun/pxrun/internal/app/newsite/scaffold"
	"github.com/pxrun/pxrun/internal/app/newsite/siteimport"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/spf13/cobra"
)

// initOptions are the flags of init.
type initOptions struct {
	importOptions
	example string
	blank   bool
}

func newInitCommand(a *app) *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use: "init [[USER@]HOST[:PORT]]", Short: "Write site.hcl from your cluster: pxrun init root@NODE",
		Args: checked(cobra.MaximumNArgs(1)), ValidArgsFunction: cobra.NoFileCompletions,
		Long: long(`Creates a site in the current folder, unless there is one, and shows which command to run next. It never overwrites
files.

With HOST, pxrun reads that node and its cluster without changing them. The flags of "pxrun import" also work here. To
read a simulated node, add --lab and specify the lab's site with -i. Only the host key of HOST must be known: on a
terminal, pxrun offers to take the other nodes' keys from HOST. If a node cannot be read, nothing is written.

Without HOST, pxrun writes a short template to fill in. On a Proxmox VE node, it reads that node instead, and the site
uses root's SSH key and the host keys in /etc/pve.

If some guests cannot migrate live, pxrun proposes the upgrade policy "auto", and another policy for each guest that
"auto" would refuse. On a terminal, you confirm them. The site ends with a weekly schedule, as a comment.

Examples for --example:
`+exampleList(), exitOK, exitFailed, exitInvalid, exitUnreachable, exitInterrupted),
		Example: "  pxrun init root@192.0.2.11\n  pxrun init --example three-nodes && pxrun apply --lab",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.host, o.keepAddress, o.wholeCluster = optional(args), len(args) > 0, true
			if err := o.check(a, cmd, args); err != nil {
				return err
			}
			return runInit(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.example, "example", "", "write the example with this `NAME`")
	f.BoolVar(&o.blank, "blank", false, "write a template to fill in, even on a Proxmox VE node")
	o.flags(cmd)
	return cmd
}

func (o initOptions) check(a *app, cmd *cobra.Command, args []string) error {
	fromExample := cmd.Flags().Changed("example")
	_, known := examples.Find(o.example)
	_, hostIsExample := examples.Find(o.host)
	switch {
	case fromExample && o.blank, len(args) > 0 && (fromExample || o.blank):
		return invalid("use only one of HOST, --example and --blank; init writes to the current folder\nSee: pxrun init --help")
	case fromExample && !known:
		names := lists.Map(examples.All(), func(e examples.Example) string { return e.Name })
		return invalid("there is no example %q.%s\n%s\nChoose one: pxrun init --example NAME",
			o.example, diag.DidYouMean(o.example, names), exampleList())
	case o.guests && (fromExample || o.blank), (o.ansible || len(o.clusters) > 0) && len(args) == 0:
		return invalid("--guests needs a HOST, and --ansible needs the path of an inventory\nSee: pxrun init --help")
	case o.ansible:
	case hostIsExample:
		return invalid("%[1]s is the name of an example; for a host with that name, use root@%[1]s\nRun: pxrun init --example %[1]s", o.host)
	case len(args) > 0 && !strings.Contains(o.host, "@") && (o.host == "" || looksLikePath(o.host) || exists(o.host)),
		len(a.global.inventory) > 0 && !o.network.lab:
		return invalid("init takes a node as root@NODE, not a path. The command always writes to the current folder\nChange to the folder, then run: pxrun init")
	case o.network.lab && (len(args) == 0 || len(a.global.inventory) == 0):
		return invalid("with --lab, specify a simulated node and the site that its lab belongs to: pxrun init root@NODE --lab -i SITE\n" +
			"To start without hardware: pxrun init --example three-nodes")
	}
	return nil
}

// command is the command line, without the flags of the login.
func (o initOptions) command() string {
	switch {
	case o.example != "":
		return "pxrun init --example " + o.example
	case o.blank:
		return "pxrun init --blank"
	case o.host != "":
		return "pxrun init " + shellescape.Quote(o.host)
	}
	return "pxrun init"
}

func exampleList() string {
	lines := lists.Map(examples.All(), func(e examples.Example) string { return fmt.Sprintf("  %-21s %s", e.Name, e.Summary) })
	return strings.Join(lines, "\n")
}

// newSite is what init writes, and what it says afterwards.
type newSite struct {
	files scaffold.Files
	notes []string
	lead  string // introduces next
	next  []string
}

func runInit(ctx context.Context, a *app, o initOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	refuse := func(err error) error {
		return invalid("%w; nothing was written\nUse a new folder: mkdir ~/new-site && cd ~/new-site && %s", err, o.command())
	}
	if err := scaffold.Check(".", scaffold.SiteFile); err != nil { // before anything is contacted
		return refuse(err)
	}
	site, err := o.newSite(ctx, a)
	if err != nil {
		return err
	}
	if err := scaffold.Write(".", site.files); err != nil {
		return refuse(err)
	}
	for _, note := range site.notes {
		a.note(note)
	}
	if a.global.json {
		return report.WriteObject(a.Out, struct {
			Type  string   `json:"type"`
			Files []string `json:"files"`
			Notes []string `json:"notes,omitempty"`
			Next  []string `json:"next"`
		}{"initialized", site.files.Names(), site.notes, site.next})
	}
	if a.global.quiet {
		return nil
	}
	_, err = fmt.Fprintf(a.Out, "Wrote %s.\n%s\n  %s\n", list(site.files.Names()), site.lead, strings.Join(site.next, "\n  "))
	return err
}

// announceStep shows a person at a terminal why init is waiting. Slow nodes can need half a minute.
func (a *app) announceStep(text string) {
	if a.ErrTerminal && !a.global.quiet && !a.global.json {
		_, _ = fmt.Fprintln(a.Err, text)
	}
}

func (o initOptions) newSite(ctx context.Context, a *app) (site newSite, err error) {
	if e, ok := examples.Find(o.example); ok {
		site = newSite{lead: "Try it on simulated hosts:", next: e.Commands}
		site.files, err = scaffold.Read(e.Files)
		return site, err
	}
	if o.host == "" && !o.blank && a.Root != "" {
		if err := o.useLocalNode(a.Root); err != nil {
			return site, invalid("%w\nTo write a template instead: pxrun init --blank", err)
		}
	}
	if o.host == "" && o.guests {
		return site, invalid("--guests needs a node to read the guests from: pxrun init root@NODE --guests")
	} else if o.host == "" {
		return newSite{
			files: scaffold.Files{scaffold.SiteFile: scaffold.Blank + firstnight.Settings{}.HCL() + firstnight.Schedule},
			lead:  "Enter your nodes' names and addresses in the file, then run pxrun status. To try the site on simulated nodes first:",
			next:  []string{"pxrun plan --lab"},
		}, nil
	}
	var settings firstnight.Settings
	var chosen []string
	o.whileConnected = func(net *network, text []byte) (err error) {
		a.announceStep("Checking whether the cluster is ready for an upgrade...")
		settings, chosen, err = a.chooseSettings(ctx, o.network, net, text)
		return err
	}
	if !o.ansible {
		a.announceStep("Reading the cluster's configuration...")
	}
	found, err := o.read(ctx, a)
	if err != nil {
		return site, err
	}
	written := controller.Request{Lab: o.network.lab} // the site is in this folder
	a.scope.recordSite(a.controller(o.network).CommandFlags(written), "", 1)
	site = newSite{
		notes: slices.Concat(found.Notes, chosen),
		lead: "The site has " + report.Count(found.Nodes, "node") +
			". For weekly upgrades, follow the steps at the end of site.hcl.\nSee health and pending updates:",
		next: []string{a.look().Advice("pxrun status")},
	}
	if o.ansible {
		site.lead, site.next = "The site has "+report.Count(found.Hosts, "host")+". Check it:", []string{"pxrun inventory"}
	}
	site.files, err = o.files(a, found, scaffold.SiteFile, true)
	if err == nil && !o.ansible {
		site.files[scaffold.SiteFile] += settings.HCL() + found.otherHosts + firstnight.Schedule
	}
	return site, err
}

// useLocalNode makes this machine the host, if it is a node.
func (o *initOptions) useLocalNode(root string) error {
	node, err := siteimport.FindLocal(root)
	if node == nil {
		return err
	}
	if o.identity == "" {
		if _, err := os.Stat(node.IdentityFile); err != nil {
			return fmt.Errorf("on a node, init logs in with root's key: %w\nRun pxrun init as root, or specify another key with --identity", err)
		}
		o.identity = node.IdentityFile
	}
	o.host = "root@" + node.Name
	if o.hostKeys == "strict" { // accept_new would write to the cluster's files
		o.knownHosts = node.KnownHosts
	}
	return nil
}
