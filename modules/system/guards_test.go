package system_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// scratch is an empty directory on a host.
type scratch struct {
	*testkit.Target
	t   *testing.T
	dir string
}

// onBothShells runs a test on this machine and on one of the lab.
func onBothShells(t *testing.T, name string, test func(*testing.T, scratch)) {
	t.Helper()
	t.Run(name+"/real", func(t *testing.T) {
		target, _ := local(t)
		test(t, scratch{target, t, t.TempDir()})
	})
	t.Run(name+"/lab", func(t *testing.T) {
		m := machine.New(machine.Options{Name: "pve1", Seed: 1})
		defer m.Close()
		test(t, scratch{testkit.NewTarget(t, "pve1", simulated{m}), t, "/srv"})
	})
}

// sh runs shell text in the directory.
func (s scratch) sh(text string) string {
	s.t.Helper()
	conn, err := s.Conn(s.t.Context(), "pve1")
	require.NoError(s.t, err)
	c := transport.Command{Script: "set -e; cd \"$1\"\n" + text, Argv: []string{s.dir}, Mutates: true}
	r, err := conn.Run(s.t.Context(), c)
	require.NoError(s.t, err)
	require.NoError(s.t, r.Err(c))
	return r.Out()
}

// args puts the directory in the place of each @, and a new line in that of each |.
func (s scratch) args(text string) string {
	return strings.NewReplacer("@", s.dir, " | ", "\n").Replace(text)
}

func TestGuardsRunInTheDirectoryAndEnvironmentOfTheTask(t *testing.T) {
	for name, body := range map[string]string{"command": "run", "script": "content"} {
		for _, guard := range []string{`only_if = "test $# = 0 -a -e \"$F\""`, `unless = "test -e \"$F.done\""`} {
			onBothShells(t, name+" "+guard[:6], func(t *testing.T, s scratch) {
				s.sh("mkdir 'a b'; touch 'a b/todo'")
				args := s.args(body + ` = "mv todo todo.done" | dir = "@/a b" | env = { F = "todo" } | ` + guard)
				require.Len(t, testkit.Converge(t, get(t, name), s.Target, args), 1)
				require.Empty(t, testkit.Plan(t, get(t, name), s.Target, args))
			})
		}
	}
}

func TestGuardWithoutDirectoryIsSentAsWritten(t *testing.T) {
	for name, body := range map[string]string{"command": "run", "script": "content"} {
		target, l := local(t)
		testkit.Plan(t, get(t, name), target, body+" = \"true\"\nunless = \"test -d /\"")
		require.Contains(t, l.Calls(), transport.Command{Script: "test -d /", Abridge: true})
	}
}

func TestGuardsOfATaskWhoseDirectoryIsMissing(t *testing.T) {
	onBothShells(t, "", func(t *testing.T, s scratch) {
		m, task := get(t, "command"), s.args(`run = "true" | dir = "@/build" | `)
		for _, guard := range []string{`unless = "test -e done"`, `only_if = "true"`, `unless = "./check"`} {
			_, err := testkit.TryPlan(t, m, s.Target, task+guard)
			require.ErrorContains(t, err, s.dir+"/build does not exist", guard)
		}
		require.Empty(t, testkit.Plan(t, m, s.Target, task+s.args(`creates = "@" | unless = "./check"`)))
		require.Empty(t, s.Warnings())
		require.Empty(t, testkit.Plan(t, m, s.Target, task+`unless = "test -d /etc"`))
		require.Len(t, s.Warnings(), 1)

		for _, earlier := range []string{`path = "@/build" | state = "directory"`, `path = "@/build/todo" | parents = true`} {
			s.Earlier = nil
			made := testkit.Plan(t, get(t, "file"), s.Target, s.args(earlier))
			s.Earlier = []module.Planned{traits.Planned("file", forecast.Files, made[0])}
			changes := testkit.Plan(t, m, s.Target, task+`only_if = "test -e todo"`)
			require.Len(t, changes, 1)
			require.Contains(t, changes[0].Predicted, "an earlier task may create")
		}
	})
}

func TestGuardInADirectoryThatCannotRunIsNamed(t *testing.T) {
	target, _ := local(t)
	task := "run = \"true\"\ndir = \"/\"\n"
	_, err := testkit.TryPlan(t, get(t, "command"), target, task+`unless = "no-such-program"`)
	require.ErrorContains(t, err, `cannot run the "unless" condition: no-such-program: exit 127`)
	require.Len(t, testkit.Plan(t, get(t, "command"), target, task+`unless = "command -v no-such-program"`), 1)
}

func TestCreatesAndRemovesMatchPatterns(t *testing.T) {
	onBothShells(t, "", func(t *testing.T, s scratch) {
		s.sh(`mkdir 'a b' empty 'u\x2d'; touch 'a b/x.old' "it's \$HOME.1" 'l[1]' .hidden 'u\x2d/m\x2dn.1'; ln -s nowhere dead.link`)
		for pattern, found := range map[string]bool{
			"a b/*.old": true, "a*/x.ol?": true, "a b/[w-y].old": true, "a b/[!x].old": false, "*/x.old": true, "*/y.old": false,
			"it's $HOME.*": true, "l[1]": true, "l[": false, "*.link": true, "*hidden": false, ".h*": true, "empty/.*": false,
			"empty/*": false, `u\x2d/m\x2dn.*`: true, "none* /etc": false, "$(touch ran)*": false, "{a b,c}/*": false, "e*/": true,
		} {
			for guard, runs := range map[string]bool{"creates": !found, "removes": found} {
				args := fmt.Sprintf("run = \"true\"\n%s = %q", guard, s.dir+"/"+pattern)
				require.Equal(t, runs, len(testkit.Plan(t, get(t, "command"), s.Target, args)) == 1, args)
			}
		}
	})
}

func TestFirstLineOfAScriptNamesItsInterpreter(t *testing.T) {
	const body = "case $- in *e*) printf 'e ' ;; esac >out; if [ -n \"$BASH_VERSION\" ]; then echo bash; else echo sh; fi >>out\n"
	for _, tt := range []struct{ first, more, shown, want string }{
		{"", "", "", "sh"},
		{"#!\n", "", "", "sh"},
		{"#! /bin/sh\n", "", "", "sh"},
		{"\n#!/bin/bash\n", "", "", "sh"},
		{"#!/bin/sh -e\n", "", " by /bin/sh -e", "e sh"},
		{"#!/bin/bash\r\n", "", " by /bin/bash", "bash"},
		{"#!/usr/bin/env bash\n", "", " by /usr/bin/env bash", "bash"},
		{"#!/usr/bin/env -S bash -e\n", "", " by /usr/bin/env '-S bash -e'", "e bash"},
		{"#!/bin/bash -e\n", `interpreter = ["/bin/sh"]`, "", "sh"},
	} {
		onBothShells(t, tt.first, func(t *testing.T, s scratch) {
			args := fmt.Sprintf("content = %q\ndir = %q\n%s", tt.first+body, s.dir, tt.more)
			changes := testkit.Converge(t, get(t, "script"), s.Target, args)
			require.True(t, strings.HasPrefix(changes[0].Shown, "run the script"+tt.shown+" in "), changes[0].Shown)
			require.Equal(t, tt.want, s.sh("cat out"))
		})
	}
}

func TestSecretScriptShowsOnlyTheNameOfItsInterpreter(t *testing.T) {
	target, _ := local(t)
	for first, shown := range map[string]string{"/usr/bin/env bash": "/usr/bin/env bash", "/bin/tool --key=${secret.pw}": "/bin/tool"} {
		changes := testkit.Plan(t, get(t, "script"), target, `content = "#!`+first+`\necho ${secret.pw}"`)
		require.Equal(t, "run a secret script by "+shown, changes[0].Shown)
		require.NotContains(t, fmt.Sprint(changes[0].Inputs), "s3cret")
	}
}
