package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Uncounted is what a census does not cover.
const Uncounted = "the nodes' packages and other files, Ceph's options and users, logs and statistics"

// ReadCensus adds the census, or a note why there is none: half of one would understate the losses. conn leads to From.
func (s *Snapshot) ReadCensus(ctx context.Context, conn transport.Conn, connect Connect) error {
	c := Census{}
	err := errors.Join(c.readShared(ctx, conn), c.readGuests(ctx, s.From, conn))
	for _, n := range s.Nodes {
		own, failed := conn, error(nil)
		if n.Name != s.From {
			own, failed = connect(ctx, n.Name, n.Address)
		}
		if failed == nil {
			failed = c.readNode(ctx, n.Name, own, s.Files["storage.cfg"])
		}
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", n.Name, failed))
		}
	}
	if err != nil {
		s.Notes = append(s.Notes, fmt.Sprintf("not all settings of the cluster could be read: %v", err))
		return context.Cause(ctx)
	}
	c.thing("corosync").addOptions(strings.Join(tuning.FindAllString(s.Files["corosync.conf"], -1), "\n"))
	if s.Ceph != nil {
		c.addCeph(s.Ceph)
	}
	s.Census = c
	return nil
}

// tuning are the lines of corosync.conf that pvecm does not write by itself.
var tuning = lazy.Compile(`(?m)^\s*(token|token_retransmits\w+|consensus|join|netmtu|knet_\w+|two_node|wait_for_all|` +
	`last_man_standing|auto_tie_breaker|model|host|cluster_name):.*`)

// texts runs reads, of which each must succeed or find no file.
func texts(ctx context.Context, conn transport.Conn, reads []frame.Read) (map[string]string, error) {
	answers, err := frame.Ask(ctx, conn, frame.Command(3*time.Minute, reads...))
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, r := range reads {
		if why := answers.Missing(r.Name); why != "" {
			return nil, errors.New(why)
		}
		all[r.Name] = string(answers.Text(r.Name))
	}
	return all, nil
}

// readShared reads /etc/pve. Of the files with secrets, only names leave the node.
func (c Census) readShared(ctx context.Context, conn transport.Conn) error {
	read := func(name, command string) frame.Read {
		return frame.Read{Name: name, Seconds: frame.GuestSeconds, Command: command, Pmxcfs: true}
	}
	reads := []frame.Read{
		read("passwords", frame.Grep(`-h -o "^[^:]*"`, "/etc/pve/priv/shadow.cfg")),
		read("factors", frame.Grep(`-h -oE "\"[^\"]+@[^\"]+\": ?[{]"`, "/etc/pve/priv/tfa.cfg")),
		read("cron", frame.Grep(`-lE "^[^#].* vzdump "`, "/etc/pve/vzdump.cron")),
		read("files", `sh -c 'grep -lE "^[^#]" /etc/pve/* /etc/pve/*/* /etc/pve/priv/*/* `+
			`/etc/pve/nodes/*/pveproxy-ssl.pem 2>/dev/null; :'`),
	}
	names := append(slices.Sorted(maps.Keys(sectionFiles)), "user.cfg", "datacenter.cfg", "firewall/cluster.fw")
	for _, name := range names {
		reads = append(reads, frame.File(name, "/etc/pve/"+name))
	}
	text, err := texts(ctx, conn, reads)
	if err != nil {
		return err
	}
	c.addSections("domains.cfg", builtInRealms)
	for name := range sectionFiles {
		c.addSections(name, text[name])
	}
	for _, s := range storage.ParseStorages([]byte(text["storage.cfg"])) { // each type has its default
		c.thing("storage "+s.ID).set("content", strings.Join(storage.Content(s), ","))
	}
	c.addUsers(text["user.cfg"])
	c.addLogins("its password", text["passwords"], "@pve")
	c.addLogins("its second factors", text["factors"], "")
	c.thing("datacenter").addOptions(text["datacenter.cfg"])
	c.addFirewall("the cluster", firewall.Cluster, text["firewall/cluster.fw"])
	c.addOtherFiles(text["files"])
	if text["cron"] != "" {
		c.thing("file /etc/pve/vzdump.cron, with backup jobs")
	}
	return nil
}

func (c Census) readGuests(ctx context.Context, node string, conn transport.Conn) error {
	site, configs, err := guest.ReadWhole(ctx, node, conn)
	if err != nil {
		return err
	}
	if why := site.Missing("configs"); why != "" {
		return errors.New(why)
	}
	for _, g := range site.Guests {
		c.addGuest(string(g.Kind), g.ID, configs[g.ID])
	}
	return nil
}

// listVolumes prints the files below $1 that are in no backup of a guest.
const listVolumes = `cd "$1" 2>/dev/null || exit 0
for f in template/iso/* template/cache/* import/* snippets/* dump/*; do [ ! -e "$f" ] || echo "$f"; done`

var ownMount = lazy.Compile(`(?m)^[^#\s]\S*[ \t]+(/\S+)`)

func (c Census) readNode(ctx context.Context, node string, conn transport.Conn, storages string) error {
	read := func(name string, argv ...string) frame.Read {
		return frame.Read{Name: name, Seconds: fileSeconds, Command: shellescape.QuoteCommand(argv)}
	}
	reads := []frame.Read{
		frame.File("options", "/etc/pve/local/config"), frame.File("firewall", "/etc/pve/local/host.fw"),
		read("network", "cat", interfaces.Path), read("mounts", "cat", "/etc/fstab"),
		read("vzdump", "cat", "/etc/vzdump.conf"),
	}
	var local []string
	for _, s := range storage.ParseStorages([]byte(storages)) {
		if s.Type == "dir" && !s.Is("shared") && !s.Is("disable") {
			local = append(local, s.ID)
			reads = append(reads, read(fmt.Sprint("storage", len(local)), "sh", "-c", listVolumes, "sh", s.Value("path")))
		}
	}
	text, err := texts(ctx, conn, reads)
	if err != nil {
		return err
	}
	c.thing("node " + node).addOptions(text["options"])
	c.addFirewall(node, firewall.Node, text["firewall"])
	defaults := c.thing("/etc/vzdump.conf on " + node)
	defaults.addOptions(text["vzdump"])
	delete(defaults, "description")
	for _, m := range ownMount.FindAllStringSubmatch(text["mounts"], -1) {
		if !slices.Contains([]string{"/boot", "/boot/efi", "/proc"}, m[1]) {
			c.thing("mount " + m[1] + " on " + node)
		}
	}
	// The names of snippets are free text, and those of backups too many.
	whole := map[string]string{"snippets": "snippets", "dump": "backups"}
	for i, id := range local {
		volumes := c.thing("storage " + id + " on " + node)
		for file := range strings.Lines(text[fmt.Sprint("storage", i+1)]) {
			volumes[cmp.Or(whole[path.Dir(file)], path.Base(strings.TrimSpace(file)))] = present
		}
	}
	return c.addInterfaces(node, text["network"])
}
