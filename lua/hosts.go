package lua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/shellscan"
	"github.com/pxrun/pxrun/internal/base/wildcard"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// hostObject is a host in a script.
type hostObject struct{ Host }

// Class is that of hosts.
func (hostObject) Class() string { return "host" }

// String is its name.
func (h hostObject) String() string { return h.Name() }

// sites are the functions that find hosts and the cluster.
func sites(env Environment) []Func {
	return []Func{
		{
			Name: "hosts", Doc: "The site's hosts, in the order of their declaration. " +
				"In the script of a `runbook` block, the list has only that runbook's hosts, unless you filter by name or cluster.",
			Params: []Param{{Name: "filter", Type: typeTable, Optional: true, checkSelection: (*session).checkFilter, Doc: filterDoc, Fields: []Param{
				{Name: "name", Type: typeText + "|host", Optional: true, Doc: "a host, a name, or a pattern with * and ?"},
				{Name: "group", Type: typeText, Optional: true, Doc: "a group that the host is in"},
				{Name: "cluster", Type: typeText, Optional: true, Doc: "the cluster that the host belongs to"},
				{Name: "tag", Type: typeText, Optional: true, Doc: "a tag in the host's variable `tags`"},
				{Name: "var", Type: typeTable, Optional: true, Doc: "host variables and their required values"},
			}}},
			Returns: []Param{{Name: "hosts", Type: "host[]", Doc: "the hosts; may be empty"}},
			Example: `for _, host in ipairs(hosts({group = "databases", var = {site = "a"}})) do print(host.name) end`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				filter := args[0].(map[string]Value)
				if h, ok := HostOf(filter["name"]); ok {
					filter["name"] = h.Name()
				}
				if pattern, ok := filter["name"].(string); ok {
					if _, err := wildcard.Match(pattern, ""); err != nil {
						return nil, fmt.Errorf("name: %q is not a valid pattern", pattern)
					}
				}
				chosen := []Value{}
				for _, h := range env.Hosts {
					if fits(h, filter) && env.offers(h, filter) {
						chosen = append(chosen, hostObject{h})
					}
				}
				if env.OnLookup != nil {
					excluded := ""
					if i := slices.IndexFunc(env.Excluded, func(h Host) bool { return fits(h, filter) }); i >= 0 && len(chosen) == 0 {
						excluded = env.Excluded[i].Name()
					}
					env.OnLookup(excluded)
				}
				return []Value{chosen}, nil
			},
		},
		hostByName(env),
		siteVariable(env),
		{
			Name: "cluster", Doc: "The cluster of the current run.",
			Returns: []Param{{Name: "cluster", Type: "cluster", Doc: "the cluster"}}, Errors: "the run has no cluster",
			Example: `print(cluster().name)`,
			Call: func(context.Context, []Value) ([]Value, error) {
				if env.Cluster == nil {
					return nil, errors.New("the run has no cluster")
				}
				return []Value{clusterObject{env.Cluster}}, nil
			},
		},
		{
			Name: "secret", Doc: "A secret of the site. It is shown as " + bullets + ", and can be passed to host:run (stdin, env), host:write and the http functions.",
			Params:  []Param{{Name: "name", Type: typeText, Doc: "the secret's name in the site's files"}},
			Returns: []Param{{Name: "value", Type: typeSecret, Doc: "the secret"}}, Errors: "there is no such secret, or it cannot be read",
			Example: `hosts()[1]:run("psql -f -", {stdin = secret("db_password")})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				if env.Secret == nil {
					return nil, errors.New("secrets are not available here")
				}
				value, err := env.Secret(ctx, args[0].(string))
				return []Value{value}, err
			},
		},
	}
}

// offers reports whether hosts() may return a host that fits a filter.
func (e Environment) offers(h Host, filter map[string]Value) bool {
	named := filter["name"] == h.Name() || filter["cluster"] != nil
	return named || e.Own == nil || e.Own(h)
}

func fits(h Host, filter map[string]Value) bool {
	if pattern, ok := filter["name"].(string); ok {
		if match, _ := wildcard.Match(pattern, h.Name()); !match {
			return false
		}
	}
	if group, ok := filter["group"].(string); ok && !slices.Contains(h.Groups(), group) {
		return false
	}
	if cluster, ok := filter["cluster"].(string); ok && h.Cluster() != cluster {
		return false
	}
	if tag, ok := filter["tag"].(string); ok && !slices.Contains(h.Tags(), tag) {
		return false
	}
	wanted, _ := filter["var"].(map[string]Value)
	have := h.Vars()
	for name, value := range wanted {
		if got, ok := have[name]; !ok || !reflect.DeepEqual(got, value) {
			return false
		}
	}
	return true
}

func hostOf(args []Value) Host { return args[0].(hostObject).Host }

func hostClass() Class {
	field := func(name, kind, doc string, get func(h Host) Value) Field {
		return Field{Param{Name: name, Type: kind, Doc: doc}, func(o Object) Value { return get(o.(hostObject).Host) }}
	}
	return Class{
		Name: "host", Doc: "A host of the site. The `tostring` function and the `..` operator convert a host to its name. You can compare hosts with `==`.",
		Fields: []Field{
			field("name", typeText, "the host's name", func(h Host) Value { return h.Name() }),
			field("address", typeText, "the host's IP address or DNS name", func(h Host) Value { return h.Address() }),
			field("cluster", typeText, "the host's cluster; empty if the host is not in a cluster", func(h Host) Value { return h.Cluster() }),
			field("groups", typeTexts, "the host's groups", func(h Host) Value { return h.Groups() }),
			field("tags", typeTexts, "the host's tags", func(h Host) Value { return h.Tags() }),
			field("vars", typeTable, "the host's variables", func(h Host) Value { return h.Vars() }),
		},
		Methods: []Func{hostRun(), query(hostRun(), `host("pve1")`), hostRead(), hostWrite(), hostFacts()},
	}
}

func hostRun() Func {
	return runMethod(func(self Value) (string, runner) { return self.(hostObject).Name(), self.(hostObject).Run })
}

type runner func(ctx context.Context, c Command) (Output, error)

// runMethod is the method run of an object. target returns the object's name for errors, and what runs its commands.
func runMethod(target func(self Value) (string, runner)) Func {
	return Func{
		Name: "run", Doc: "Runs a command on the host and waits for it to finish.",
		Params: []Param{
			{Name: "command", Type: typeText + "|" + typeTexts, Doc: "a command line or script for sh, or a list with a program and its arguments, " +
				"which runs without shell expansion"},
			{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
				{Name: "stdin", Type: typeText + "|" + typeSecret, Optional: true, Doc: "the command's standard input; empty by default"},
				{Name: "env", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "environment variables, as strings or secrets"},
				{Name: "timeout", Type: typeDuration, Optional: true, Default: time.Minute, Doc: "the time limit; a slower command is killed, unless it is installing packages"},
				{Name: "changes", Type: typeBool, Optional: true, Default: true, Doc: "whether the command may change the host; must be false in a gate. " +
					"pxrun detects changes such as `systemctl stop` even if you set false"},
				{Name: "trust", Type: typeBool, Optional: true, Default: false, Doc: "accept `changes = false` even for a command that looks like a change"},
				{Name: "check", Type: typeBool, Optional: true, Default: true, Doc: "whether a non-zero exit status is an error"},
			}},
		},
		Returns: []Param{{Name: "result", Type: typeTable, Doc: "the result", Fields: []Param{
			{Name: "stdout", Type: typeText, Doc: "without the trailing newline"},
			{Name: "stderr", Type: typeText, Doc: "without the trailing newline"},
			{Name: "exit", Type: typeNumber, Doc: "the exit status"},
		}}},
		Errors:  "the host cannot be reached; the command fails, is refused or times out",
		Example: `local out = hosts()[1]:run("uptime", {changes = false}).stdout`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			o := args[2].(map[string]Value)
			c := Command{Stdin: hidden(o["stdin"]), Timeout: o["timeout"].(time.Duration), Mutates: o["changes"].(bool), Check: o["check"].(bool)}
			switch command := args[1].(type) {
			case string:
				c.Script = command
			case []string:
				c.Argv = command
			}
			if c.Script == "" && (len(c.Argv) == 0 || c.Argv[0] == "") {
				return nil, errors.New("argument 1 (command) is empty")
			}
			if !c.Mutates && !o["trust"].(bool) {
				c.KnownChange = cmp.Or(shellscan.Script(c.Script), shellscan.Command(c.Argv))
				c.Mutates = c.KnownChange != ""
			}
			c.Env = map[string]secret.String{}
			env, _ := o["env"].(map[string]Value)
			for name, value := range env {
				switch value.(type) {
				case string, secret.String:
					c.Env[name] = hidden(value)
				default:
					return nil, fmt.Errorf("argument 2 (options): env: %s must be a string or a secret, got %s", name, kindOf(value))
				}
			}
			name, run := target(args[0])
			if o["changes"].(bool) { // query has another result
				c.call = replay.CallOf(ctx)
				expectResult(ctx, false, func(out any) Value { return out.(Output).fields() })
			}
			out, err := run(ctx, c)
			if err != nil {
				return nil, err
			}
			if err := out.Err(); err != nil && c.Check {
				return nil, &exitError{fmt.Errorf("%s: %w", name, err)}
			}
			return []Value{out.fields()}, nil
		},
	}
}

// fields is the result of run.
func (o Output) fields() map[string]Value {
	return map[string]Value{"stdout": strings.TrimSuffix(o.Stdout, "\n"), "stderr": strings.TrimSuffix(o.Stderr, "\n"), "exit": o.Exit}
}

// hidden makes a secret of a text; of nil, nothing.
func hidden(v Value) secret.String {
	switch v := v.(type) {
	case string:
		return secret.New(v)
	case secret.String:
		return v
	}
	return secret.String{}
}

// lastLine is what a failed command said last.
func lastLine(out Output) string {
	for _, text := range []string{out.Stderr, out.Stdout} {
		if text = strings.TrimSpace(text); text != "" {
			return ": " + text[strings.LastIndexByte(text, '\n')+1:]
		}
	}
	return ""
}

func absolute(p string) error {
	if !path.IsAbs(p) {
		return fmt.Errorf("%q is not an absolute path", p)
	}
	return nil
}

func hostRead() Func {
	return Func{
		Name: "read", Doc: "Reads a file of up to 1 MiB from the host.",
		Params:  []Param{{Name: "path", Type: typeText, Doc: "the file's absolute path"}},
		Returns: []Param{{Name: "text", Type: typeText, Optional: true, Doc: "the file's content; nil if the file does not exist"}},
		Errors:  "the host cannot be reached; the file cannot be read or is too long",
		Example: `local text = hosts()[1]:read("/etc/hostname")`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			name := args[1].(string)
			if err := absolute(name); err != nil {
				return nil, err
			}
			text, found, err := hostOf(args).Read(ctx, name)
			if err != nil || !found {
				return []Value{nil}, err
			}
			return []Value{text}, nil
		},
	}
}

func hostWrite() Func {
	return Func{
		Name: "write", Doc: "Atomically replaces a file on the host. Not allowed in gates.",
		Params: []Param{
			{Name: "path", Type: typeText, Doc: "the file's absolute path"},
			{Name: "content", Type: typeText + "|" + typeSecret, Doc: "the new content"},
			{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
				{Name: "mode", Type: typeText, Optional: true, Doc: "the permissions in octal, such as \"0600\"; by default, " +
					"a file keeps its mode, and a new file with a secret gets 0600. Required to put a secret into a file that every user can read"},
			}},
		},
		Errors:  "the host cannot be reached; the file cannot be written; the script is not allowed to write the file",
		Example: `hosts()[1]:write("/etc/motd", "hello\n", {mode = "0644"})`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			f := File{Path: args[1].(string), Content: secret.Hidden(hidden(args[2]).Reveal())}
			if text, plain := args[2].(string); plain {
				f.Content = secret.Plain(text)
			}
			if err := absolute(f.Path); err != nil {
				return nil, err
			}
			if mode, ok := args[3].(map[string]Value)["mode"].(string); ok {
				if f.Mode, ok = safefile.ParseMode(mode); !ok {
					return nil, fmt.Errorf("mode: %q is not an octal number such as \"0644\"", mode)
				}
			}
			return nil, hostOf(args).Write(ctx, f)
		},
	}
}

func hostFacts() Func {
	return Func{
		Name: "facts", Doc: "The host's facts, the same as self.facts in a runbook.",
		Returns: []Param{{Name: "facts", Type: typeTable, Doc: "the facts"}}, Errors: "the host cannot be reached",
		Example: `local facts = hosts()[1]:facts()`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			facts, err := hostOf(args).Facts(ctx)
			return []Value{facts}, err
		},
	}
}

// HostValue makes a host a value for Call.Globals.
func HostValue(h Host) Value { return hostObject{h} }
