package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// everydayCommands are the subcommands for snapshots, templates, clones and the agent.
func (k *kind) everydayCommands() map[string]command {
	named := []string{"vmid", "snapname"}
	table := map[string]command{
		"snapshot":     {positional: named, options: options{"description": text}, do: takeSnapshot},
		"delsnapshot":  {positional: named, options: options{"force": flag}, do: deleteSnapshot},
		"rollback":     {positional: named, options: options{"start": flag}, do: rollback},
		"listsnapshot": {positional: []string{"vmid"}, options: options{}, do: withConfig(listSnapshots)},
		"template":     {positional: []string{"vmid"}, options: options{}, do: makeTemplate},
		"resize":       {positional: []string{"vmid", "disk", "size"}, options: declare("digest skiplock:b"), do: resize},
		"clone": {positional: []string{"vmid", "newid"}, do: clone, options: options{
			k.nameKey: k.schema()[k.nameKey], "description": text, "full": flag, "storage": text, "target": text, "snapname": text, "pool": text, "bwlimit": num,
		}},
	}
	if k == vm {
		table["snapshot"].options["vmstate"], table["clone"].options["format"] = flag, text
		table["agent"] = command{positional: []string{"vmid", "command"}, options: options{}, do: withConfig(agentCommand)}
		table["monitor"] = command{positional: []string{"vmid"}, options: options{}, do: monitor}
		table["guest cmd"], table["disk resize"] = table["agent"], table["resize"]
	}
	return table
}

// taskWithoutStatus changes the config in a task whose command exits with 0 even if it fails (qemu-server 9.2.6, CLI/qm.pm).
func (c *call) taskWithoutStatus(ctx context.Context, name string, edit func(*Config) error) (code int) {
	c.upid, code = c.node.Tasks().Run(ctx, c.p, &pvetool.Task{Kind: name, ID: strconv.Itoa(c.id)}, func(ctx context.Context, _ io.Writer) error {
		return c.changeUnlocked(ctx, edit)
	})
	return code
}

var newSize = regexp.MustCompile(`^\+?\d+(\.\d+)?[KMGT]?$`)

func resize(ctx context.Context, c *call) int {
	key, wanted := c.args[0], c.args[1]
	if !newSize.MatchString(wanted) {
		return c.fail(pvetool.Invalid("size", "value does not match the regex pattern"))
	}
	return c.taskWithoutStatus(ctx, "resize", func(conf *Config) error {
		if digest := c.o.Values["digest"]; digest != "" && digest != conf.digest() {
			return errors.New("checksum mismatch (file change by other user?)")
		}
		drives := c.k.drivesOf(conf.Values)
		i := slices.IndexFunc(drives, func(d drive) bool { return d.key == key && !d.unused })
		if i < 0 {
			return fmt.Errorf("disk '%s' does not exist", key)
		}
		d, size := drives[i], pvecfg.Size(wanted)
		if wanted[0] == '+' {
			size += d.size()
		}
		switch {
		case d.cdrom:
			return errors.New("you can't resize a cdrom")
		case size < d.size() && c.k == ct:
			return errors.New("unable to shrink disk size")
		case size < d.size():
			return errors.New("shrinking disks is not supported")
		}
		d.opts["size"] = formatSize(size)
		conf.Values[key] = d.with(d.file)
		return c.w.images.SetImage(ctx, c.node, d.file, c.id, size)
	})
}

// agentCommand is qm agent and qm guest cmd.
func agentCommand(_ context.Context, c *call, conf *Config) int {
	if err := c.agentAnswers(c.id, conf); err != nil {
		return c.fail(err)
	}
	switch c.args[0] {
	case "ping":
	case "shutdown":
		if i := c.instanceOf(c.id); i != nil {
			c.pressButton(i)
		}
	case "get-host-name":
		name := vm.nameOf(conf, c.id)
		if m := c.w.inside(c.id); m != nil {
			name = m.Name()
		}
		c.p.Printf("{\n   \"host-name\" : %q\n}\n", name)
	case "network-get-interfaces":
		printed, _ := json.MarshalIndent(c.interfaces(vm, c.id, conf), "", "   ") // texts and numbers have a form in JSON
		c.p.Printf("%s\n", printed)
	default:
		return c.fail(fmt.Errorf("the agent's command %s is not simulated", c.args[0]))
	}
	return 0
}
