package luatest

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/lua"
)

// commands are the methods that run something against the lab.
func commands() []lua.Func {
	runbook := lua.Param{Name: "runbook", Type: "string", Optional: true, Default: "", Doc: "the runbook's name, " +
		"or a runbook file relative to the test's folder; default: the site's only runbook"}
	options := lua.Param{Name: "options", Type: "table", Optional: true, Doc: "command options", Fields: []lua.Param{
		{Name: "args", Type: "table", Optional: true, Doc: "arguments of the runbook"},
		{Name: "words", Type: "string[]", Optional: true, Default: []string{}, Doc: "more command-line arguments, such as {\"--limit\", \"pve1\"}"},
	}}
	return []lua.Func{
		{
			Name: "apply", Doc: "Applies a site runbook or a built-in runbook, like `pxrun apply --auto-approve`.", Params: []lua.Param{runbook, options}, Returns: outcome,
			Example: `local r = lab {nodes = 3}:apply("rolling_upgrade", {args = {soak = "1s"}})`,
			Call:    onRunbook("apply", "--auto-approve"),
		},
		{
			Name: "plan", Doc: "Plans a runbook. The exit status is 2 if the plan has changes. After you apply the runbook, a new plan should exit with 0.",
			Params: []lua.Param{runbook, options}, Returns: outcome,
			Example: `expect.equal(lab {nodes = 3}:plan("health_check").exit, 0)`,
			Call:    onRunbook("plan", "--detailed-exitcode"),
		},
		{
			Name: "task", Doc: "Applies a single task. The task can use any module that is available in the site.",
			Params: []lua.Param{
				{Name: "module", Type: "string", Doc: "the module's name, as listed by `pxrun modules`"},
				{Name: "args", Type: "table", Optional: true, Doc: "the task's arguments; blocks are tables, or lists of tables. Local paths are relative to the test's folder"},
				{Name: "options", Type: "table", Optional: true, Doc: "options", Fields: []lua.Param{
					{Name: "hosts", Type: "string[]", Optional: true, Default: []string{}, Doc: "the hosts to run on; default: all nodes, or all hosts of a site without a cluster"},
					{Name: "plan", Type: "boolean", Optional: true, Default: false, Doc: "only plan the task, as lab:plan does"},
				}},
			},
			Returns: outcome, Example: `expect.equal(lab {nodes = 3}:task("file", {path = "/etc/motd", content = "hello\n"}, {hosts = {"pve1"}}).exit, 0)`,
			Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
				l, o := labOf(args), args[3].(map[string]lua.Value)
				out, err := l.Task(ctx, Task{Module: args[1].(string), Args: tableOf(args[2]), Hosts: o["hosts"].([]string), Plan: o["plan"].(bool)})
				if err != nil {
					return nil, err
				}
				return l.test.told(out), nil
			},
		},
		{
			Name: "run", Doc: "Runs a Lua runbook, as `pxrun run --auto-approve` does.",
			Params: []lua.Param{
				{Name: "file", Type: "string", Doc: "the file, relative to the test's folder"},
				{Name: "args", Type: "string[]", Optional: true, Default: []string{}, Doc: "the script's arguments"},
			},
			Returns: outcome,
			Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
				words := []string{"run", "--auto-approve", args[1].(string)}
				if more := args[2].([]string); len(more) > 0 {
					words = append(append(words, "--"), more...)
				}
				return labOf(args).command(ctx, words)
			},
		},
		{
			Name: "pxrun", Doc: "Runs any other command of pxrun against the lab and its site.", Returns: outcome,
			Params:  []lua.Param{{Name: "words", Type: "string[]", Doc: "the command line, without -i and --lab"}},
			Example: `expect.equal(lab {nodes = 3}:pxrun {"status"}.exit, 0)`,
			Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
				return labOf(args).command(ctx, args[1].([]string))
			},
		},
	}
}

func (l *labObject) command(ctx context.Context, words []string) ([]lua.Value, error) {
	out, err := l.Command(ctx, words)
	if err != nil {
		return nil, err
	}
	return l.test.told(out), nil
}

func onRunbook(command string, flags ...string) func(context.Context, []lua.Value) ([]lua.Value, error) {
	return func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
		words := append([]string{command}, flags...)
		if name := args[1].(string); name != "" {
			words = append(words, name)
		}
		o := args[2].(map[string]lua.Value)
		return labOf(args).command(ctx, slices.Concat(words, assignments("--arg", tableOf(o["args"])), o["words"].([]string)))
	}
}
