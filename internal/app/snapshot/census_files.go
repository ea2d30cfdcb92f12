package snapshot

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
)

// sectionFiles say what the sections of a file are called, and which lines say no more than their absence. A key
// without a value stands for any.
var sectionFiles = map[string]struct{ noun, silent string }{
	"storage.cfg":                   {"storage", "disable=0 shared=0 krbd=0"},
	"jobs.cfg":                      {"job", "enabled=1 all=0"},
	"replication.cfg":               {"replication", "source schedule=*/15 disable=0"},
	"ha/resources.cfg":              {"HA resource", "state=started max_restart=1 max_relocate=1 failback=1"},
	"ha/groups.cfg":                 {"HA group", "restricted=0 nofailback=0"},
	"ha/rules.cfg":                  {"HA rule", "strict=0 disable=0"},
	"domains.cfg":                   {"realm", "default=0"},
	"status.cfg":                    {"metric server", "disable=0"},
	"notifications.cfg":             {"notification", "disable=false"},
	"mapping/pci.cfg":               {"PCI mapping", "mdev=0 live-migration-capable=0"},
	"mapping/usb.cfg":               {"USB mapping", ""},
	"mapping/directory.cfg":         {"directory mapping", ""},
	"sdn/zones.cfg":                 {"SDN zone", ""},
	"sdn/vnets.cfg":                 {"SDN VNet", ""},
	"sdn/subnets.cfg":               {"SDN subnet", ""},
	"sdn/controllers.cfg":           {"SDN controller", ""},
	"virtual-guest/cpu-models.conf": {"CPU model", ""},
}

// builtInRealms are in domains.cfg once anybody has written that.
const builtInRealms = "pam: pam\n\tcomment Linux PAM standard authentication\n\n" +
	"pve: pve\n\tcomment Proxmox VE authentication server\n"

// addSections also takes sections without a type, and repeated keys.
func (c Census) addSections(file, text string) {
	kind := sectionFiles[file]
	silent := strings.Fields(kind.silent)
	thing, values := Fields{}, map[string]string{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0][0] == '#':
		case strings.HasPrefix(line, words[0]):
			thing, values = c.thing(kind.noun+" "+words[len(words)-1]), map[string]string{}
		default:
			key, value := words[0], cmp.Or(strings.Join(words[1:], " "), "1")
			if !slices.Contains(silent, key) && !slices.Contains(silent, key+"="+value) {
				values[key] += "\n" + config.DecodeText(value)
				thing.set(key, values[key])
			}
		}
	}
}

// userColumns are those of user.cfg after the type and the name.
var userColumns = map[string][]string{
	"user":  {"enable", "expire", "firstname", "lastname", "email", "comment", "keys"},
	"token": {"expire", "privsep", "comment"},
	"group": {"users", "comment"},
	"pool":  {"comment", "members", "storages", "networks"},
	"role":  {"privs"},
}

func (c Census) addUsers(text string) {
	for line := range strings.Lines("user:root@pam:1:0\n" + text) {
		row := strings.Split(strings.TrimSpace(line)+"::::::::", ":")
		for i, column := range userColumns[row[0]] {
			c.thing(row[0]+" "+row[1]).set(column, config.DecodeText(row[2+i]))
		}
		switch row[0] {
		case "token":
			c.thing("token " + row[1])["its secret"] = unique
		case "acl":
			for _, who := range config.SplitList(row[3]) {
				for _, role := range config.SplitList(row[4]) {
					c.thing(fmt.Sprintf("permission %s of %s on %s", role, who, row[2])).set("propagate", row[1])
				}
			}
		}
	}
}

// addLogins gives a field to each existing user whom a list names.
func (c Census) addLogins(field, names, realm string) {
	for name := range strings.Lines(names) {
		if user := c["user "+strings.Trim(name, "\":{ \n")+realm]; user != nil {
			user[field] = present
		}
	}
}

var option = lazy.Compile(`^([\w-]+)\s*:(.*)`)

// addOptions takes lines of "key: value". Comments are the description.
func (f Fields) addOptions(text string) {
	var description strings.Builder
	for line := range strings.Lines(text) {
		if comment, is := strings.CutPrefix(line, "#"); is {
			description.WriteString(config.DecodeText(comment))
		} else if m := option.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			f.set(m[1], strings.ReplaceAll(m[2], "type=", "")) // it may be left out in migration and replication
		}
	}
	f.set("description", description.String())
}

func (c Census) addFirewall(of string, scope firewall.Scope, text string) {
	normal := firewall.Parse(scope, text).Normal().String()
	for _, section := range strings.Split("\n"+normal, "\n[")[1:] {
		title, lines, _ := strings.Cut(section, "]")
		c.thing("firewall of " + of)[strings.ToLower(title)] = checksum(strings.TrimSpace(lines))
	}
}

// accountedFor are the files of /etc/pve that are counted otherwise, are in backups, or that Proxmox VE keeps for
// itself.
const accountedFor = `corosync.conf* datacenter.cfg user.cfg vzdump.cron ceph.conf ceph/* ha/manager_status
	ha/crm_commands firewall/*.fw authkey.* pve-root-ca.pem pve-www.key local/* lxc/* qemu-server/* openvz/*
	priv/auth* priv/known_hosts priv/pve-root-ca.* priv/shadow.cfg priv/token.cfg priv/tfa.cfg priv/ceph.*
	priv/lock/* priv/pxrun* priv/pxrun*/* pxrun* pxrun*/*`

func (c Census) addOtherFiles(list string) {
	for file := range strings.Lines(list) {
		name, found := strings.CutPrefix(strings.TrimSpace(file), "/etc/pve/")
		accounted := slices.ContainsFunc(strings.Fields(accountedFor), func(pattern string) bool {
			matches, _ := path.Match(pattern, name) // the patterns are valid
			return matches
		})
		if found && !accounted && sectionFiles[name].noun == "" {
			c.thing("file /etc/pve/" + name)
		}
	}
}

// usualOptions are written by some programs and not by others.
var usualOptions = []string{"bridge-stp", "bridge-fd", "bond-miimon", "netmask"}

func (c Census) addInterfaces(node, text string) error {
	file, err := interfaces.Parse(text)
	if err != nil {
		return err
	}
	for _, i := range interfaces.Read(file) {
		f := Fields{}
		for key, value := range i.Options {
			if !slices.Contains(usualOptions, key) {
				f.set(key, value)
			}
		}
		for key, commands := range i.Hooks {
			f.set(key, strings.Join(commands, "\n"))
		}
		if len(i.Addresses) > 0 {
			f.set("address", fmt.Sprint(i.Addresses))
		}
		if i.Dynamic4 || i.Dynamic6 {
			f["method"] = present
		}
		f.set("comments", strings.Join(i.Comments, "\n"))
		if len(f) > 0 {
			c["interface "+i.Name+" on "+node] = f
		}
	}
	return nil
}

func (c Census) addCeph(ceph *Ceph) {
	for _, p := range ceph.Pools {
		if !strings.HasPrefix(p.Name, ".") {
			f := c.thing("Ceph pool " + p.Name)
			f.set("size", fmt.Sprint(p.Size))
			f.set("min_size", fmt.Sprint(p.MinSize))
			f.set("crush_rule", p.Rule)
			f.set("pg_autoscale_mode", p.Autoscale)
		}
	}
	for _, r := range ceph.Rules {
		c.thing("CRUSH rule "+r.Name).set("steps", fmt.Sprintln(r.Root, r.Domain, r.Class, r.Per))
	}
	for _, b := range ceph.Buckets {
		c.thing("CRUSH bucket "+b.Name).set("parent", b.Parent)
	}
	for _, fs := range ceph.Filesystems {
		c.thing("CephFS " + fs.Name)["its files"] = unique
	}
	for kind, daemons := range map[string][]Daemon{"monitor": ceph.Mons, "manager": ceph.Mgrs, "MDS": ceph.MDS} {
		for _, d := range daemons {
			c.thing("Ceph on " + d.Node)[kind] = present
		}
	}
	osds := map[string]int{}
	for _, o := range ceph.OSDs {
		osds[o.Node]++
		c.thing("Ceph on "+o.Node).set("number of OSDs", fmt.Sprint(osds[o.Node]))
	}
}
