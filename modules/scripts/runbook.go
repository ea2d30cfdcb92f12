package scripts

import (
	"cmp"
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

// Hands make the changes of a script that is a runbook of its own.
type Hands interface {
	// Run runs a command that may change the host.
	Run(ctx context.Context, host string, c lua.Command) (lua.Output, error)
	Write(ctx context.Context, host string, f lua.File) error
	// Task performs a task of a module of the site.
	Task(ctx context.Context, module string, args map[string]lua.Value) (map[string]lua.Value, error)
	// Perform performs a task of a module without arguments.
	Perform(ctx context.Context, host, name string, m module.Module) (changed bool, err error)
	// Previews reports whether changes are only planned, each as if those before it had been made.
	Previews() bool
}

// Runbook is what a runbook may reach: what a gate may, while t only looks and h makes what changes a host. Hosts that the selection
// of the run leaves out are none of its hosts.
func Runbook(t module.Target, h Hands, http bool) lua.Environment {
	env := environment(t, access{http: http, runbook: true})
	if h != nil {
		env.Undos = runbookUndos{taskUndos{t: t}, h}
	}
	all := env.Hosts
	env.Hosts = nil
	// A resume hides no further hosts, because recorded calls are found by their position.
	resumed, ok := h.(interface{ Postpones(host string) bool })
	for _, host := range all {
		if t.Selected(host.Name()) || ok && resumed.Postpones(host.Name()) {
			env.Hosts = append(env.Hosts, handled{host, h})
		} else {
			env.Excluded = append(env.Excluded, host)
		}
	}
	if c, ok := env.Cluster.(*cluster); ok && h != nil {
		c.hosts, c.perform, c.task = env.Hosts, asTask(t, h), h.Task
		if h.Previews() {
			c.preview = &preview{}
		}
	}
	return env
}

// handled is a host whose changes go through hands.
type handled struct {
	lua.Host
	hands Hands
}

func (h handled) Run(ctx context.Context, c lua.Command) (lua.Output, error) {
	if !c.Mutates {
		return h.Host.Run(ctx, c)
	}
	return h.hands.Run(ctx, h.Name(), c)
}

func (h handled) Write(ctx context.Context, f lua.File) error { return h.hands.Write(ctx, h.Name(), f) }

// NewCommand makes a module of one command of a script: a change that no read can prove. A non-zero exit status fails it,
// unless the script judges that itself. out receives how it ended.
func NewCommand(c lua.Command, out *lua.Output) module.Module {
	return module.Define(module.Spec{Name: "run", Summary: "Run a command of a script"}, module.Funcs[struct{}, struct{}]{
		Plan: func(_ context.Context, t module.Target, _ struct{}) ([]module.Change, error) {
			host := t.Host().Name
			return []module.Change{{
				ID: host + "/run", Host: host, Summary: "run " + OneLine(c), Action: module.Run, Imperative: true,
				Shown: whole("run ", c), Impact: module.Impact{Opaque: true},
				Apply: func(ctx context.Context, t module.Target) (err error) {
					remote := lua.Remote{Info: lua.HostInfo{Name: host}, Connect: func(ctx context.Context) (transport.Conn, error) { return t.Conn(ctx, host) }}
					if *out, err = remote.Run(ctx, c); err != nil {
						return err
					}
					return c.Succeed(ctx, *out)
				},
			}}, nil
		},
	})
}

// whole is the text of a change that runs a command, if OneLine leaves something of it out.
func whole(lead string, c lua.Command) string {
	switch text := cmp.Or(strings.TrimSpace(c.Script), transport.Words(c.Argv)); {
	case text == OneLine(c):
		return ""
	case strings.Contains(text, "\n"):
		return lead + "the script:\n  " + strings.ReplaceAll(text, "\n", "\n  ")
	default:
		return lead + text
	}
}

// OneLine is a command for people: a list of words with its quoting, or the beginning of a script.
func OneLine(c lua.Command) string {
	text, most := strings.TrimSpace(c.Script), 100
	if text == "" {
		text, most = transport.Words(c.Argv), 2000
	}
	line, _, more := strings.Cut(text, "\n")
	if r := []rune(line); len(r) > most {
		line, more = string(r[:most]), true
	}
	if more {
		line += " …"
	}
	return line
}
