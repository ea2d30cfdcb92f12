package system

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed command.md
var commandDoc string

// Limits of commands whose task has no timeout.
const (
	attachedLimit = 10 * time.Minute
	detachedLimit = 6 * time.Hour
)

type commandArgs struct {
	Run      string            `hcl:"run,optional" doc:"Command for sh. Set either \"run\" or \"argv\"." example:"systemctl reset-failed"`
	Argv     []string          `hcl:"argv,optional" doc:"Program and arguments, run without a shell."`
	Stdin    secret.Text       `hcl:"stdin,optional" doc:"Standard input, which may be secret."`
	Env      map[string]string `hcl:"env,optional" doc:"Additional environment variables."`
	Dir      string            `hcl:"dir,optional" doc:"The working directory."`
	OKExit   []int             `hcl:"ok_exit,optional" doc:"The exit statuses that mean success." default:"[0]" min:"1"`
	ReadOnly bool              `hcl:"read_only,optional" doc:"The command changes nothing, and also runs during planning." default:"false"`
	Volatile *bool             `hcl:"volatile,optional" doc:"Keep the plan valid although a read_only command prints a different value each time (default: true for commands like date)."`
	Detach   bool              `hcl:"detach,optional" doc:"Run as a systemd unit that survives disconnection." default:"false"`
	User     string            `hcl:"user,optional" json:",omitzero" doc:"The user to run as (default: the same as for other tasks)."`
	guards
	conditions
}

// Traits implements traits.Declarer.
func (commandArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Files,
		Rank:      6,
		Effects:   forecast.Opaque,
		AlsoMakes: []traits.Ref{{Thing: traits.DiskPool, In: "script", Form: zpoolCreate}},
		Needs:     []traits.Ref{{Thing: traits.Dataset, In: "script", Form: zfsCreate}},
	}
}

// What the text of a command or script says of ZFS.
const (
	zpoolCreate = `\bzpool create +(?:-[oOmR] +\S+ +|-\w+ +)*([\w.-]+)`
	zfsCreate   = `(?m)\bzfs create [^;&|\n]*?\s?([A-Za-z][\w.:-]*/[\w./:-]+) *(?:$|[;&|])`
)

type commandResult struct {
	Stdout string `hcl:"stdout" doc:"Standard output, without the last newline."`
	Exit   int    `hcl:"exit" doc:"The exit status of the command."`
	Stderr string `hcl:"stderr" doc:"Error output, without the last newline."`
}

func resultOf(r transport.Result) commandResult {
	return commandResult{Stdout: r.Out(), Stderr: strings.TrimSuffix(string(r.Stderr), "\n"), Exit: r.Exit}
}

// Validate checks what the tags can't say.
func (a commandArgs) Validate() error {
	errs := []error{a.guards.validate(), a.workplace().validateUser()}
	if (a.Run == "") == (len(a.Argv) == 0) {
		errs = append(errs, errors.New("set either run or argv"))
	}
	if len(a.Argv) > 0 && a.Argv[0] == "" {
		errs = append(errs, schema.At("argv[0]", errors.New("the program name is empty")))
	}
	if a.Dir != "" && !path.IsAbs(a.Dir) {
		errs = append(errs, schema.At("dir", errors.New("must be an absolute path")))
	}
	if a.ReadOnly && (a.Detach || a.guards != (guards{})) {
		errs = append(errs, schema.At("read_only", errors.New("a read_only command cannot have the arguments "+
			"\"detach\", \"creates\", \"removes\", \"unless\" or \"only_if\"")))
	}
	if a.Volatile != nil && *a.Volatile && !a.ReadOnly {
		errs = append(errs, schema.At("volatile", errors.New("only a read_only command can be volatile; set read_only or remove volatile")))
	}
	if a.ReadOnly && a.ChangedWhen != nil && !a.ChangedWhen.IsFalse() {
		errs = append(errs, schema.At("changed_when", errors.New("a read_only command never counts as changed; remove read_only or changed_when")))
	}
	return errors.Join(errs...)
}

func newCommand() module.Module {
	return module.Define(module.Spec{
		Name: "command", Summary: "Run a shell command", Doc: commandDoc,
	}, module.Funcs[commandArgs, commandResult]{
		Probes: func(t module.Target, a commandArgs) []module.Probe { return a.probes(t, a.workplace()) },
		Plan:   planCommand,
		Read:   readCommand,
	})
}

func planCommand(ctx context.Context, t module.Target, a commandArgs) ([]module.Change, error) {
	if err := learnSecrets(ctx, t); err != nil || a.ReadOnly {
		return nil, err
	}
	due, predicted, err := a.due(ctx, t, a.workplace())
	if err != nil || !due {
		return nil, err
	}
	host := t.Host().Name
	return []module.Change{{
		ID: host + "/run", Host: host, Summary: "run " + a.name(), Action: module.Run, Imperative: !a.proving(), Predicted: predicted,
		Inputs: []any{a.Run, a.Argv, a.Env, a.Dir, a.workplace().user},
		Shown:  a.shown(), Impact: module.Impact{Opaque: true},
		Apply: func(ctx context.Context, t module.Target) error {
			return a.perform(ctx, t, a.workplace().asUser(a.command()), a.Stdin.Sensitive(), a.name(), a.Detach, a.OKExit)
		},
	}}, nil
}

func readCommand(ctx context.Context, t module.Target, a commandArgs) (commandResult, error) {
	if !a.ReadOnly {
		return commandResult{}, nil
	}
	if sitecode.Skip(ctx, "task "+t.Task()+": the read_only command") {
		return commandResult{}, sitecode.ErrSkipped
	}
	coming, err := a.workplace().needUser(ctx, t)
	if coming != "" {
		err = depends.OnEarlierTask(fmt.Errorf("the user %s does not exist yet", a.User))
	}
	if err != nil {
		return commandResult{}, err
	}
	c := a.workplace().asUser(a.command())
	c.Timeout, c.Secrets = limit(ctx, attachedLimit), t.Output().Secrets()
	r, err := look(ctx, t, c)
	if err != nil {
		return commandResult{}, err
	}
	c.Secrets.Recognize(string(r.Stdout)) // an expression may take one line of a key
	c.Secrets.Recognize(string(r.Stderr))
	shown := r.Abridged(c.Secrets)
	if shown.Dropped > 0 {
		shown.Stderr = fmt.Appendf(shown.Stderr, "… %d bytes were omitted from the middle\n", shown.Dropped)
	}
	t.Output().Echo(t.Host().Name, shown.Stdout, shown.Stderr)
	if err = a.judge(t, r, a.name(), a.OKExit); err == nil {
		return resultOf(r), nil
	}
	keepOutputs(t, r) // for a task that handles the failure
	if (r.Exit == 127 || lacksSomething.MatchString(string(r.Stderr))) &&
		forecast.Of(t).On(t.Host().Name).May(forecast.Opaque|forecast.Installs|forecast.Files) {
		err = depends.OnEarlierTask(err)
	}
	return commandResult{}, err
}

// lacksSomething matches the complaint about a missing program, file or folder.
var lacksSomething = lazy.Compile(`: not found|No such file|can't cd to`)

func (a commandArgs) workplace() workplace { return workplace{dir: a.Dir, env: a.Env, user: a.User} }

func (a commandArgs) name() string {
	if a.Run != "" {
		return oneLine(a.Run)
	}
	return oneLine(strings.Join(a.Argv, " "))
}

// passwordLines matches an input such as that of passwd or chpasswd.
var passwordLines = lazy.Compile(`^(?:\S{6,}(?:\n|$))+$`)

// shown is all that is run, where name does not show that.
func (a commandArgs) shown() string {
	script, where := cmp.Or(strings.TrimSpace(a.Run), transport.Words(a.Argv)), setting(a.User, a.Dir, a.Env)
	text := "run " + script
	switch {
	case strings.Contains(script, "\n"):
		text = "run the script" + where + ":" + indented(script)
	case where != "":
		text = "run" + where + ": " + script
	}
	switch input := a.Stdin.Reveal(); {
	case a.Stdin.Sensitive():
		text += "\nwith a secret input"
	case secret.InText(input) || passwordLines.MatchString(input):
		text += "\nwith an input that is withheld: it looks like a secret"
	case input != "":
		text += "\nwith the input:" + indented(input)
	}
	if text == "run "+a.name() {
		return ""
	}
	return text
}

// setting says as whom, in which directory and with which variables a command runs, without values that look like secrets.
func setting(user, dir string, env map[string]string) (text string) {
	if user != "" {
		text = " as " + user
	}
	if dir != "" {
		text += " in " + transport.Words([]string{dir})
	}
	for i, name := range slices.Sorted(maps.Keys(env)) {
		value := transport.Words([]string{env[name]})
		if secret.ByName(name, env[name]) || secret.InText(env[name]) {
			value = secret.Masked
		}
		if i == 0 {
			text += " with the environment"
		}
		text += " " + name + "=" + value
	}
	return text
}

func indented(text string) string {
	return "\n  " + strings.ReplaceAll(strings.Trim(text, "\n"), "\n", "\n  ")
}

// command is what is run. In a directory of its own it needs a shell to go there.
func (a commandArgs) command() transport.Command {
	c := transport.Command{Argv: a.Argv, Script: a.Run, Env: a.Env}
	if a.Stdin.Given() {
		c.Stdin = []byte(a.Stdin.Reveal())
	}
	if a.Dir == "" {
		return c
	}
	if a.Run != "" {
		c.Script, c.Argv = "cd \"$1\" || exit 1; shift\n"+a.Run, []string{a.Dir}
		return c
	}
	c.Script, c.Argv = `cd "$1" || exit 1; shift; exec "$@"`, append([]string{a.Dir}, a.Argv...)
	return c
}

// perform runs a command that changes things, attached or as a job. Errors call it by the name.
func (cs conditions) perform(ctx context.Context, t module.Target, c transport.Command, secretInput bool, name string, detached bool, ok []int) error {
	c.Mutates, c.Abridge, c.Timeout = true, true, limit(ctx, attachedLimit)
	if cs.useOutput() || t.Output().OutputsUsed() {
		c.Keep = transport.AnswerLimit
	}
	var r transport.Result
	var err error
	if detached {
		c.Timeout = 0
		r, err = t.Detach(ctx, t.Host().Name, module.Job{Name: jobName(ctx, t, c, secretInput), Command: c, Timeout: limit(ctx, detachedLimit)})
	} else {
		c.Sheltered = true
		c.OKExit = cs.possibleSuccesses(ok)
		r, err = look(ctx, t, c)
	}
	if err != nil {
		return err
	}
	keepOutputs(t, r)
	return cs.judge(t, r, name, ok)
}

// keepOutputs makes what a command printed the result of its task. An output of which a part is missing is no result.
func keepOutputs(t module.Target, r transport.Result) {
	switch {
	case r.Dropped == 0:
		t.Output().KeepOutputs(resultOf(r))
	case t.Output().OutputsUsed():
		t.Warn(t.Host().Name, "the command's output is too large for later tasks to use; write it to a file instead")
	}
}

// probes are the reads of the guards and of learnSecrets.
func (g guards) probes(t module.Target, w workplace) []module.Probe {
	return probesOf(t, append(g.reads(w), pve.SecretReads(t.Output().Secrets(), t.Host(), t.Run())...)...)
}

// learnSecrets precedes a command of the user, which may print what the host's cluster holds.
func learnSecrets(ctx context.Context, t module.Target) error {
	conn, err := t.Conn(ctx, t.Host().Name)
	if err == nil {
		pve.LearnSecrets(ctx, conn, t.Output().Secrets(), t.Host(), t.Run(), t.Warn)
	}
	return err
}

// failed is the error of a status that is not wanted, which may be 0.
func failed(r transport.Result, name string) error {
	if r.Exit == 0 {
		return fmt.Errorf("%s: exit 0 is not listed in ok_exit", name)
	}
	return &transport.ExitError{Command: name, Exit: r.Exit, Stdout: string(r.Stdout), Stderr: string(r.Stderr)}
}

// jobName names a detached command. Every user of the host can see a digest of the name in the job's unit, and could
// test guesses of a secret input against it. So the task's place in the runbook stands in for such an input.
func jobName(ctx context.Context, t module.Target, c transport.Command, secretInput bool) string {
	name := "command-" + fingerprint(c)
	if !secretInput && !(t.Output().Sensitive() && len(c.Stdin) > 0) || isLeftOnHost(ctx, t, name) {
		return name
	}
	c.Stdin = []byte(t.Situation().Step)
	return "command-" + fingerprint(c)
}

// isLeftOnHost reports whether an earlier attempt has stored a job under a name, as releases up to 5387464f0 did for a secret input.
func isLeftOnHost(ctx context.Context, t module.Target, name string) bool {
	if !t.Memory().HasEarlierChange(func(string) bool { return true }) {
		return false
	}
	r, err := members.Try(ctx, t, t.Host().Name, transport.Command{Script: detach.ListCommand(""), Timeout: time.Minute})
	return err == nil && slices.ContainsFunc(detach.ParseList(string(r.Stdout)), func(j detach.Left) bool { return j.Name == name && j.Run == t.Run() })
}

// fingerprint names the same work with the same name.
func fingerprint(c transport.Command) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q", c.Argv, c.Script, c.Stdin)
	for _, k := range slices.Sorted(maps.Keys(c.Env)) {
		fmt.Fprintf(h, " %q=%q", k, c.Env[k])
	}
	return hex.EncodeToString(h.Sum(nil))[:12]
}
