package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

type sudoRule struct {
	Commands   []string `hcl:"commands" min:"1" doc:"Absolute paths with optional arguments, or ALL." example:"[\"/usr/sbin/qm list\"]"`
	RunAs      string   `hcl:"run_as,optional" default:"root" doc:"A user, user:group or ALL."`
	NoPassword bool     `hcl:"nopassword,optional" default:"true" doc:"Whether the commands run without the account's password."`
}

const (
	sudoPrefix = "/etc/sudoers.d/pxrun-"
	everything = "(ALL:ALL) NOPASSWD: ALL"
)

var (
	sudoCommand = lazy.Compile(`^!?(ALL|(sudoedit |/[^\s\\]*[^\s\\]( |$))(\\?[^\\\pC]|\\\\)*)$`)
	sudoList    = lazy.Compile(`^\S*,( |$)|[^\\], +!?/`)
	sudoRunAs   = lazy.Compile(`^(ALL|[a-z_][\w.-]*)(:(ALL|[a-z_][\w.-]*))?$`)
	sudoLine    = lazy.Compile(`ALL=\((\S+)\) (NO)?PASSWD: (.*)`)
	// sudoPattern matches a command whose arguments are a regular expression, in which sudoers wants only # quoted.
	sudoPattern = lazy.Compile(`^\S+ \^.*\$$`)
	sudoQuote   = strings.NewReplacer(`\`, `\\`, ",", `\,`, ":", `\:`, "=", `\=`, "#", `\#`)
	sudoUnquote = strings.NewReplacer(`\\`, `\`, `\,`, ",", `\:`, ":", `\=`, "=", `\#`, "#", ", ", "\n")
)

// Validate checks what the tags can't say.
func (r sudoRule) Validate() error {
	var errs problems
	errs.add(!sudoRunAs.MatchString(r.RunAs), "run_as", "write a user, user:group or ALL")
	for i, command := range r.Commands {
		errs.add(!sudoCommand.MatchString(command), fmt.Sprintf("commands[%d]", i),
			`write ALL, or one line that begins with an absolute path, such as "/usr/sbin/qm list"`)
		errs.add(sudoList.MatchString(command), fmt.Sprintf("commands[%d]", i),
			`sudo would treat this as one command: list each command separately, or write "\\," for a comma in an argument`)
	}
	return errors.Join(errs...)
}

// String is the rule as sudoers has it after the user and the host.
func (r sudoRule) String() string {
	commands := make([]string, len(r.Commands))
	for i, command := range r.Commands {
		if commands[i] = sudoQuote.Replace(command); sudoPattern.MatchString(command) {
			commands[i] = strings.ReplaceAll(command, "#", `\#`)
		}
	}
	return fmt.Sprintf("(%s) %sPASSWD: %s", r.RunAs, map[bool]string{true: "NO"}[r.NoPassword], strings.Join(commands, ", "))
}

// sudoFile has no dot in its name: sudo would skip it.
func (a accountArgs) sudoFile() string { return sudoPrefix + strings.ReplaceAll(a.Name, ".", "+") }

// sudoers is the text of the account's file. managed is false if the task leaves that alone.
func (a accountArgs) sudoers() (text string, managed bool) {
	if a.Ensure == "absent" {
		return "", true
	}
	if a.Sudo != nil && *a.Sudo {
		text = a.Name + " ALL=" + everything + "\n"
	}
	for _, r := range a.SudoRules {
		text += a.Name + " ALL=" + r.String() + "\n"
	}
	return text, a.Sudo != nil || text != ""
}

// limitsSudo reports whether the rules may take a right away. The last rule that matches decides, also over those of
// other files, so a new one can ask for a password or forbid a command.
func (a accountArgs) limitsSudo(have string) bool {
	if text, _ := a.sudoers(); len(a.SudoRules) == 0 || text == have {
		return false
	}
	takes := have != ""
	for _, r := range a.SudoRules {
		user, _, _ := strings.Cut(r.RunAs, ":")
		switch {
		case user != "root" && user != "ALL":
		case r.NoPassword && r.Commands[len(r.Commands)-1] == "ALL":
			takes = false
		case slices.ContainsFunc(r.Commands, func(c string) bool { return !r.NoPassword || c[0] == '!' }):
			takes = true
		}
	}
	return takes
}

// unlisted asks sudo for the account's rules, and names the first declared one that it lacks.
func (a accountArgs) unlisted(ctx context.Context, t module.Target) (string, error) {
	// sudo breaks long lines unless it writes into a pipe.
	r, err := look(ctx, t, transport.Command{Script: `sudo -l -U "$1" | cat`, Argv: []string{a.Name}, Timeout: probeLimit})
	bare := strings.NewReplacer(" ", "", `\`, "")
	for _, rule := range a.SudoRules {
		if err == nil && !strings.Contains(bare.Replace(string(r.Stdout)), bare.Replace(rule.String())+"\n") {
			return fmt.Sprintf("sudo -l -U %s does not list the rule %s of %s", a.Name, rule, a.sudoFile()), nil
		}
	}
	return "", err
}

const unlistedFix = "/etc/sudoers needs the line @includedir /etc/sudoers.d, and the file must belong to root; check: visudo -c"

func (a accountArgs) planSudo(ctx context.Context, t module.Target, s accountState) ([]module.Change, error) {
	text, managed := a.sudoers()
	if !managed {
		return nil, nil
	}
	e := edit{
		path: a.sudoFile(), summary: "remove " + a.sudoFile(), own: true, mode: 0o440, validate: `visudo -c -f "$1"`,
		change: func(string) (string, error) { return text, nil },
	}
	if text == "" {
		return e.plan(t, s.sudo)
	}
	e.summary = "write " + a.sudoFile()
	changes, err := e.plan(t, s.sudo)
	if err != nil {
		return nil, err
	}
	switch {
	case len(a.SudoRules) == 0:
	case len(changes) > 0:
		changes[0].Apply = func(ctx context.Context, t module.Target) error { return a.applyRules(ctx, t, e) }
	case s.exists && s.facts["visudo"] != "" && s.sudo.text == text:
		var saw string
		if saw, err = a.unlisted(ctx, t); saw != "" {
			t.Output().Found(finding.Finding{
				Subject: "account " + a.Name, Host: t.Host().Name, State: finding.Overruled, Text: saw, Fix: unlistedFix,
			})
		}
	}
	install, failed := planTool(ctx, t, "sudo", s.facts["visudo"] != "")
	return append(install, changes...), cmp.Or(err, failed)
}

func (a accountArgs) applyRules(ctx context.Context, t module.Target, e edit) error {
	if err := e.apply(ctx, t); err != nil {
		return err
	}
	saw, err := a.unlisted(ctx, t)
	if saw != "" {
		return errors.New(saw + ": " + unlistedFix)
	}
	return err
}

// accountModule can also list the accounts that have a sudo rule from pxrun, for import.
type accountModule struct{ module.Module }

// Existing implements object.Source.
func (accountModule) Existing(ctx context.Context, node string, conn transport.Conn) (tasks []object.Declared, err error) {
	files, err := readFiles(ctx, conn, sudoPrefix+"*")
	for _, path := range sortedPaths(files) {
		a := accountArgs{Name: strings.ReplaceAll(strings.TrimPrefix(path, sudoPrefix), "+", ".")}
		task := object.Declared{Name: a.Name + "_" + node, Args: []object.Arg{{Name: "name", Value: cty.StringVal(a.Name)}}}
		if files[path] == a.Name+" ALL="+everything+"\n" {
			a.Sudo, task.Args = new(true), append(task.Args, object.Arg{Name: "sudo", Value: cty.True})
		}
		for _, m := range sudoLine.FindAllStringSubmatch(files[path], -1) {
			r := sudoRule{strings.Split(sudoUnquote.Replace(m[3]), "\n"), m[1], m[2] != ""}
			if a.Sudo == nil && r.Validate() == nil {
				a.SudoRules = append(a.SudoRules, r)
				task.Args = append(task.Args, object.Arg{Name: "sudo_rule", Block: &object.Block{Args: []object.Arg{
					{Name: "commands", Value: object.Texts(r.Commands)}, {Name: "run_as", Value: cty.StringVal(r.RunAs)},
					{Name: "nopassword", Value: cty.BoolVal(r.NoPassword)},
				}}})
			}
		}
		task.Notes = []string{fmt.Sprintf("only the sudo rule of the account %s on %s is imported", a.Name, node)}
		if text, _ := a.sudoers(); text != files[path] {
			task.Args, task.Notes = nil, []string{fmt.Sprintf("not imported: %s of %s", path, node)}
		}
		tasks = append(tasks, task)
	}
	return tasks, err
}
