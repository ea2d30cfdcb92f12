package cli

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestHabitsNameExistingCommandsAndFlags(t *testing.T) {
	root := newRootCommand(&app{})
	var names []string
	for _, habit := range commandHabits {
		names = append(names, habit.command, habit.withName)
	}
	for _, habit := range flagHabits {
		names = append(names, habit.command)
		if habit.flag != "" {
			require.NotNil(t, lookupFlagBelow(root, habit.flag), habit.flag)
		}
	}
	for _, name := range names {
		cmd, _, err := root.Find(strings.Fields(name))
		require.NoError(t, err)
		require.Equal(t, name, commandName(cmd))
	}
}

func TestLongFlagsWithOneDash(t *testing.T) {
	for typed, want := range map[string]string{
		"run -check -i x -- -check":         "run --check -i x -- -check",
		"plan -out x -var a=b -outfile=y":   "plan --out x --var a=b --outfile=y",
		"plan -vv -osite.plan -isite -vi=x": "plan -vv -osite.plan -isite -vi=x",
		"plan -o -lab -lab":                 "plan -o -lab --lab",
	} {
		require.Equal(t, strings.Fields(want), expandOneDash(newRootCommand(&app{}), strings.Fields(typed)))
	}
}

func FuzzCorrection(f *testing.F) {
	for _, line := range []string{"", "- --=", "apply -é", "upgrade -y --lab", "run -- x", "exec -a", "lab apply -l", "state rm"} {
		f.Add(line)
	}
	noSite := func([]string) siteNames { return siteNames{func() *runbooks.Document { return nil }} }
	f.Fuzz(func(t *testing.T, line string) {
		c := correctLine(strings.Fields("--dry-run=true "+line), noSite)
		if len(c.suggestions()) > 0 {
			require.True(t, c.onlyReads() || c.is("fetch") || len(c.values("check")) > 0, c.String())
		}
	})
}
