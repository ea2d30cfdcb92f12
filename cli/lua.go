package cli

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
)

func newLuaCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "lua", Short: "Show built-in Lua scripts and type definitions",
		Long: long(`Tools for writing Lua scripts. A script can run as a gate, a hook, a module, or a runbook ("pxrun run").
"pxrun lua list" shows the built-in scripts. See docs/reference/lua.md.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use: "types", Short: "Write Lua type definitions for editors",
		Long: long("Prints type annotations of pxrun's Lua functions for a language server (LuaLS, EmmyLua).\n\n  pxrun lua types > pxrun.d.lua", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			all, tests := lua.Declare(lua.Environment{}), luatest.Declare()
			all.Funcs, all.Classes = append(all.Funcs, tests.Funcs...), append(all.Classes, tests.Classes...)
			_, err := fmt.Fprint(a.Out, all.Annotations()+scripts.Annotations())
			return err
		},
	})
	cmd.AddCommand(newLuaListCommand(a), newLuaShowCommand(a))
	return cmd
}

func newLuaListCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the built-in scripts",
		Long: long(`Lists the built-in scripts. A task refers to one by name:

  task "gate" "zfs" { script = "pxrun:zfs_health" }

Scripts whose names start with "pxrun." are modules, which any script can load with "require".`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error { return runLuaList(a) },
	}
}

func newLuaShowCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Print a built-in script",
		Long: long(`Prints a built-in script with its description and arguments. To customize a script, copy it into your site:

  pxrun lua show zfs_health > gates/zfs.lua`, exitOK),
		Args: checked(cobra.ExactArgs(1)),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return luaNames(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, args []string) error { return runLuaShow(a, args[0]) },
	}
}

// luaObject is a built-in script in the JSON form.
type luaObject struct {
	Type      string        `json:"type"`
	Name      string        `json:"name"`
	Summary   string        `json:"summary"`
	Arguments []luaArgument `json:"arguments,omitempty"`
	Source    string        `json:"source,omitempty"`
}

type luaArgument struct {
	Name        string `json:"name"`
	Description string `json:"description"`
}

func luaObjectOf(s stock.Script) luaObject {
	o := luaObject{Type: "script", Name: s.Name, Summary: s.Summary}
	for _, arg := range s.Args {
		o.Arguments = append(o.Arguments, luaArgument{arg.Name, arg.Doc})
	}
	return o
}

func luaScripts() []stock.Script { return append(stock.Scripts(), stock.Modules()...) }

func luaNames() []string {
	var names []string
	for _, s := range luaScripts() {
		names = append(names, s.Name)
	}
	return names
}

func runLuaList(a *app) error {
	width := 0
	for _, name := range luaNames() {
		width = max(width, len(name))
	}
	for _, s := range luaScripts() {
		var err error
		if a.global.json {
			err = report.WriteObject(a.Out, luaObjectOf(s))
		} else {
			_, err = fmt.Fprintf(a.Out, "%-*s  %s\n", width, s.Name, s.Summary)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func runLuaShow(a *app, name string) error {
	s, ok := stock.FindScript(strings.TrimPrefix(name, schema.BuiltIn))
	if !ok {
		return invalid("%q is not a built-in script.%s\nSee: pxrun lua list", name, diag.DidYouMean(name, luaNames()))
	}
	if a.global.json {
		o := luaObjectOf(s)
		o.Source = string(s.Source)
		return report.WriteObject(a.Out, o)
	}
	_, err := a.Out.Write(s.Source)
	return err
}
