package guest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// call is one call of a subcommand.
type call struct {
	*actor
	k    *kind
	id   int
	args []string // after the id
	o    pvetool.Options
	p    *machine.Proc
	upid string // of the task that was started
	// synopsis follows a refusal of parameters on the command line. A call of the API has none, and keeps its refusal.
	synopsis string
	refusal  error
}

// command is a subcommand of qm or pct.
type command struct {
	positional []string // names of the words that must be given
	options    map[string]pvetool.Option
	// words are taken as they are behind the positional ones: a program for the guest.
	words bool
	do    func(ctx context.Context, c *call) int
}

// withConfig makes a subcommand that fails unless the guest's config can be read.
func withConfig(do func(context.Context, *call, *Config) int) func(context.Context, *call) int {
	return func(ctx context.Context, c *call) int {
		conf, err := c.load(c.k, c.id)
		if err != nil {
			return c.fail(err)
		}
		return do(ctx, c, conf)
	}
}

func (k *kind) tool() string {
	if k == vm {
		return "qm"
	}
	return "pct"
}

var (
	flag = pvetool.Option{Kind: pvetool.Bool}
	text = pvetool.Option{}
	num  = pvetool.Option{Kind: pvetool.Int}
)

const createParameters = "ha-managed:b pool start:b storage bwlimit:i0 "

// commandTables are built once, for all nodes.
var commandTables = sync.OnceValue(func() map[*kind]map[string]command {
	return map[*kind]map[string]command{vm: vm.commands(), ct: ct.commands()}
})

// commands is the table of subcommands.
func (k *kind) commands() map[string]command {
	table := map[string]command{
		"list":    {options: map[string]pvetool.Option{"full": flag}, do: list},
		"status":  {positional: []string{"vmid"}, options: map[string]pvetool.Option{"verbose": flag}, do: withConfig(status)},
		"config":  {positional: []string{"vmid"}, options: map[string]pvetool.Option{"current": flag, "snapshot": text}, do: withConfig(showConfig)},
		"pending": {positional: []string{"vmid"}, do: withConfig(pending)},
		"start": {positional: []string{"vmid"}, options: map[string]pvetool.Option{
			"skiplock": flag, "timeout": num, "migratedfrom": text, "stateuri": text, "machine": text, "forcecpu": text, "targetstorage": text,
			"migration_network": text, "migration_type": text, "debug": flag,
		}, do: start},
		"stop":     {positional: []string{"vmid"}, options: map[string]pvetool.Option{"skiplock": flag, "timeout": num, "migratedfrom": text, "keepActive": flag, "overrule-shutdown": flag}, do: stop},
		"shutdown": {positional: []string{"vmid"}, options: map[string]pvetool.Option{"skiplock": flag, "timeout": num, "forceStop": flag, "keepActive": flag}, do: shutdown},
		"unlock":   {positional: []string{"vmid"}, do: unlock},
		"reboot":   {positional: []string{"vmid"}, options: declare("timeout:i0"), do: reboot},
		"destroy":  {positional: []string{"vmid"}, options: declare("purge:b skiplock:b force:b destroy-unreferenced-disks:b"), do: destroy},
	}
	if k == vm {
		table["set"] = command{positional: []string{"vmid"}, options: k.schemaWith("delete revert digest force:b skiplock:b background_delay:i1-30 import-working-storage"), do: set}
		table["create"] = command{positional: []string{"vmid"}, options: k.schemaWith(createParameters + "archive import-working-storage"), do: create}
		table["resume"] = command{positional: []string{"vmid"}, do: resume}
		table["unlink"] = command{positional: []string{"vmid"}, options: declare("idlist! force:b"), do: unlink}
		table["cloudinit update"] = command{positional: []string{"vmid"}, do: updateCloudInit}
		table["migrate"] = command{positional: []string{"vmid", "target"}, options: vmMigrateOptions, do: migrate}
		table["guest exec"] = command{positional: []string{"vmid"}, words: true, options: map[string]pvetool.Option{"timeout": num, "synchronous": flag, "pass-stdin": flag}, do: withConfig(agentExecute)}
		table["move-disk"] = command{positional: []string{"vmid", "disk"}, options: map[string]pvetool.Option{"storage": text, "format": text, "delete": flag, "bwlimit": num, "digest": text}, do: withConfig(moveDisk)}
	} else {
		table["set"] = command{positional: []string{"vmid"}, options: k.schemaWith("delete revert digest"), do: set}
		table["create"] = command{positional: []string{"vmid", "ostemplate"}, options: k.schemaWith(createParameters + "restore:b password ssh-public-keys ignore-unpack-errors:b"), do: create}
		table["exec"] = command{positional: []string{"vmid"}, words: true, options: map[string]pvetool.Option{"keep-env": flag}, do: execute}
		table["migrate"] = command{positional: []string{"vmid", "target"}, options: ctMigrateOptions, do: migrate}
		table["move-volume"] = command{positional: []string{"vmid", "volume"}, options: map[string]pvetool.Option{"storage": text, "delete": flag, "bwlimit": num, "digest": text}, do: withConfig(moveDisk)}
	}
	maps.Copy(table, k.everydayCommands())
	return table
}

// program is qm or pct.
func (h *Host) program(k *kind) machine.Program {
	table := commandTables()[k]
	return perl.Tool(func(ctx context.Context, p *machine.Proc) int {
		if _, err := p.View().Lstat("/etc/pve/local"); err != nil {
			if ctx.Err() != nil {
				return pvetool.ExitKilled
			}
			return perl.WithoutPmxcfs(p)
		}
		args := p.Args()
		if len(args) == 0 {
			return pvetool.Die(p, pvetool.ExitDie, "ERROR: no command specified\nUSAGE: %s <COMMAND> [ARGS] [OPTIONS]", k.tool())
		}
		name, rest := args[0], args[1:]
		if (name == "disk" || name == "volume") && len(rest) > 0 && rest[0] == "move" {
			name, rest = "move-"+map[*kind]string{vm: "disk", ct: "volume"}[k], rest[1:]
		}
		if (name == "guest" || name == "disk" || name == "cloudinit") && len(rest) > 0 {
			name, rest = name+" "+rest[0], rest[1:]
		}
		cmd, ok := table[strings.ReplaceAll(name, "_", "-")]
		if !ok {
			return pvetool.Die(p, pvetool.ExitDie, "ERROR: unknown command '%s %s'", k.tool(), strings.Join(args, " "))
		}
		return h.run(ctx, p, k, name, cmd, rest)
	})
}

// run parses the words of a subcommand and does it.
func (h *Host) run(ctx context.Context, p *machine.Proc, k *kind, name string, cmd command, rest []string) int {
	synopsis := k.tool() + " " + name
	for _, word := range cmd.positional {
		synopsis += " <" + word + ">"
	}
	synopsis += " [OPTIONS]"
	var words []string
	if at := slices.Index(rest, "--"); cmd.words && at >= 0 {
		rest, words = rest[:at], rest[at+1:]
	}
	o, perr := pvetool.Parse(k.withKeyFile(p, rest), cmd.options)
	if perr != nil {
		return pvetool.Usage(p, perr, synopsis)
	}
	// storage is an option of move-disk that is also taken as the third word.
	want := len(cmd.positional)
	if _, isMove := cmd.options["bwlimit"]; isMove && len(o.Positional) == want+1 &&
		slices.Contains([]string{"disk", "volume"}, cmd.positional[want-1]) {
		o.Values["storage"], o.Positional = o.Positional[want], o.Positional[:want]
	}
	switch {
	case len(o.Positional) < want:
		return pvetool.Usage(p, &pvetool.ParamError{Head: "not enough arguments"}, synopsis)
	case len(o.Positional) > want && !cmd.words:
		return pvetool.Usage(p, &pvetool.ParamError{Head: "too many arguments"}, synopsis)
	}
	c := &call{actor: h.byProgram(p), k: k, o: o, p: p, synopsis: synopsis}
	if want > 0 {
		id, err := parseID(o.Positional[0])
		if err != nil {
			return pvetool.Usage(p, perl.Refused("vmid: "+err.Error()), synopsis)
		}
		c.id, c.args = id, append(o.Positional[1:], words...)
	}
	return cmd.do(ctx, c)
}

// withKeyFile replaces the name of a file of public keys with its content, as qm and pct do.
func (k *kind) withKeyFile(p *machine.Proc, args []string) []string {
	option := "-ssh-public-keys"
	if k == vm {
		option = "-sshkeys"
	}
	at := slices.IndexFunc(args, func(arg string) bool { return arg == option || arg == "-"+option }) + 1
	if at == 0 || at == len(args) {
		return args
	}
	keys, err := p.View().ReadFile(args[at])
	if err != nil {
		return args
	}
	args = slices.Clone(args)
	args[at] = string(keys)
	if k == vm {
		args[at] = strings.ReplaceAll(url.QueryEscape(args[at]), "+", "%20")
	}
	return args
}

func parseID(word string) (int, error) {
	id, err := strconv.Atoi(word)
	if err != nil {
		return 0, fmt.Errorf("type check ('integer') failed - got '%s'", word)
	}
	if id < 100 || id > 999999999 {
		return 0, errors.New("invalid format - value does not look like a valid VM ID")
	}
	return id, nil
}

// fail prints what a command died of in itself, with the status that perl happens to hold.
func (c *call) fail(err error) int {
	if errors.Is(err, context.Canceled) || errors.Is(err, pvetool.ErrKilled) {
		return pvetool.ExitKilled
	}
	if c.refusal = err; c.synopsis == "" {
		return pvetool.ExitDie
	}
	if wrong, ok := errors.AsType[*pvetool.ParamError](err); ok {
		return pvetool.Usage(c.p, wrong, c.synopsis)
	}
	code := pvetool.ExitDie
	var absent *missing
	var status *statusError
	switch {
	case errors.As(err, &absent):
		code = pvetool.ExitNoEntry
	case errors.As(err, &status):
		code = status.code
	case errors.Is(err, fs.ErrPermission):
		code = pvetool.ExitAccess
	}
	return pvetool.Die(c.p, code, "%s", err)
}

// statusError is an error with the exit status that was recorded for it.
type statusError struct {
	text string
	code int
}

func (e *statusError) Error() string { return e.text }

// noGuest is what commands that look the guest up first say.
func (c *call) noGuest() error {
	return fmt.Errorf("unable to find configuration file for %s %d on node '%s'", c.k.noun, c.id, c.name)
}

// task runs a worker in the foreground and returns the command's exit status.
func (c *call) task(ctx context.Context, name string, work func(ctx context.Context, say func(string)) error) int {
	upid, code := c.node.Tasks().Run(ctx, c.p, &pvetool.Task{Kind: name, ID: strconv.Itoa(c.id), Hook: true}, worker(work))
	c.upid = upid
	return code
}

// requestHA asks the HA manager to do something: the command ends when it is queued (reference §6.5).
func (c *call) requestHA(ctx context.Context, task, what string, argv ...string) int {
	return c.task(ctx, task, func(ctx context.Context, say func(string)) error {
		say(what)
		if code := pvetool.Run(ctx, c.p, c.p.Stdout, c.p.Stderr, append([]string{"ha-manager"}, argv...)...); code != 0 {
			return fmt.Errorf("command 'ha-manager %s' failed: exit code %d", strings.Join(argv, " "), code)
		}
		return nil
	})
}

func (c *call) sid() string { return fmt.Sprintf("%s:%d", c.k.sid, c.id) }
