package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed script.md
var scriptDoc string

type scriptArgs struct {
	Source      schema.Path       `hcl:"source,optional" doc:"Local script, relative to the runbook file."`
	Content     secret.Text       `hcl:"content,optional" doc:"The script's text, instead of \"source\". It may be a secret."`
	Args        []string          `hcl:"args,optional" doc:"The script's arguments."`
	Interpreter []string          `hcl:"interpreter,optional" doc:"Program with options (default: the #! line, or /bin/sh)." min:"1"`
	Env         map[string]string `hcl:"env,optional" doc:"Additional environment variables."`
	Dir         string            `hcl:"dir,optional" doc:"Working directory (default: /)."`
	OKExit      []int             `hcl:"ok_exit,optional" doc:"The exit statuses that mean success." default:"[0]" min:"1"`
	Detach      bool              `hcl:"detach,optional" doc:"Run as a systemd unit that survives disconnection." default:"false"`
	User        string            `hcl:"user,optional" json:",omitzero" doc:"The user to run as (default: the same as for other tasks)."`
	guards
	conditions

	RunbookFile string `hcl:"-" json:"-"`
}

// Traits implements traits.Declarer.
func (scriptArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Files,
		Rank:      7,
		Effects:   forecast.Opaque,
		AlsoMakes: []traits.Ref{{Thing: traits.DiskPool, In: "script", Form: zpoolCreate}},
		Needs:     []traits.Ref{{Thing: traits.Dataset, In: "script", Form: zfsCreate}},
	}
}

// Validate checks what the tags can't say.
func (a scriptArgs) Validate() error {
	errs := []error{a.guards.validate(), a.workplace().validateUser()}
	if (a.Source == "") == !a.Content.Given() {
		errs = append(errs, errors.New("set either source or content"))
	}
	if a.Dir != "" && !path.IsAbs(a.Dir) {
		errs = append(errs, schema.At("dir", errors.New("must be an absolute path")))
	}
	return errors.Join(errs...)
}

func newScript() module.Module {
	return module.Define(module.Spec{
		Name: "script", Summary: "Run a local script", Doc: scriptDoc,
	}, module.Funcs[scriptArgs, commandResult]{
		Probes: func(t module.Target, a scriptArgs) []module.Probe { return a.probes(t, a.workplace()) },
		Plan:   planScript,
	})
}

func planScript(ctx context.Context, t module.Target, a scriptArgs) ([]module.Change, error) {
	text, err := a.text()
	if err != nil {
		return nil, err
	}
	if err := learnSecrets(ctx, t); err != nil {
		return nil, err
	}
	due, predicted, err := a.due(ctx, t, a.workplace())
	if err != nil || !due {
		return nil, err
	}
	a, public := a.withDefaults(text), a.withDefaults(a.publicPart(text))
	host := t.Host().Name
	inputs := []any{a.Args, public.Interpreter, a.Env, a.Dir, a.workplace().user}
	if a.hasPrivateSource() { // The approval covers only this text, although the plan does not show it.
		inputs = append(inputs, secret.New(string(text)))
	}
	return []module.Change{{
		ID: host + "/run", Host: host, Summary: "run " + a.name(), Action: module.Run, Imperative: !a.proving(), Predicted: predicted,
		Inputs: inputs,
		Shown:  public.shown(text), Impact: module.Impact{Opaque: true},
		Apply: func(ctx context.Context, t module.Target) error {
			return a.perform(ctx, t, a.workplace().asUser(a.command(text)), a.Content.Sensitive(), a.name(), a.Detach, a.OKExit)
		},
	}}, nil
}

func (a scriptArgs) workplace() workplace { return workplace{dir: a.Dir, env: a.Env, user: a.User} }

// withDefaults fills in the directory and the interpreter with which a script runs.
func (a scriptArgs) withDefaults(script []byte) scriptArgs {
	a.Dir = cmp.Or(a.Dir, "/")
	if len(a.Interpreter) == 0 {
		a.Interpreter = input.Interpreter(script)
	}
	return a
}

// plainFirstLine matches the start of a #! line, up to the name of the interpreter.
var plainFirstLine = lazy.Compile(`^#![ \t]*(?:\S*/env[ \t]+[a-z][a-z0-9.]*\s|\S+)`)

// publicPart is what the plan may show of a script. The options in the first line of a secret script are secret too.
func (a scriptArgs) publicPart(script []byte) []byte {
	if a.Content.Sensitive() {
		return []byte(plainFirstLine.FindString(string(script)))
	}
	return script
}

func (a scriptArgs) text() ([]byte, error) {
	if a.Source == "" {
		return []byte(a.Content.Reveal()), nil
	}
	text, err := input.Load(string(a.Source), input.Foreign)
	if err != nil {
		return nil, fmt.Errorf("script: %w", err)
	}
	return text, nil
}

func (a scriptArgs) name() string {
	switch {
	case a.Source != "":
		return "the script " + filepath.Base(string(a.Source))
	case a.Content.Sensitive():
		return "a secret script"
	default:
		return "the script: " + oneLine(a.Content.Reveal())
	}
}

// shown is the whole script and how it is run, where name does not show that.
func (a scriptArgs) shown(script []byte) string {
	how := ""
	if len(a.Args) > 0 {
		how = " with " + transport.Words(a.Args)
	}
	if !slices.Equal(a.Interpreter, []string{"/bin/sh"}) {
		how += " by " + transport.Words(a.Interpreter)
	}
	how += setting(a.User, strings.TrimSuffix(a.Dir, "/"), a.Env)
	switch body := strings.TrimSpace(string(script)); {
	case a.Content.Sensitive() && how == "":
		return ""
	case a.Content.Sensitive():
		return "run " + a.name() + how
	case a.hasPrivateSource():
		return "run " + a.name() + how + " " + privateContent
	case len(script) > foldedLimit || !isText(script):
		return "run " + a.name() + how + " (binary or too large to show)"
	case a.Source != "":
		return "run " + a.name() + how + ":" + indented(body)
	case how != "" || body != oneLine(body):
		return "run the script" + how + ":" + indented(body)
	}
	return ""
}

// runScript writes its input to a file that only its user can read, runs it and removes it: a script may hold secrets,
// which must not stand in an argument list. One that a lost connection has cut off is not run. Arguments: the script's
// size, directory, number of the interpreter's words, those words, the script's arguments. They are brought into their
// order by turning the list around itself.
//
//go:embed script_run.sh
var runScript string

func (a scriptArgs) command(text []byte) transport.Command {
	argv := append([]string{strconv.Itoa(len(text)), a.Dir, strconv.Itoa(len(a.Interpreter))}, a.Interpreter...)
	return transport.Command{Script: runScript, Argv: append(argv, a.Args...), Stdin: text, Env: a.Env}
}
